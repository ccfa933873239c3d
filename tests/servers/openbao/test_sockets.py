"""End-to-end tests with a real server that is reached through a Unix socket."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.places import FolderPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers


@pytest.fixture
def cluster(tmp_path: Path, server_binary: Path, sockets: Path) -> Iterator[RaftCluster]:
    """One node with a listener of type `unix`."""
    with RaftCluster(tmp_path / "bao", server_binary, sockets=sockets) as cluster:
        yield cluster


def test_check_backup_and_restore_over_a_unix_socket_bring_a_secret_back(
    cluster: RaftCluster, sockets: Path, site: Site, in_folder: FolderPlace
) -> None:
    address = f"unix://{sockets}/node0"
    connection = {"addresses": [address], "caFile": ""}
    site.describe("socket", cluster, in_folder.target(site), connection=connection)
    cluster.write_secret("value", {"value": "before"})
    checked = site.run("check", "socket")
    assert checked.code == 0, checked.out
    assert site.backup("socket").code == 0
    cluster.write_secret("value", {"value": "after"})
    token = site.folder / "root"
    token.write_text(cluster.root_token, encoding="utf-8")
    options = ("--latest", "--to", address, "--token-file", str(token), "--yes")
    restored = site.run("restore", "socket", *options)
    assert restored.code == 0, restored.err
    assert cluster.read_secret("value") == {"value": "before"}


def test_backup_succeeds_with_a_unix_socket_url_in_bao_addr(
    cluster: RaftCluster, sockets: Path, site: Site
) -> None:
    """The URL has the form that OpenBao's own client accepts."""
    variables = {"BAO_ADDR": f"unix://{sockets}/node0", "BAO_TOKEN": cluster.root_token}
    target = site.folder / "backups"
    target.mkdir()
    ended = site.begin("backup", "--target", f"file://{target}", variables=variables).wait()
    assert ended.code == 0, ended.err
