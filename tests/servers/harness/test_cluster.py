"""Tests of the harness's Vault and OpenBao clusters."""

import socket
import time
from http.client import HTTPException
from pathlib import Path

import pytest
from tests.harness import client
from tests.harness.fixtures import every_server
from tests.harness.openbao.cluster import SERVER_NAME, RaftCluster
from tests.harness.openbao.empty_servers import empty_servers
from tests.harness.openbao.logins import (
    AUDIENCE,
    SUBJECT,
    TokenIssuer,
    allow_snapshots,
    create_token,
    enable_approle,
    enable_jwt,
    enable_userpass,
)
from tests.harness.openbao.node import ACTIVE, SEALED, STANDBY
from tests.harness.openbao.server_program import OPENBAO
from tests.harness.process import wait_until
from tests.harness.proxies.tcp_proxy import ByteFault, ByteFaultKind, TcpProxy, Way

pytestmark = pytest.mark.servers

SNAPSHOT = "sys/storage/raft/snapshot"


def log_in(cluster: RaftCluster, path: str, body: dict[str, str]) -> str:
    """Log in at this auth path, and return the token."""
    token: str = cluster.call_api("PUT", f"auth/{path}", body, token="")["auth"]["client_token"]
    return token


def status_of_snapshot(cluster: RaftCluster, token: str) -> int:
    """Return the HTTP status of a snapshot request with this token."""
    return cluster.leader().request("GET", SNAPSHOT, token=token).status


def test_a_three_node_test_cluster_has_three_voters_and_one_leader(openbao_cluster: RaftCluster) -> None:
    assert openbao_cluster.voters() == 3
    assert sorted(node.health() or 0 for node in openbao_cluster.nodes) == [ACTIVE, STANDBY, STANDBY]


def test_a_test_clusters_killed_leader_is_replaced_and_rejoins_as_a_standby(
    openbao_cluster: RaftCluster,
) -> None:
    openbao_cluster.write_secret("kept", {"value": "1"})
    old = openbao_cluster.leader()
    openbao_cluster.kill(old)
    new = openbao_cluster.wait_for_leader()
    assert new is not old
    assert openbao_cluster.read_secret("kept") == {"value": "1"}
    openbao_cluster.revive(old)
    assert old.health() == STANDBY


@every_server
def test_settle_waits_until_a_revived_standby_has_caught_up_with_the_leader(
    openbao_cluster: RaftCluster,
) -> None:
    """When the other standby is then killed, the leader keeps its role with the revived one's vote."""
    leader = openbao_cluster.leader()
    gone, other = openbao_cluster.standbys()
    openbao_cluster.kill(gone)
    openbao_cluster.write_secret("missed", {"value": "1"})
    missed = leader.applied_index()
    time.sleep(3)  # the leader's backoff between retries grows to seconds
    openbao_cluster.settle()
    assert gone.applied_index() > missed
    openbao_cluster.kill(other)
    openbao_cluster.write_secret("missed", {"value": "2"})
    assert openbao_cluster.leader() is leader


def test_a_test_clusters_sealed_nodes_report_sealed_and_heal_unseals_them(
    openbao_cluster: RaftCluster,
) -> None:
    standby = openbao_cluster.standbys()[0]
    openbao_cluster.seal(standby)
    assert standby.health() == SEALED
    openbao_cluster.seal_all()
    assert {node.health() for node in openbao_cluster.nodes} == {SEALED}
    openbao_cluster.heal()
    assert all(node.unsealed for node in openbao_cluster.nodes)


def test_a_stalled_snapshot_stream_breaks_when_the_leader_is_killed(openbao_cluster: RaftCluster) -> None:
    """The harness's TCP proxy stalls the stream, so that the leader has not sent all of the snapshot."""
    openbao_cluster.fill(6 << 20)
    leader = openbao_cluster.leader()
    with TcpProxy(leader.url) as proxy:
        proxy.set(ByteFault(ByteFaultKind.STALL, at=400_000))
        connection = client.connect(proxy.url, leader.context)
        connection.request("GET", f"/v1/{SNAPSHOT}", headers={"X-Vault-Token": openbao_cluster.root_token})
        response = connection.getresponse()
        received = len(response.read(300_000))
        assert proxy.reached.wait(30)
        openbao_cluster.kill(leader)
        proxy.release()
        with pytest.raises((OSError, HTTPException)):
            response.read()
        connection.close()
        assert received < proxy.passed[Way.DOWN] < 5 << 20
    assert openbao_cluster.wait_for_leader() is not leader


def test_a_leader_that_steps_down_becomes_a_standby_and_another_node_leads(
    openbao_cluster: RaftCluster,
) -> None:
    """This tests the harness's `step_down` on a three-node cluster."""
    old = openbao_cluster.leader()
    openbao_cluster.step_down()
    wait_until("the leader to be a standby", old.health, equals=STANDBY, seconds=10)
    assert openbao_cluster.wait_for_leader() is not old


