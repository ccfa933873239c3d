"""Behind a load balancer: responses from nodes other than the leader, rate limits, and listener limits."""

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
    """Return a response that holds a snapshot with this Raft index."""
    archive = b"".join(build_archive([(b"logical/1/a", b"b")], index=index))
    return HttpResponse(200, archive, {"Content-Type": "application/gzip"})


def refusal(status: int, error: str) -> HttpResponse:
    """Return a server's error response."""
    return json_response(status, {"errors": [error]})


def balancer(path: str, *answers: HttpResponse) -> HttpServer:
    """Return a load balancer that alternates between a leader at index 100 and a standby.

    Requests for `path` get `answers` in order, and the last one from then on.
    """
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
def test_a_snapshot_request_is_retried_until_the_leader_and_not_another_node_answers(
    other: HttpResponse, tmp_path: Path
) -> None:
    with balancer(SNAPSHOT, other, other, snapshot(100)) as server:
        bao, leader = logged_in(server.url, tmp_path)
        stream = bao.snapshot(leader)
        assert b"".join(stream) == snapshot(100).body
    assert (stream.leader_check.index, stream.dropped) == (100, 2 if other.status == 200 else 0)


@pytest.mark.parametrize("name", ["behind", "redirects"])
def test_a_balancer_that_never_reaches_the_leader_fails_before_the_first_byte(
    name: str, tmp_path: Path
) -> None:
    """A snapshot request keeps reaching a standby. The error names the load balancer as the cause."""
    with balancer(SNAPSHOT, OTHER_NODES[name]) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(WrongNodeError, match="a load balancer sent"):
            next(iter(bao.snapshot(leader)))


def test_a_504_from_sys_leader_fails_the_snapshot_instead_of_skipping_the_check(tmp_path: Path) -> None:
    """The check that the snapshot is the leader's needs `sys/leader`, and a 504 is a temporary failure."""
    with balancer("/v1/sys/leader", HttpResponse(504)) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(LeaderLostError, match="504"):
            bao.snapshot(leader)


def test_nodes_that_disagree_about_the_marker_raise_leader_lost(tmp_path: Path) -> None:
    """A marker is a token whose disappearance shows that a restore has been applied.

    A lagging node is no evidence that it has disappeared.
    """
    gone = refusal(400, "wrapping token is not valid or does not exist")
    with balancer(LOOKUP, gone, json_response(200, {"data": {}})) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.write_marker(leader, 60)
        with pytest.raises(LeaderLostError, match="disagree"):
            bao.has_marker(leader)


def test_a_leader_seen_directly_and_through_a_balancer_counts_as_one_leader(tmp_path: Path) -> None:
    """This holds even while a rate limit hides the `sys/leader` responses that would prove it."""
    active = json_response(200, {"sealed": False, "standby": False})
    with (
        balancer("/v1/sys/leader", HttpResponse(404), QUOTA) as load_balancer,
        HttpServer(lambda request: active if request.path == "/v1/sys/health" else QUOTA) as own,
    ):
        bao, leader = logged_in(load_balancer.url, tmp_path)
        assert not bao.route(leader).direct
        bao.prefer_address(own.url)
        for _ in range(2):  # once for each node behind the balancer
            assert HealthSample(nodes=bao.nodes()).leader.address == own.url


def test_a_rate_limited_snapshot_waits_for_retry_after_and_eventually_gives_up(tmp_path: Path) -> None:
    """A cancelled run can also interrupt the wait."""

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


def test_an_nginx_503_is_retried_for_a_snapshot_and_fails_a_restore_as_throttled(tmp_path: Path) -> None:
    """This 503 is nginx's rate limit, so the restore's outcome is not in doubt: it was not applied."""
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


def test_an_nginx_503_on_sys_health_is_not_mistaken_for_a_sealed_node(tmp_path: Path) -> None:
    """After a restore, that mistake would make users fetch their unseal keys for nothing."""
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
def test_a_restore_that_hits_a_listener_limit_gets_a_hint_with_the_setting(
    answer: HttpResponse, setting: str, tmp_path: Path
) -> None:
    """The limit may also be a proxy's: for a 413, the hint names nginx's `client_max_body_size`."""
    with balancer(SNAPSHOT, answer) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(BaoBackupError) as caught:
            bao.restore(leader, iter([b"x"]), 1, force=False)
    assert setting in caught.value.hint
