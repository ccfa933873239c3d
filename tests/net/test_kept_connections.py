"""Keep-alive: when requests reuse a connection, and when a request is sent twice."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.harness.http_server import HANG_UP, HttpResponse, HttpServer

from bao_backup.net.client import Client, NoResponseError

FINE = HttpResponse(200, "fine")
IDLE = 2


def _client(now=lambda: 0, *, repeat=True):
    return Client(proxy=None, keep_alive=IDLE, retry_stale=repeat, now=now)


def _get(kept, url, timeout=60):
    return kept.request("GET", url, timeout=timeout).text


@pytest.mark.parametrize(("pause", "connections"), [(0, 1), (IDLE - 0.1, 1), (IDLE, 2)])
def test_a_connection_is_reused_only_within_the_keep_alive_time(pause, connections):
    """After that time, a firewall may have dropped it."""
    now = 0
    kept = _client(lambda: now)
    with HttpServer(lambda _: FINE) as server:
        assert _get(kept, server.url) == "fine"
        now += pause
        assert _get(kept, server.url) == "fine"
        assert server.connections == connections


def test_a_request_on_a_stale_connection_is_retried_once_on_a_new_one():
    """The server hangs up on a reused HTTP connection.

    If the new one fails too, the error is raised, since the host itself has then failed.
    """
    answers = iter([FINE, HANG_UP, FINE, HANG_UP, HANG_UP])
    kept = _client()
    with HttpServer(lambda _: next(answers)) as server:
        assert [_get(kept, server.url) for _ in range(2)] == ["fine", "fine"]
        with pytest.raises(NoResponseError):
            _get(kept, server.url)
        assert (len(server.requests), server.connections) == (5, 3)


@pytest.mark.parametrize(("status", "connections"), [(404, 1), (429, 2), (503, 2)])
def test_a_connection_is_reused_after_a_404_but_not_after_a_429_or_503(status, connections):
    """A load balancer picks a node for each connection, so a retry on a new one may reach another node."""
    kept = _client()
    with HttpServer(lambda _: HttpResponse(status)) as server:
        for _ in range(2):
            _get(kept, server.url)
        assert server.connections == connections


def test_without_retry_stale_a_request_on_a_stale_connection_is_not_resent():
    """The request is marked as sent, since it may have taken effect."""
    answers, kept = iter([FINE, HANG_UP]), _client(repeat=False)
    with HttpServer(lambda _: next(answers)) as server:
        _get(kept, server.url)
        with pytest.raises(NoResponseError) as raised:
            _get(kept, server.url)
    assert (len(server.requests), raised.value.sent) == (2, True)


def test_a_timeout_on_a_reused_connection_is_not_retried():
    """Retries are the caller's decision."""
    kept, ended = _client(), threading.Event()
    with HttpServer(lambda request: (request.path == "/" or ended.wait(60)) and FINE) as server:
        _get(kept, server.url)
        with pytest.raises(NoResponseError, match="timed out"):
            _get(kept, f"{server.url}/stall", 0.2)
        ended.set()
        assert server.connections == 1


def test_concurrent_requests_use_separate_connections_and_get_their_own_responses():
    both, kept = threading.Barrier(2, timeout=60), _client()

    def answer(request):
        both.wait()
        return HttpResponse(200, request.path)

    paths = [f"/{number}" for number in range(6)]
    with HttpServer(answer) as server, ThreadPoolExecutor(2) as pool:
        assert list(pool.map(lambda path: _get(kept, server.url + path), paths)) == paths
        assert server.connections == 2
