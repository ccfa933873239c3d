"""`init --production` with an existing safe, which sets up a new host but never another cluster."""

import os
import re
import subprocess

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.proxies.http_proxy import FaultyProxy
from tests.servers.setup.host import Host, contents

pytestmark = pytest.mark.servers


@pytest.fixture
def new(host, tmp_path):
    """Return a replacement for a host that has made one backup."""
    host.init("--cluster", "team/prod", "--keep-monthly", "84")
    host.run("backup")
    return Host(tmp_path, host.cluster, "new")


@pytest.mark.parametrize("names_its_cluster", [True, False])
def test_a_new_host_continues_the_backups_with_the_safes_identity_and_retention(host, new, names_its_cluster):
    """`init --production` uses an existing safe, since the default retention would delete years of backups.

    In one case the safe has no cluster ID, as if it was made by hand.
    """
    if not names_its_cluster:
        (host.safe / "cluster-id").unlink()
        (host.safe / "README.md").unlink()
    safe = contents(host.safe)
    stderr = new.init().stderr
    assert "1 backup, the newest taken" in stderr
    assert ("README.md" in stderr) == names_its_cluster
    assert contents(host.safe) == safe
    assert [a == b for a, b in zip(host.recipients, new.recipients, strict=True)] == [True, False]
    assert new.spec["backup"]["retention"]["keepMonthly"] == 84
    new.run("backup")
    assert len(list(host.target.glob("team/prod/*.snap.age"))) == 2


def test_the_commands_that_init_lists_for_a_new_host_before_its_first_backup_exit_0(
    new, tmp_path, server_binary
):
    """`check` could fail here, since no backup is encrypted to the new drill identity yet."""
    (tmp_path / "bao").symlink_to(server_binary)
    new.variables["PATH"] = str(tmp_path)
    before_the_backup = new.init().stderr.partition("bao-backup trigger")[0]
    commands = re.findall(r"(?m)^  bao-backup (\w+) --config \S+(.*)$", before_the_backup)
    assert commands
    assert "restoreTest" in new.spec["backup"]
    for command, options in commands:
        new.run(command, *options.split())


def test_the_printed_commands_revoke_the_lost_hosts_login(host, new, tmp_path, server_binary):
    """`init --production` prints them on a new host. Without an accessor filled in, they revoke nothing."""
    (lost,) = host.secret_ids()
    find, revoke = (line for line in new.init().stderr.splitlines() if "secret-id-accessor" in line)
    (tmp_path / "bao").symlink_to(server_binary)

    def paste(command):
        variables = new.variables | {"PATH": f"{tmp_path}:{os.defpath}", "BAO_NAMESPACE": "team"}
        return subprocess.run(
            ["sh", "-c", command], env=variables, capture_output=True, text=True, check=False
        )

    assert lost in paste(find).stdout
    paste(revoke)
    assert len(host.secret_ids()) == 2
    paste(revoke.replace("ACCESSOR", lost))
    assert lost not in host.secret_ids()
    new.run("backup")


def test_a_new_host_with_other_server_addresses_needs_accept_other_addresses(new, authority):
    """Without that option, `init --production` exits 1.

    The addresses are all that distinguishes a rehearsal's copy of the cluster from production.
    """
    with FaultyProxy(new.cluster.leader().url, authority) as elsewhere:
        assert "--accept-other-addresses" in new.init("--address", elsewhere.url, code=1).stderr
        assert (new.folder.exists(), len(new.secret_ids())) == (False, 1)
        new.init("--address", elsewhere.url, "--accept-other-addresses")
        assert new.spec["connection"]["addresses"] == [elsewhere.url]


def test_init_for_another_cluster_refuses_the_existing_safe_and_backup_folder(
    new, tmp_path, server_binary, authority
):
    """The existing safe is refused even with --accept-other-addresses."""
    with RaftCluster(tmp_path / "servers", server_binary, authority=authority) as cluster:
        other = Host(tmp_path, cluster, "other")
        assert "the safe belongs to" in other.init("--accept-other-addresses", code=1).stderr
        own_safe = ("--safe", tmp_path / "second", "--cluster", "team/prod")
        assert "newest backup is of" in other.init(*own_safe, code=1).stderr
        (new.safe / "cluster-id").unlink()
        assert "newest backup is of" in other.init("--accept-other-addresses", code=1).stderr
        assert (other.folder.exists(), other.policies()) == (False, [])


def test_init_fails_and_creates_nothing_if_options_or_files_contradict_the_safe(new, tmp_path):
    """The cases are another cluster name, another target, an unmounted disk, and a missing identity."""
    new.init("--cluster", "staging", code=1)
    new.init("--target", tmp_path / "elsewhere", code=1)
    new.target.rename(tmp_path / "unmounted")
    new.init(code=5)
    (new.safe / "identity.txt").unlink()
    new.init(code=1)
    assert not any(path.exists() for path in (new.folder, new.target, new.safe / "identity.txt"))


def test_init_with_a_new_safe_exits_1_on_existing_backups_unless_they_are_accepted(new, tmp_path):
    """The safe is the folder where `init --production` keeps the documents and keys for a recovery.

    If a set-up were repeated without its safe, the default retention would delete years of backups.
    """
    options = ("--safe", tmp_path / "second", "--cluster", "team/prod")
    assert "--accept-existing-backups" in new.init(*options, code=1).stderr
    assert (new.folder.exists(), len(new.secret_ids())) == (False, 1)
    new.init(*options, "--accept-existing-backups")
