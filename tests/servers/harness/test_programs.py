"""Each OpenBao and Vault version that tests can use runs in the harness's clusters."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.harness import client
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.node import ACTIVE, STANDBY
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, PROGRAMS, VAULT, of_binary, program

pytestmark = pytest.mark.servers

SNAPSHOT = "sys/storage/raft/snapshot"


@pytest.mark.parametrize("name", PROGRAMS)
def test_each_server_binary_reports_its_pinned_product_and_version(name: str) -> None:
    pinned = program(name)
    output = subprocess.run([pinned.binary, "version"], capture_output=True, text=True, check=True).stdout
    product = {"openbao": "OpenBao", "vault": "Vault"}[pinned.product]
    assert output.replace(",", " ").split()[:2] == [product, f"v{pinned.version}"]
    assert of_binary(pinned.binary) == pinned


@pytest.mark.parametrize(("name", "count"), [*((name, 1) for name in PROGRAMS), (OPENBAO, 3)])
def test_a_cluster_of_each_version_forms_stores_a_secret_and_serves_a_snapshot(
    cluster_of: Callable[[str, int], RaftCluster], name: str, count: int
) -> None:
    cluster = cluster_of(name, count)
    assert cluster.program.name == name
    assert cluster.voters() == count
    assert sorted(node.health() or 0 for node in cluster.nodes) == [ACTIVE] + [STANDBY] * (count - 1)
    versions = {node.request("GET", "sys/seal-status").json()["version"] for node in cluster.nodes}
    assert versions == {cluster.program.version}
    cluster.write_secret("kept", {"value": name})
    assert cluster.read_secret("kept") == {"value": name}
    snapshot = cluster.leader().request("GET", SNAPSHOT, token=cluster.root_token)
    assert snapshot.status == 200
    assert snapshot.headers["content-type"] == "application/gzip"
    assert snapshot.body.startswith(b"\x1f\x8b")


@pytest.mark.parametrize("count", [1, 3])
def test_vault_runs_without_autopilot_in_test_clusters(
    cluster_of: Callable[[str, int], RaftCluster], count: int
) -> None:
    """Autopilot's deadlock could fail any test that restores or seals. All nodes still become voters."""
    cluster = cluster_of(VAULT, count)
    log = cluster.leader().process.log.read_text(encoding="utf-8")
    assert log.rfind("disabling autopilot") > log.rfind("starting autopilot")
    assert cluster.voters() == count


@pytest.mark.parametrize("name", PROGRAMS)
def test_no_server_version_logs_a_warning_about_an_unknown_setting(
    cluster_of: Callable[[str, int], RaftCluster], name: str
) -> None:
    """Each pinned OpenBao and Vault version is started with the configuration that the harness writes."""
    log = cluster_of(name, 1).nodes[0].process.log.read_text(encoding="utf-8")
    assert "storage: raft" in log.lower()
    assert "unknown or unsupported" not in log


@pytest.mark.parametrize(
    ("name", "without_token", "status"),
    [(OPENBAO, False, 405), (OPENBAO, True, 200), (OPENBAO_BEFORE, True, 200), (VAULT, False, 403)],
)
def test_generate_root_answers_without_a_token_only_if_the_cluster_is_set_up_for_it(
    tmp_path: Path, name: str, without_token: bool, status: int
) -> None:
    """The harness's option for this is `without_token`. Otherwise OpenBao answers 405, and Vault 403."""
    with RaftCluster(tmp_path, program(name), tls=False, without_token=without_token) as cluster:
        url = f"{cluster.addresses[0]}/v1/sys/generate-root/attempt"
        assert client.request("GET", url).status == status


def test_a_snapshot_saved_with_openbaos_cli_restores_the_old_secret(
    cluster_of: Callable[[str, int], RaftCluster], tmp_path: Path
) -> None:
    cluster = cluster_of(OPENBAO, 1)
    cluster.write_secret("restored", {"value": "before"})
    cluster.command("operator", "raft", "snapshot", "save", str(tmp_path / "a.snap"))
    cluster.write_secret("restored", {"value": "after"})
    cluster.restore(tmp_path / "a.snap")
    assert cluster.read_secret("restored") == {"value": "before"}
