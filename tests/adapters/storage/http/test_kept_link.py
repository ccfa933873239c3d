"""When requests share a connection, and when one is sent twice."""

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from urllib.request import Request

import pytest
from tests.harness.http_server import HANG_UP, HttpResponse, HttpServer

from bao_backup.adapters.storage.http.kept_link import IDLE, KeptLink
from bao_backup.adapters.storage.http.request import ask
from bao_backup.core.errors.storage import StorageUnavailableError

FINE = HttpResponse(200, "fine")


def _get(kept, url, timeout=60):
    send = partial(ask, Request(url), "read", timeout, through_proxy=False)
    return kept.ask(lambda link: send(link=link), timeout).text


@pytest.mark.parametrize(
    ("pause", "timeout", "connections"), [(0, 60, 1), (IDLE - 0.1, 60, 1), (IDLE, 60, 2), (0, 30, 2)]
)
def test_a_connection_is_shared_for_a_moment(pause, timeout, connections):
    """And only by requests with the same timeout, which belongs to the socket."""
    now = 0
    kept = KeptLink(lambda: now)
    with HttpServer(lambda _: FINE) as server:
        assert _get(kept, server.url) == "fine"
        now += pause
        assert _get(kept, server.url, timeout) == "fine"
        assert server.connections == connections


def test_a_request_that_meets_the_end_of_a_kept_connection_is_sent_again():
    """Once: a new connection that fails is the host's failure."""
    answers = iter([FINE, HANG_UP, FINE, HANG_UP, HANG_UP])
    kept = KeptLink(lambda: 0)
    with HttpServer(lambda _: next(answers)) as server:
        assert [_get(kept, server.url) for _ in range(2)] == ["fine", "fine"]
        with pytest.raises(StorageUnavailableError):
            _get(kept, server.url)
        assert (len(server.requests), server.connections) == (5, 3)


@pytest.mark.parametrize(("status", "connections"), [(404, 1), (429, 2), (503, 2)])
def test_a_retry_may_reach_another_node(status, connections):
    """A balancer chooses one for each connection."""
    kept = KeptLink(lambda: 0)
    with HttpServer(lambda _: HttpResponse(status)) as server:
        for _ in range(2):
            _get(kept, server.url)
        assert server.connections == connections


def test_a_timeout_is_not_waited_for_twice():
    """Retries are the caller's decision."""
    kept, tries = KeptLink(lambda: 0), []

    def stall(link):
        tries.append(link)
        raise StorageUnavailableError("read", "no answer") from TimeoutError()

    with HttpServer(lambda _: FINE) as server:
        _get(kept, server.url)
        with pytest.raises(StorageUnavailableError):
            kept.ask(stall, 60)
    assert len(tries) == 1


def test_threads_get_their_own_answers():
    """Two requests that are under way at once never share a connection."""
    both, kept = threading.Barrier(2, timeout=60), KeptLink(lambda: 0)

    def answer(request):
        both.wait()
        return HttpResponse(200, request.path)

    paths = [f"/{number}" for number in range(6)]
    with HttpServer(answer) as server, ThreadPoolExecutor(2) as pool:
        assert list(pool.map(lambda path: _get(kept, server.url + path), paths)) == paths
        assert server.connections == 2