def test_restoring_a_snapshot_on_its_own_server_brings_back_the_old_secret(
    openbao: RaftCluster, tmp_path: Path
) -> None:
    """This tests the harness's `restore`, not bao-backup's."""
    openbao.write_secret("restored", {"value": "before"})
    (tmp_path / "a.snap").write_bytes(
        openbao.leader().request("GET", SNAPSHOT, token=openbao.root_token).body
    )
    openbao.write_secret("restored", {"value": "after"})
    openbao.restore(tmp_path / "a.snap")
    assert openbao.read_secret("restored") == {"value": "before"}


def test_restoring_a_snapshot_on_a_fresh_server_brings_the_secret_along(
    openbao: RaftCluster, server_binary: Path, tmp_path: Path
) -> None:
    """This tests the harness's `restore`, not bao-backup's."""
    openbao.write_secret("moved", {"value": "1"})
    (tmp_path / "a.snap").write_bytes(
        openbao.leader().request("GET", SNAPSHOT, token=openbao.root_token).body
    )
    with RaftCluster(tmp_path / "fresh", server_binary, tls=False) as fresh:
        assert fresh.read_secret("moved") is None
        fresh.restore(tmp_path / "a.snap", source=openbao)
        assert fresh.read_secret("moved") == {"value": "1"}


def test_each_login_helper_gives_a_token_that_reads_snapshots_but_no_secrets(openbao: RaftCluster) -> None:
    policies = [allow_snapshots(openbao)]
    role = enable_approle(openbao, policies)
    enable_userpass(openbao, policies, name="backup", password="a password")
    issuer = TokenIssuer()
    for mount in ("jwt-operator", "kubernetes"):
        enable_jwt(openbao, policies, issuer, mount=mount)
    bearer = {"role": "backup", "jwt": issuer.issue()}
    tokens = [
        create_token(openbao, policies),
        log_in(openbao, "approle/login", {"role_id": role.role_id, "secret_id": role.secret_id}),
        log_in(openbao, "userpass/login/backup", {"password": "a password"}),
        log_in(openbao, "jwt-operator/login", bearer),
        log_in(openbao, "kubernetes/login", bearer),
    ]
    assert [status_of_snapshot(openbao, token) for token in tokens] == [200] * 5
    assert [openbao.leader().request("GET", "secret/any", token=token).status for token in tokens] == [
        403
    ] * 5
    assert status_of_snapshot(openbao, create_token(openbao, ["default"])) == 403


@pytest.mark.parametrize(
    ("audience", "subject", "seconds"),
    [("another", SUBJECT, 600), (AUDIENCE, "another", 600), (AUDIENCE, SUBJECT, -600)],
)
def test_a_jwt_with_a_wrong_audience_or_subject_or_past_expiry_is_refused(
    openbao: RaftCluster, audience: str, subject: str, seconds: int
) -> None:
    """The JWT login that the harness sets up on a real server accepts the correct token."""
    issuer = TokenIssuer()
    enable_jwt(openbao, [allow_snapshots(openbao)], issuer, mount="jwt-strict")
    right = {"role": "backup", "jwt": issuer.issue()}
    assert openbao.leader().request("PUT", "auth/jwt-strict/login", right).status == 200
    body = {"role": "backup", "jwt": issuer.issue(subject, audience, seconds)}
    assert openbao.leader().request("PUT", "auth/jwt-strict/login", body).status in (400, 403)


def test_a_test_cluster_without_tls_serves_plain_http(server_binary: Path, tmp_path: Path) -> None:
    with RaftCluster(tmp_path, server_binary, tls=False) as cluster:
        assert cluster.addresses[0].startswith("http://")
        assert cluster.ca_file is None
        assert cluster.leader().health() == ACTIVE


def test_a_restarted_node_keeps_its_certificate_while_another_cluster_exists(openbao, authority, tmp_path):
    """The other cluster shares the CA, and has a node of the same name with fewer host names."""
    with empty_servers(tmp_path, OPENBAO, authority, retry_join=False):
        openbao.rest()
        openbao.heal()
    [node] = openbao.nodes
    with (
        socket.create_connection((node.place.address, node.place.port)) as plain,
        node.context.wrap_socket(plain, server_hostname=SERVER_NAME) as tls,
    ):
        assert ("DNS", SERVER_NAME) in tls.getpeercert()["subjectAltName"]


@pytest.mark.parametrize(("inherited", "threads"), [(1, 2), (4, 4)])
def test_openbao_with_retry_join_has_at_least_two_threads(
    authority, tmp_path, monkeypatch, inherited, threads
):
    """The harness raises an inherited GOMAXPROCS of 1 to 2, and keeps a higher one, as in a benchmark.

    Go's scheduler trace gives the number.
    """
    monkeypatch.setenv("GOMAXPROCS", str(inherited))
    monkeypatch.setenv("GODEBUG", "schedtrace=100")
    with empty_servers(tmp_path, OPENBAO, authority, count=2) as cluster:
        for node in cluster.nodes:
            assert "retry_join" in (node.folder / "server.hcl").read_text()
            assert f"gomaxprocs={threads} " in node.process.log.read_text()
