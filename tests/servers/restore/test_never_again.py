"""Backups that a server accepts by force but cannot start with: from another seal or a newer series."""

from dataclasses import replace
from pathlib import Path

import pytest
from tests.harness.certificates import LOOPBACK
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.seals import static_seal
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, program
from tests.harness.process import wait_until
from tests.servers.places import FolderPlace
from tests.servers.program import Ended, Site

pytestmark = pytest.mark.servers

OLD, NEW = {"data": "old"}, {"data": "new"}


@pytest.mark.parametrize(
    ("backup", "server"),
    [("staticA", ""), ("", "staticA"), ("staticB", "staticA")],
    ids=["static into shamir", "shamir into static", "another static key"],
)
def test_a_backup_of_another_seal_needs_accept_other_keys_and_then_the_old_seal(
    tmp_path: Path, site: Site, in_folder: FolderPlace, backup: str, server: str
) -> None:
    """A restore with only --force is refused. With --accept-other-keys too, it leaves the server sealed.

    The server unseals with the old data once it is restarted with the backup's seal, as the message advises.
    """

    def seal_of(key: str) -> str:
        return static_seal(tmp_path / "keys", key) if key else ""

    with RaftCluster(tmp_path / "old", program(OPENBAO), seal=seal_of(backup)) as old:
        old.write_secret("x", OLD)
        site.describe("old", old, in_folder.target(site))
        assert site.backup("old").code == 0
    with RaftCluster(tmp_path / "new", program(OPENBAO), seal=seal_of(server)) as new:
        new.write_secret("x", NEW)
        refused = restore(site, in_folder, new, "--force")
        assert "OtherSeal" in refused.err, refused.err
        assert new.read_secret("x") == NEW
        taken = restore(site, in_folder, new, "--force", "--accept-other-keys")
        assert "RestoreSealed" in taken.err, taken.err
        step = (
            f"the seal of the backup (static, key {backup})"
            if backup
            else "another seal, configure that first"
        )
        assert step in taken.err
        assert ("waiting for the backup's unseal keys" in taken.err) == (not backup)
        start_with(new, seal_of(backup))
        new.unseal_key, new.root_token = old.unseal_key, old.root_token
        new.unseal(new.nodes[0])
        new.wait_for_leader()
        wait_until("the old data", lambda: new.read_secret("x"), equals=OLD, seconds=30)


def test_a_backup_from_a_newer_release_series_is_refused_even_with_force(
    tmp_path: Path, site: Site, in_folder: FolderPlace
) -> None:
    """With that data, the older server could never become active again."""
    with RaftCluster(tmp_path / "old", program(OPENBAO)) as old:
        site.describe("old", old, in_folder.target(site))
        assert site.backup("old").code == 0
    with RaftCluster(tmp_path / "new", program(OPENBAO_BEFORE)) as new:
        new.write_secret("x", NEW)
        refused = restore(site, in_folder, new, "--force", "--accept-other-keys")
        assert "SnapshotNewer" in refused.err, refused.err
        assert new.read_secret("x") == NEW


def restore(site: Site, place: FolderPlace, cluster: RaftCluster, *options: str) -> Ended:
    """Restore the newest backup into this cluster, without a document."""
    token = site.folder / "root-token"
    token.write_text(site.leak_checker.secret("the root token", cluster.root_token))
    words = ["--target", f"file://{place.path}", "--cluster", "default/old", "--latest", "--yes"]
    words += ["--to", cluster.leader().url, "--ca-file", str(cluster.ca_file), "--token-file", str(token)]
    ended = site.begin("restore", *words, "--no-safety-backup", *options).wait(120)
    token.unlink()
    return ended


def start_with(cluster: RaftCluster, seal: str) -> None:
    """Restart the cluster's single node with another seal in its configuration."""
    [node] = cluster.nodes
    cluster.kill(node)
    node.place = replace(node.place, seal=seal)
    node.configure([], LOOPBACK)
    cluster.unseals_itself = bool(seal)
    node.start()
