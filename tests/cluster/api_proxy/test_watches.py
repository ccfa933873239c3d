"""The proxy forwards watches, and can expire them, end them, or drop some of their events."""

import contextlib
import json
from collections.abc import Iterator
from http.client import IncompleteRead

import pytest
from tests.cluster.api_proxy.stand_in import WATCH_JOBS, WATCH_PODS, StandIn, Watching, call, event
from tests.harness.certificates import Authority
from tests.harness.kubernetes.api_proxy import ApiProxy
from tests.harness.kubernetes.api_request import Match, is_watch
from tests.harness.process import wait_until

OF_JOBS = Match(resource="jobs")


@pytest.fixture
def proxy(stand_in: StandIn, authority: Authority) -> Iterator[ApiProxy]:
    """The proxy."""
    with ApiProxy(stand_in.url, authority.ca_file, "token") as proxy:
        yield proxy


@pytest.fixture
def jobs(proxy: ApiProxy) -> Iterator[Watching]:
    """A watch of jobs."""
    with contextlib.closing(Watching(proxy, WATCH_JOBS)) as watching:
        yield watching


@pytest.mark.parametrize(
    ("query", "watch"),
    [
        ("watch=true", True),
        ("limit=1&watch=True", True),
        ("watch=1", True),
        ("watch", True),
        ("watch=false", False),
        ("watch=0", False),
        ("allowWatchBookmarks=true", False),
        ("", False),
    ],
)
def test_a_request_counts_as_a_watch_if_its_watch_parameter_is_set_and_not_false(
    query: str, watch: bool
) -> None:
    """The harness's proxy treats `watch=0` as false, too.

    It reads the query as the API server does, since clients differ in how they write it.
    """
    assert is_watch(f"/api/v1/pods?{query}") == watch


def test_each_watch_event_is_forwarded_as_soon_as_it_is_complete(
    proxy: ApiProxy, stand_in: StandIn, jobs: Watching
) -> None:
    """The harness's API proxy forwards the response headers before the first event."""
    (request,) = proxy.requests()
    assert (request.resource, request.watch, request.status) == ("jobs", True, 200)
    stand_in.feed(event("ADDED", "a"))
    assert jobs.event()["type"] == "ADDED"
    line = event("MODIFIED", "b" * 300_000)
    stand_in.feed(line[:10], line[10:], event("DELETED", "c"))
    assert jobs.event() == json.loads(line)
    assert jobs.event()["type"] == "DELETED"
    stand_in.feed(None)
    assert jobs.rest() == b""
    wait_until("it to be closed", proxy.open_watches, equals=[], seconds=5)


def test_a_watch_is_listed_as_open_until_its_client_disconnects(
    proxy: ApiProxy, stand_in: StandIn, jobs: Watching
) -> None:
    """The harness's API proxy then closes its own connection to the server, too."""
    with contextlib.closing(Watching(proxy, WATCH_PODS)):
        assert [each.resource for each in proxy.open_watches()] == ["jobs", "pods"]
        assert [each.resource for each in proxy.open_watches(OF_JOBS)] == ["jobs"]
    wait_until("it to be closed", lambda: len(proxy.open_watches()), equals=1, seconds=5)
    wait_until("it to be closed behind the proxy, too", lambda: stand_in.watches, equals=1, seconds=5)
    assert jobs.response.status == 200


def test_each_of_200_open_watches_receives_an_event(proxy: ApiProxy, stand_in: StandIn) -> None:
    """The server sends one event to all watches, which go through the harness's API proxy."""
    with contextlib.ExitStack() as stack:
        watches = [stack.enter_context(contextlib.closing(Watching(proxy, WATCH_PODS))) for _ in range(200)]
        stand_in.feed(event("ADDED", "a"))
        assert {str(each.event()["type"]) for each in watches} == {"ADDED"}


