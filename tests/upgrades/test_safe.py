"""A safe may go unused for years, so the commands in its README must work with the current version."""

import os
import shutil
import sys
from pathlib import Path

import pytest
import yaml
from tests.cli.world import plain_environment
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.page import Terminal, blocks_of
from tests.servers.setup.host import contents
from tests.upgrades.releases import (
    RELEASES,
    SECRET,
    SECRET_VERSIONS,
    SITE_FOLDER,
    SITE_SERVER,
    having,
    replace_in_files,
)

pytestmark = pytest.mark.servers


@pytest.fixture
def empty_server(server_binary, tmp_path):
    """Yield a running server that is not initialised."""
    cluster = RaftCluster(tmp_path / "server", server_binary, tls=False)
    cluster.nodes[0].start()
    yield cluster
    cluster.stop()


@pytest.mark.parametrize("commit", having("production"))
def test_the_readme_commands_of_an_old_safe_recover_a_lost_cluster_and_a_lost_host(
    commit, empty_server, tmp_path
):
    """A safe is the recovery folder that `init --production` writes, here that of an earlier release.

    The restored server serves the backup's secret, and the new host gets the old retention policy, first
    recipient and notification receiver. Afterwards, `init --update-safe` succeeds and keeps the content of
    all the safe's earlier files.
    """
    recorded = RELEASES / commit
    site = shutil.copytree(recorded / "production", tmp_path / "site")
    safe, host = site / "safe", site / "host"
    replace_in_files(safe, {SITE_FOLDER: str(site), SITE_SERVER: empty_server.addresses[0]})
    before = contents(safe)
    page = {block.name: block.text for block in blocks_of((safe / "README.md").read_text())}
    unseal_key = (recorded / "unseal-keys.txt").read_text().strip()
    empty_server.root_token = (recorded / "root-token.txt").read_text().strip()
    questions = [("Unseal key 1", unseal_key), ("to continue", "default/vault"), ("Continue?", "y")]
    variables = plain_environment(PATH=f"{Path(sys.executable).parent}:{os.defpath}")
    with Terminal(site, variables) as terminal:
        for block in (
            "cd safe",
            page["Start here", 1],
            page["Start here", 2],
            page["A lost cluster", 1],
            page["Test the safe", 1],
            f"export BAO_TOKEN={empty_server.root_token}",
            page["A lost host", 1],
        ):
            pasted = terminal.paste(block, if_asked=questions)
            assert pasted.failed == "", pasted.printed

    assert (
        empty_server.call_api("GET", SECRET.replace("/", "/data/", 1))["data"]["data"] == SECRET_VERSIONS[-1]
    )
    assert contents(safe) == before
    old, new = (
        yaml.safe_load((each / "clusters.yaml").read_text())["spec"]["backup"] for each in (safe, host)
    )
    assert new["retention"].pop("keepBefore") > old["retention"].pop("keepBefore", "")
    assert new["retention"] == old["retention"]
    assert new["target"]["encryption"]["recipients"][0] == old["target"]["encryption"]["recipients"][0]
    receiver = "secrets/bao-backup-notify/ops"
    assert (host / receiver).read_text() == (safe / receiver).read_text()

    update = "bao-backup init --production --update-safe --non-interactive --safe safe --file host/*.yaml"
    with Terminal(site, variables | {"BAO_TOKEN": empty_server.root_token}) as terminal:
        pasted = terminal.paste(update)
    # A site that signs its backups gets one warning, because a safe never holds the private signing key.
    assert (pasted.failed, pasted.printed.count("warning")) == ("", int("signing" in old)), pasted.printed
    for_restores = yaml.safe_load((safe / "restore.yaml").read_text())["spec"]["backup"]
    assert for_restores.get("trustedKeys") == old.get("trustedKeys")
    assert "revoke -self" not in (safe / "README.md").read_text()
    assert set(before.values()) <= set(contents(safe).values())
