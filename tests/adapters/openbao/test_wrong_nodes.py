"""Snapshots and refusals of other nodes than the leader, rate limits, and limits of the listener."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.adapters.openbao.clients import logged_in
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer, json_response

from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.server import LeaderLostError, ServerThrottledError, WrongNodeError
from bao_backup.core.restore.settling import HealthSample
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.writer import build_archive

SNAPSHOT, LOOKUP = "/v1/sys/storage/raft/snapshot", "/v1/sys/wrapping/lookup"
QUOTA = json_response(429, {"errors": ["rate limit quota exceeded"]}, {"Retry-After": "7"})
NGINX_503 = HttpResponse(503, b"<html><title>503 Service Temporarily Unavailable</title></html>")


def snapshot(index: int) -> HttpResponse:
    """A snapshot with this Raft index."""
    archive = b"".join(build_archive([(b"logical/1/a", b"b")], index=index))
    return HttpResponse(200, archive, {"Content-Type": "application/gzip"})


def refusal(status: int, error: str) -> HttpResponse:
    """An error of a server."""
    return json_response(status, {"errors": [error]})


def balancer(path: str, *answers: HttpResponse) -> HttpServer:
    """A leader at index 100 and a standby answer in turn. `path` gets these answers, then always the last."""
    left, leader_answered = list(answers), {}

    def answer(request: HttpRequest) -> HttpResponse:
        if request.path == path:
            return left.pop(0) if left[1:] else left[0]
        leads = leader_answered[request.path] = not leader_answered.get(request.path, True)
        if request.path == "/v1/sys/health":
            return json_response(200 if leads else 429, {"sealed": False, "standby": not leads})
        index = 100 if leads else 5
        facts = {"ha_enabled": True, "is_self": leads, "raft_applied_index": index}
        return json_response(200, facts | {"wrap_info": {"token": "s.marker", "ttl": 60}})

    return HttpServer(answer)


OTHER_NODES = {
    "behind": snapshot(99),
    "another cluster": snapshot(101),
    "redirects": HttpResponse(307),
    "sealed": refusal(503, "Vault is sealed"),
    "lacks the token": refusal(403, "permission denied"),
    "has just started": refusal(500, "raft error when taking snapshot: nothing new to snapshot"),
    "is stopped": HttpResponse(502),
}


@pytest.mark.parametrize("other", OTHER_NODES.values(), ids=OTHER_NODES)
def test_another_node_answers_first(other: HttpResponse, tmp_path: Path) -> None:
    """Only the bytes of the leader's snapshot are given out."""
    with balancer(SNAPSHOT, other, other, snapshot(100)) as server:
        bao, leader = logged_in(server.url, tmp_path)
        stream = bao.snapshot(leader)
        assert b"".join(stream) == snapshot(100).body
    assert (stream.leader_check.index, stream.dropped) == (100, 2 if other.status == 200 else 0)


@pytest.mark.parametrize("name", ["behind", "redirects"])
def test_only_other_nodes_answer(name: str, tmp_path: Path) -> None:
    """Not one byte is given out, and the error names the balancer."""
    with balancer(SNAPSHOT, OTHER_NODES[name]) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(WrongNodeError, match="a load balancer sent"):
            next(iter(bao.snapshot(leader)))


def test_a_failure_of_sys_leader_does_not_skip_the_check(tmp_path: Path) -> None:
    """Only a lasting refusal does."""
    with balancer("/v1/sys/leader", HttpResponse(504)) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(LeaderLostError, match="504"):
            bao.snapshot(leader)


def test_nodes_that_disagree_about_the_marker(tmp_path: Path) -> None:
    """A node that is behind is no evidence that the marker has vanished."""
    gone = refusal(400, "wrapping token is not valid or does not exist")
    with balancer(LOOKUP, gone, json_response(200, {"data": {}})) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.write_marker(leader, 60)
        with pytest.raises(LeaderLostError, match="disagree"):
            bao.has_marker(leader)


def test_the_leader_at_two_addresses(tmp_path: Path) -> None:
    """It is one leader, even while a quota hides the answers of `sys/leader` that would show this."""
    active = json_response(200, {"sealed": False, "standby": False})
    with (
        balancer("/v1/sys/leader", HttpResponse(404), QUOTA) as load_balancer,
        HttpServer(lambda request: active if request.path == "/v1/sys/health" else QUOTA) as own,
    ):
        bao, leader = logged_in(load_balancer.url, tmp_path)
        assert not bao.route(leader).direct
        bao.prefer_address(own.url)
        for _ in range(2):  # the balancer's two nodes
            assert HealthSample(nodes=bao.nodes()).leader.address == own.url


def test_a_rate_limit(tmp_path: Path) -> None:
    """It is waited for as long as the server asks, up to a limit, and the run can end the wait."""

    def interrupt(_seconds: float, _why: str) -> None:
        raise InterruptedRunError("run", "told to end")

    pauses = []
    with balancer(SNAPSHOT, QUOTA, HttpResponse(429), snapshot(100), QUOTA) as server:
        bao, leader = logged_in(server.url, tmp_path)
        bao.set_rate_limit_handler(lambda seconds, _why: pauses.append(seconds))
        assert b"".join(bao.snapshot(leader)) == snapshot(100).body
        assert pauses == [7, 7]
        with pytest.raises(ServerThrottledError):
            bao.snapshot(leader)
        bao.set_rate_limit_handler(interrupt)
        with pytest.raises(InterruptedRunError):
            bao.snapshot(leader)


def test_the_rate_limit_of_nginx(tmp_path: Path) -> None:
    """Its 503 is waited for briefly, and leaves no doubt about a restore."""
    pauses = []
    with balancer(SNAPSHOT, NGINX_503, snapshot(100), NGINX_503) as server:
        bao, leader = logged_in(server.url, tmp_path)
        bao.set_rate_limit_handler(lambda seconds, _why: pauses.append(seconds))
        assert b"".join(bao.snapshot(leader)) == snapshot(100).body
        with pytest.raises(LeaderLostError, match="503"):
            bao.snapshot(leader)
        assert pauses == [0.5, 0.5, 0.5, 1, 2]
        with pytest.raises(ServerThrottledError):
            bao.restore(leader, iter([b"x"]), 1, force=False)


def test_the_503_of_nginx_is_no_sealed_node(tmp_path: Path) -> None:
    """After a restore, that would send people for their unseal keys."""
    with balancer("/v1/sys/health", NGINX_503) as server:
        bao, _ = logged_in(server.url, tmp_path)
        assert [node.state for node in bao.nodes()] == [NodeState.OTHER]


@pytest.mark.parametrize(
    ("answer", "setting"),
    [
        (
            refusal(500, "failed to read snapshot file: read tcp 127.0.0.1:8200: i/o timeout"),
            'http_read_timeout = "4h"',
        ),
        (refusal(500, "failed to read snapshot file: http: request body too large"), "max_request_size"),
        (refusal(500, "context deadline exceeded"), "max_request_duration"),
        (HttpResponse(413), "client_max_body_size"),
    ],
)
def test_limits_of_the_listener(answer: HttpResponse, setting: str, tmp_path: Path) -> None:
    """The hint names the setting that has cut a restore."""
    with balancer(SNAPSHOT, answer) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(BaoBackupError) as caught:
            bao.restore(leader, iter([b"x"]), 1, force=False)
    assert setting in caught.value.hint