def test_expired_watches_end_with_a_410_event_while_other_watches_continue(
    proxy: ApiProxy, stand_in: StandIn, jobs: Watching
) -> None:
    """The harness's API proxy is told to expire the watches of Jobs, while one of pods is open too."""
    with contextlib.closing(Watching(proxy, WATCH_PODS)) as pods:
        stand_in.feed(event("ADDED", "a"))
        assert jobs.event()["type"] == "ADDED"
        assert proxy.expire_watches(OF_JOBS) == 1
        error = jobs.event()
        assert error["type"] == "ERROR"
        status = error["object"]
        assert isinstance(status, dict)
        assert (status["kind"], status["code"], status["reason"]) == ("Status", 410, "Expired")
        assert jobs.rest() == b""
        assert [each.resource for each in proxy.open_watches()] == ["pods"]
        assert pods.event()["type"] == "ADDED"
    assert proxy.expire_watches(OF_JOBS) == 0


def test_end_watches_closes_a_watch_cleanly(proxy: ApiProxy, jobs: Watching) -> None:
    """The harness's API proxy ends the watch as a real API server does after the watch's timeout."""
    assert proxy.end_watches() == 1
    assert jobs.rest() == b""


def test_end_watches_with_cut_breaks_the_connection_in_mid_response(proxy: ApiProxy, jobs: Watching) -> None:
    """The client of the harness's API proxy gets an incomplete read or a connection reset."""
    assert proxy.end_watches(cut=True) == 1
    with pytest.raises((IncompleteRead, ConnectionResetError)):
        jobs.rest()


def test_a_watch_breaks_when_the_server_stops_and_a_new_one_works_after_a_restart(
    proxy: ApiProxy, stand_in: StandIn, jobs: Watching
) -> None:
    """The watches go through the harness's API proxy, which answers 502 while the server is down."""
    stand_in.go_away()
    with pytest.raises((IncompleteRead, ConnectionResetError)):
        jobs.rest()
    assert call(proxy, "GET", WATCH_JOBS)[0] == 502
    stand_in.start()
    with contextlib.closing(Watching(proxy, WATCH_JOBS)) as again:
        stand_in.feed(event("ADDED", "a"))
        assert again.event()["type"] == "ADDED"


def test_lose_events_drops_the_selected_events_of_one_resource_and_forwards_the_rest(
    proxy: ApiProxy, stand_in: StandIn, jobs: Watching
) -> None:
    """The harness's API proxy records the dropped events, and stops dropping when the rule is removed."""
    with contextlib.closing(Watching(proxy, WATCH_PODS)) as pods:
        loss = proxy.lose_events(lambda each: each["type"] == "MODIFIED", OF_JOBS)
        events = [event("ADDED", "a"), event("MODIFIED", "a"), event("MODIFIED", "b"), event("DELETED", "a")]
        stand_in.feed(b"".join(events))
        assert [jobs.event()["type"] for _ in range(2)] == ["ADDED", "DELETED"]
        assert [pods.event()["type"] for _ in range(4)] == ["ADDED", "MODIFIED", "MODIFIED", "DELETED"]
        assert loss.reached.is_set()
        assert [each["object"]["metadata"]["name"] for each in loss.lost] == ["a", "b"]
        loss.remove()
        stand_in.feed(event("MODIFIED", "c"))
        assert jobs.event()["type"] == "MODIFIED"


def test_an_answer_rule_can_refuse_a_new_watch_with_410_expired(proxy: ApiProxy) -> None:
    """The harness's proxy thus imitates an API server for which the resource version is too old."""
    proxy.answer(Match(resource="jobs", watch=True), 410)
    status, body, _ = call(proxy, "GET", WATCH_JOBS)
    assert (status, json.loads(body)["reason"]) == (410, "Expired")


def test_a_watch_is_forwarded_with_its_query_intact_and_without_accept_encoding(
    proxy: ApiProxy, stand_in: StandIn
) -> None:
    """The proxy must be able to read the events, so they must not be compressed."""
    with contextlib.closing(Watching(proxy, WATCH_JOBS + "&x=%20")):
        assert stand_in.seen[0].path == WATCH_JOBS + "&x=%20"
        assert "accept-encoding" not in stand_in.seen[0].headers


def test_stopping_the_proxy_closes_a_watch_towards_both_client_and_server(
    stand_in: StandIn, authority: Authority
) -> None:
    with ApiProxy(stand_in.url, authority.ca_file, "token") as proxy:
        watching = Watching(proxy, WATCH_JOBS)
    assert watching.rest() == b""
    watching.close()
    wait_until("it to be closed behind the proxy, too", lambda: stand_in.watches, equals=0, seconds=5)
