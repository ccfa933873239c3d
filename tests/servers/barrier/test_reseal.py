"""Resealed copies, restored into new servers, which unseal with the new keys and serve the secrets."""

import re
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import quote

import pytest
from tests.harness.certificates import Authority
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import SEALED, RaftNode
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.process import wait_until
from tests.servers.barrier.filled import NAMES, Filled

from bao_backup.cli.main import main

pytestmark = pytest.mark.servers


def test_a_fresh_server_restores_a_resealed_copy_and_serves_its_secrets(
    filled: Filled, tmp_path: Path, authority: Authority, capfd: pytest.CaptureFixture[str]
) -> None:
    """Whatever the original seal, the copy has 2 of 3 shares, and needs no old key or key service."""
    copy, shares = reseal(filled, tmp_path, capfd)
    with RaftCluster(tmp_path / "fresh", program(filled.server), authority=authority) as cluster:
        restore(cluster, copy, shares)
        cluster.root_token = filled.root_token
        for name in NAMES:
            expected = filled.secrets["", f"secret/{name}", 0]
            assert cluster.read_secret(quote(name)) == expected


@pytest.mark.parametrize("filled", [(OPENBAO, "static")], indirect=True, ids=["static"])
def test_a_three_node_cluster_restores_a_resealed_copy_and_survives_a_failover(
    filled: Filled, tmp_path: Path, authority: Authority, capfd: pytest.CaptureFixture[str]
) -> None:
    """All three nodes become voters again, and a secret can still be read after the leader is killed."""
    copy, shares = reseal(filled, tmp_path, capfd)
    with RaftCluster(tmp_path / "fresh", program(filled.server), count=3, authority=authority) as cluster:
        restore(cluster, copy, shares)
        cluster.root_token = filled.root_token
        wait_until("three voters", cluster.voters, equals=3, seconds=60, every=0.5)
        cluster.settle()
        cluster.kill(cluster.leader())
        cluster.wait_for_leader()
        assert cluster.read_secret("app/db") == filled.secrets["", "secret/app/db", 0]


def reseal(filled: Filled, folder: Path, capfd: pytest.CaptureFixture[str]) -> tuple[Path, list[str]]:
    """Reseal the snapshot with 2 of 3 shares, and return the copy and two of its unseal keys."""
    copy = folder / "copy.snap"
    wanted = ("--shares", "3", "--threshold", "2", "--file", str(copy))
    assert main(["reseal", str(filled.snapshot), *filled.options, *wanted]) == 0
    shares = re.findall(r"Unseal Key \d: (\S+)", capfd.readouterr().out)
    assert len(shares) == 3
    return copy, shares[1:]


def restore(cluster: RaftCluster, copy: Path, shares: Sequence[str]) -> None:
    """Force-restore the copy, then restart and unseal each node.

    Until it is restarted, a node keeps the share threshold of its previous seal.
    """
    log = cluster.leader().process.log
    cluster.command("operator", "raft", "snapshot", "restore", "-force", str(copy))
    wait_until(
        "a sealed node", lambda: any(node.health() == SEALED for node in cluster.nodes), seconds=60, log=log
    )
    for node in cluster.nodes:
        node.process.kill()
    for node in cluster.nodes:
        node.start()
        wait_for(node, SEALED)
        for share in shares:
            assert node.request("PUT", "sys/unseal", {"key": share}).status == 200
    cluster.wait_for_leader(60)


def wait_for(node: RaftNode, health: int) -> None:
    """Wait until the node's health endpoint returns the given status."""
    wait_until(f"the answer {health}", node.health, equals=health, seconds=60, log=node.process.log)
