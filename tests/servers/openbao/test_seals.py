"""Real servers with automatic seals: which key opens a backup, and a key service that is down."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import ACTIVE
from tests.harness.openbao.seals import static_seal, transit_seal
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, program
from tests.harness.process import wait_until
from tests.servers.places import FolderPlace
from tests.servers.program import Site

from bao_backup.core.snapshot.contents import Inventory
from bao_backup.core.snapshot.reader import ArchiveReader

pytestmark = pytest.mark.servers

SNAPSHOT = "sys/storage/raft/snapshot"


def inventory_of(cluster: RaftCluster) -> Inventory:
    """Take a snapshot, and return its inventory."""
    reader = ArchiveReader()
    reader.feed(cluster.leader().request("GET", SNAPSHOT, token=cluster.root_token).body)
    return reader.finish().inventory


@pytest.mark.parametrize("name", [OPENBAO, OPENBAO_BEFORE])
def test_the_inventory_shows_the_static_key_id_and_counts_namespaces_with_own_seals(
    tmp_path: Path, name: str
) -> None:
    """No key is needed to read either from the snapshot."""
    with RaftCluster(tmp_path, program(name), seal=static_seal(tmp_path / "keys", "staticA")) as cluster:
        shamir = 'seal "shamir" {\n  shares = 3\n  threshold = 2\n}'
        cluster.call_api("PUT", "sys/namespaces/own", {"seal": shamir})
        cluster.call_api("PUT", "sys/namespaces/plain", {})
        inventory = inventory_of(cluster)
    assert inventory.seal_in_words == "static, key staticA"
    assert inventory.sealed_namespaces == 1


def test_a_new_server_with_the_same_static_key_restores_without_force_or_restart(tmp_path: Path) -> None:
    """The snapshot of another server with a static seal is restored with OpenBao's own CLI."""
    seal = static_seal(tmp_path / "keys", "staticA")
    with RaftCluster(tmp_path / "old", program(OPENBAO), seal=seal) as old:
        old.write_secret("kept", {"value": "old"})
        (tmp_path / "a.snap").write_bytes(old.leader().request("GET", SNAPSHOT, token=old.root_token).body)
        token = old.root_token
    with RaftCluster(tmp_path / "new", program(OPENBAO), seal=seal) as new:
        new.command("operator", "raft", "snapshot", "restore", str(tmp_path / "a.snap"))
        new.root_token = token
        wait_until("the old token to be known", lambda: knows(new, token), seconds=60)
        assert new.read_secret("kept") == {"value": "old"}


#: A server that initialises itself keeps neither a root token nor recovery keys, only this login.
SELF_INITIALISED = """
initialize "backups" {
  request "policy" {
    operation = "update"
    path = "sys/policies/acl/backup"
    data = { policy = "path \\"sys/storage/raft/snapshot\\" { capabilities = [\\"read\\"] }" }
  }
  request "mount" {
    operation = "update"
    path = "sys/auth/userpass"
    data = { type = "userpass" }
  }
  request "user" {
    operation = "update"
    path = "auth/userpass/users/backup"
    data = { password = "right-password", token_policies = ["backup"] }
  }
}
"""


def test_check_and_backup_succeed_on_a_self_initialised_server_with_its_login(
    tmp_path: Path, site: Site, in_folder: FolderPlace
) -> None:
    seal = static_seal(tmp_path / "keys", "staticA") + SELF_INITIALISED
    cluster = RaftCluster(tmp_path / "own", program(OPENBAO), seal=seal)
    (node,) = cluster.nodes
    login = {"username": "backup", "password": "right-password"}
    auth = {"method": "userpass", "secretRef": {"name": site.secret("login", **login)}}
    try:
        node.start()
        # The node becomes active before it has created the login.
        node.process.wait_ready(lambda: "server started!" in node.process.log.read_text(), seconds=60)
        assert node.health() == ACTIVE
        site.describe("own", cluster, in_folder.target(site), auth=auth)
        checked = site.run("check", "own")
        assert checked.code == 0, checked.out
        assert "static, key staticA" in checked.out
        assert site.backup("own").code == 0
    finally:
        node.process.stop(grace=3)


def knows(cluster: RaftCluster, token: str) -> bool:
    """Return whether the cluster's leader accepts this token."""
    leader = cluster.find_leader()
    return leader is not None and leader.request("GET", "auth/token/lookup-self", token=token).status == 200


@pytest.fixture
def keeper(tmp_path: Path) -> Iterator[RaftCluster]:
    """A server whose transit engine unseals another server."""
    with RaftCluster(tmp_path / "keeper", program(OPENBAO)) as cluster:
        yield cluster


@pytest.mark.parametrize("name", [OPENBAO, OPENBAO_BEFORE])
def test_a_dead_transit_key_service_fails_backup_and_check_as_seal_unavailable(
    tmp_path: Path, keeper: RaftCluster, site: Site, in_folder: FolderPlace, name: str
) -> None:
    """The server itself ends its snapshots early, without reporting an error."""
    with RaftCluster(tmp_path / "sealed", program(name), seal=transit_seal(keeper)) as cluster:
        assert inventory_of(cluster).seal_in_words == "transit, key version v1"
        site.describe("sealed", cluster, in_folder.target(site))
        assert site.run("check", "sealed", "--output", "json").code == 0
        keeper.kill(keeper.nodes[0])
        checked = site.run("check", "sealed", "--output", "json")
        backup = site.backup("sealed")
    assert checked.code == 4
    [line] = [line for line in checked.json["lines"] if line["state"] == "Failed"]
    assert (line["name"], line["reason"]) == ("snapshot", "SealUnavailable")
    assert "transit" in line["words"]
    assert (backup.code, backup.result["reason"]) == (4, "SealUnavailable")
    assert in_folder.visible() == []
