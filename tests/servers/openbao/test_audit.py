"""A leader that refuses every request because its audit device cannot write."""

import socket
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import OPENBAO, program
from tests.harness.process import wait_until
from tests.servers.places import FolderPlace
from tests.servers.program import Site

pytestmark = pytest.mark.servers


def test_a_broken_audit_device_fails_backup_and_check_with_an_audit_hint(
    tmp_path: Path, site: Site, in_folder: FolderPlace
) -> None:
    """The reason is ServerFailed. The failure must not be mistaken for a leader election."""
    with RaftCluster(tmp_path / "audited", program(OPENBAO)) as cluster:
        site.describe("audited", cluster, in_folder.target(site))
        with socket.create_server(("127.0.0.1", 0)) as collector:
            port = collector.getsockname()[1]
            options = {"address": f"127.0.0.1:{port}", "socket_type": "tcp"}
            cluster.call_api("PUT", "sys/audit/collector", {"type": "socket", "options": options})
            connection, _ = collector.accept()
        connection.close()
        wait_until("the server to fail", lambda: fails(cluster), seconds=30)
        checked = site.run("check", "audited", "--output", "json")
        backup = site.backup("audited")
    [line] = [line for line in checked.json["lines"] if line["state"] == "Failed"]
    assert line["reason"] == "ServerFailed", line
    assert "audit" in line["remedy"]
    assert backup.result["reason"] == "ServerFailed", backup.err
    assert "audit" in backup.err
    assert in_folder.visible() == []


def fails(cluster: RaftCluster) -> bool:
    """Return whether the leader answers a valid request with status 500."""
    return cluster.leader().request("GET", "sys/mounts", token=cluster.root_token).status == 500
