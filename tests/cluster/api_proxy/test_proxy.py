"""The proxy in front of the API server forwards and records requests, and injects faults by rule."""

import gzip
import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, IncompleteRead, RemoteDisconnected
from pathlib import Path

import pytest
from tests.cluster.api_proxy.stand_in import BROKEN, JOB, JOBS, PACKED, PACKED_CONTENT, StandIn, call
from tests.harness.certificates import Authority
from tests.harness.kubernetes.api_proxy import ApiProxy
from tests.harness.kubernetes.api_request import ApiRequest, Match, Place, place_of
from tests.harness.kubernetes.api_rules import failure
from tests.harness.process import wait_until

POST_JOB = Match(method="POST", resource="jobs")
LOST = (RemoteDisconnected, ConnectionResetError)


@pytest.fixture
def proxy(stand_in: StandIn, authority: Authority) -> Iterator[ApiProxy]:
    """The proxy, with a client certificate."""
    with ApiProxy(stand_in.url, authority.ca_file, authority.issue("operator")) as proxy:
        yield proxy


@pytest.mark.parametrize(
    ("path", "place"),
    [
        ("/api/v1/pods", Place(resource="pods")),
        ("/api/v1/namespaces", Place(resource="namespaces")),
        ("/api/v1/namespaces/a", Place(resource="namespaces", name="a")),
        ("/api/v1/namespaces/a/status", Place(resource="namespaces", subresource="status", name="a")),
        ("/api/v1/namespaces/a/pods?limit=5", Place(resource="pods", namespace="a")),
        ("/api/v1/namespaces/a/pods/b/log", Place("", "pods", "log", "a", "b")),
        (JOB, Place("batch", "jobs", "", "security", "backup-prod")),
        (
            "/apis/openbao.org/v1alpha1/namespaces/a/openbaoclusters/b/status",
            Place("openbao.org", "openbaoclusters", "status", "a", "b"),
        ),
        ("/apis/batch/v1", Place()),
        ("/apis", Place()),
        ("/version", Place()),
        ("/", Place()),
    ],
)
def test_a_path_is_parsed_into_group_resource_subresource_namespace_and_name(path: str, place: Place) -> None:
    """The harness's proxy parses paths of the Kubernetes API. Parts that a path lacks are left empty."""
    assert place_of(path) == place


@pytest.mark.parametrize("method", ["GET", "POST", "PUT", "PATCH", "DELETE"])
def test_method_path_headers_and_body_are_forwarded_unchanged(
    proxy: ApiProxy, stand_in: StandIn, method: str
) -> None:
    """The response comes back unchanged too, and the server sees the proxy's client certificate."""
    path = f"{JOB}?fieldManager=a%2Fb&labelSelector=x%3Dy"
    body = b"" if method == "GET" else json.dumps({"text": "ü" * 100_000}).encode()
    headers = {"Content-Type": "application/merge-patch+json", "Accept": "application/json", "X-Own": "1"}
    status, answer, _ = call(proxy, method, path, body or None, headers)
    assert status == (201 if method == "POST" else 200)
    assert json.loads(answer) == {"method": method, "path": path, "body": body.decode()}
    (arrived,) = stand_in.seen
    sent = {name.lower(): value for name, value in headers.items()}
    assert arrived.headers.items() >= sent.items()
    assert arrived.headers["host"] == f"127.0.0.1:{stand_in.port}"
    assert arrived.owner == "operator"


def test_a_gzipped_response_is_forwarded_compressed_with_its_headers(proxy: ApiProxy) -> None:
    """The harness's API proxy does not decompress the server's response."""
    status, body, headers = call(proxy, "GET", PACKED, headers={"Accept-Encoding": "gzip"})
    assert (status, gzip.decompress(body)) == (200, PACKED_CONTENT)
    assert (headers["content-encoding"], headers["x-of-server"]) == ("gzip", "yes")


def test_the_proxy_adds_its_token_unless_the_client_sends_its_own(
    stand_in: StandIn, authority: Authority
) -> None:
    with ApiProxy(stand_in.url, authority.ca_file, "of-the-proxy") as proxy:
        call(proxy, "GET", JOB)
        call(proxy, "GET", JOB, headers={"Authorization": "Bearer of-the-client"})
    shown = [arrived.headers["authorization"] for arrived in stand_in.seen]
    assert shown == ["Bearer of-the-proxy", "Bearer of-the-client"]
    assert {arrived.owner for arrived in stand_in.seen} == {""}


def test_a_clients_connection_is_kept_alive_between_requests(proxy: ApiProxy) -> None:
    """Three requests to the harness's API proxy use the same socket."""
    connection = HTTPConnection("127.0.0.1", proxy.port, timeout=240)
    connection.connect()
    first = connection.sock
    for _ in range(3):
        connection.request("GET", JOB)
        connection.getresponse().read()
        assert connection.sock is first
    connection.close()


@pytest.mark.usefixtures("many_open_files")
def test_300_requests_can_be_in_flight_at_once_and_all_succeed(proxy: ApiProxy, stand_in: StandIn) -> None:
    """The harness's API proxy holds all of them, and forwards them once its hold rule is removed."""
    rule = proxy.hold(Match(), None, times=None)
    with ThreadPoolExecutor(300) as pool:
        futures = [pool.submit(call, proxy, "GET", f"{JOB}-{n}") for n in range(300)]
        wait_until("all to be under way", lambda: len(rule.affected), equals=300, seconds=30)
        assert stand_in.seen == []
        rule.remove()
        assert {each.result()[0] for each in futures} == {200}
    assert len(stand_in.seen) == 300


def test_requests_are_recorded_and_can_be_filtered_by_time_resource_and_writes(proxy: ApiProxy) -> None:
    """The harness's API proxy keeps this record, and `clear` empties it."""
    call(proxy, "GET", JOBS)
    moment = time.monotonic()
    call(proxy, "PATCH", f"{JOB}/status", b'{"a": 1}', {"Content-Type": "application/json-patch+json"})
    call(proxy, "PUT", "/apis/coordination.k8s.io/v1/namespaces/security/leases/operator", b"{}")
    call(proxy, "GET", "/version")
    first, patch, lease, version = proxy.requests()
    assert (first.resource, first.namespace, first.name, first.status) == ("jobs", "security", "", 200)
    assert (patch.subresource, patch.name, patch.status) == ("status", "backup-prod", 200)
    assert (patch.content_type, patch.json()) == ("application/json-patch+json", {"a": 1})
    assert (version.path, version.resource, version.watch) == ("/version", "", False)
    assert proxy.requests(since=moment) == [patch, lease, version]
    assert proxy.requests(Match(resource="jobs")) == [first, patch]
    assert proxy.writes() == [patch, lease]
    assert proxy.writes(without={"leases"}, since=moment) == [patch]
    assert proxy.writes(Match(subresource="")) == [lease]
    proxy.clear()
    assert proxy.requests() == []


@pytest.mark.parametrize("forward", [True, False])
def test_a_before_rule_runs_its_action_first_and_then_forwards_or_drops_the_request(
    proxy: ApiProxy, stand_in: StandIn, forward: bool
) -> None:
    """This is a fault rule of the harness's API proxy. It forwards the request only if `forward` is set."""
    seen_by_then: list[int] = []

    def action(request: ApiRequest) -> None:
        assert request.json() == {"kind": "Job"}
        seen_by_then.append(len(stand_in.seen))

    rule = proxy.before(POST_JOB, action, forward=forward)
    if forward:
        assert call(proxy, "POST", JOBS, b'{"kind": "Job"}')[0] == 201
    else:
        with pytest.raises(LOST):
            call(proxy, "POST", JOBS, b'{"kind": "Job"}')
    assert rule.reached.is_set()
    assert seen_by_then == [0]
    assert len(stand_in.seen) == int(forward)
    assert [request.forwarded for request in proxy.requests()] == [forward]


def test_a_before_rule_forwards_the_request_although_the_client_has_disconnected(
    proxy: ApiProxy, stand_in: StandIn
) -> None:
    """The rule's action disconnects the client from the harness's API proxy.

    On a real network, too, the request of a killed client still reaches the server.
    """
    connection = HTTPConnection("127.0.0.1", proxy.port, timeout=240)
    rule = proxy.before(POST_JOB, lambda _: connection.close(), forward=True)
    connection.request("POST", JOBS, b"{}")
    wait_until("the action", rule.reached.is_set, seconds=30)
    wait_until("it to arrive", lambda: len(stand_in.seen), equals=1, seconds=10)


def test_an_after_rule_runs_its_action_after_forwarding_and_drops_the_response(
    proxy: ApiProxy, stand_in: StandIn
) -> None:
    """The rule applies once, so the harness's API proxy answers the next request normally."""
    seen_by_then: list[int] = []
    rule = proxy.after(POST_JOB, lambda _: seen_by_then.append(len(stand_in.seen)))
    with pytest.raises(LOST):
        call(proxy, "POST", JOBS, b"{}")
    assert (seen_by_then, rule.reached.is_set()) == ([1], True)
    assert proxy.requests()[0].status == 201
    assert call(proxy, "POST", JOBS, b"{}")[0] == 201


def test_an_answer_rule_responds_without_contacting_the_server(proxy: ApiProxy, stand_in: StandIn) -> None:
    """The harness's API proxy sends a Kubernetes Status for the code, unless the rule gives a body.

    Headers that the rule gives are sent too.
    """
    proxy.answer(Match(method="PATCH"), 409)
    proxy.answer(Match(method="GET"), 429, failure(429, message="slowly"), headers={"Retry-After": "7"})
    proxy.answer(Match(method="PUT"), 500, b"no JSON", headers={"Content-Type": "text/plain"})
    status, body, _ = call(proxy, "PATCH", JOB, b"{}")
    conflict = json.loads(body)
    assert (status, conflict["kind"], conflict["code"], conflict["reason"]) == (
        409,
        "Status",
        409,
        "Conflict",
    )
    status, body, headers = call(proxy, "GET", JOB)
    assert (status, json.loads(body)["message"], headers["retry-after"]) == (429, "slowly", "7")
    status, body, headers = call(proxy, "PUT", JOB, b"{}")
    assert (status, body, headers["content-type"]) == (500, b"no JSON", "text/plain")
    assert stand_in.seen == []
    assert [(each.status, each.forwarded) for each in proxy.requests()] == [
        (409, False),
        (429, False),
        (500, False),
    ]


def test_a_drop_rule_closes_the_connection_without_forwarding_the_request(
    proxy: ApiProxy, stand_in: StandIn
) -> None:
    """The harness's API proxy records the request without a status."""
    proxy.drop(Match())
    with pytest.raises(LOST):
        call(proxy, "GET", JOB)
    assert stand_in.seen == []
    assert proxy.requests()[0].status is None


def test_a_hold_rule_delays_the_request_by_the_given_time(proxy: ApiProxy) -> None:
    """The harness's API proxy holds the request for 0.3 seconds, and then forwards it."""
    proxy.hold(Match(), 0.3)
    started = time.monotonic()
    assert call(proxy, "GET", JOB)[0] == 200
    assert time.monotonic() - started >= 0.3


def test_removing_a_hold_rule_releases_the_held_request(proxy: ApiProxy) -> None:
    """The harness's API proxy then forwards that request, and does not hold the next one."""
    rule = proxy.hold(Match(), None, times=None)
    with ThreadPoolExecutor(1) as pool:
        held = pool.submit(call, proxy, "GET", JOB)
        wait_until("it to be held", rule.reached.is_set, seconds=30)
        rule.remove()
        assert held.result()[0] == 200
    assert call(proxy, "GET", JOB)[0] == 200
    assert len(rule.affected) == 1


@pytest.mark.parametrize(
    ("match", "applies"),
    [
        (Match(), True),
        (Match(method="POST"), False),
        (Match(resource="jobs", namespace="security", name="backup-prod", subresource="status"), True),
        (Match(subresource=""), False),
        (Match(namespace="other"), False),
        (Match(name="other"), False),
        (Match(watch=True), False),
        (Match(watch=False), True),
        (Match(where=lambda request: b"phase" in request.body), True),
        (Match(resource="jobs", where=lambda _: False), False),
    ],
)
def test_a_rule_applies_only_if_all_fields_of_its_match_fit_the_request(
    proxy: ApiProxy, match: Match, applies: bool
) -> None:
    """The rule makes the harness's API proxy answer 500. A request that does not match is forwarded."""
    proxy.answer(match, 500)
    status = call(proxy, "PATCH", f"{JOB}/status", b'{"phase": 1}')[0]
    assert status == (500 if applies else 200)


def test_a_rule_applies_from_its_nth_match_for_the_given_number_of_times(proxy: ApiProxy) -> None:
    """Each fault rule of the harness's API proxy counts its matches separately.

    If several rules are due, the first takes effect.
    """
    proxy.answer(Match(), 409, nth=2, times=2)
    proxy.answer(Match(), 500, nth=3, times=2)
    statuses = [call(proxy, "GET", JOB)[0] for _ in range(5)]
    assert statuses == [200, 409, 409, 500, 200]


def test_requests_get_502_or_are_dropped_until_the_server_is_back(proxy: ApiProxy, stand_in: StandIn) -> None:
    """The server behind the harness's API proxy is stopped. With `drops_when_down`, no 502 is sent."""
    assert call(proxy, "GET", JOB)[0] == 200
    stand_in.go_away()
    status, body, _ = call(proxy, "POST", JOBS, b"{}")
    assert (status, json.loads(body)["code"]) == (502, 502)
    assert not proxy.requests()[-1].forwarded
    proxy.drops_when_down = True
    with pytest.raises(LOST):
        call(proxy, "GET", JOB)
    stand_in.start()
    assert call(proxy, "GET", JOB)[0] == 200


def test_a_response_that_the_server_cuts_off_is_cut_off_for_the_client_too(proxy: ApiProxy) -> None:
    """The client of the harness's API proxy gets an incomplete read or loses the connection."""
    with pytest.raises((IncompleteRead, *LOST)):
        call(proxy, "GET", BROKEN)


def test_an_exception_in_a_rules_action_is_raised_when_the_proxy_stops(
    stand_in: StandIn, authority: Authority
) -> None:
    """This is how a failed action fails the test."""
    proxy = ApiProxy(stand_in.url, authority.ca_file, "token")
    proxy.before(Match(), lambda _: 1 / 0)
    with pytest.raises(LOST):
        call(proxy, "GET", JOB)
    with pytest.raises(ZeroDivisionError):
        proxy.stop()


def test_the_kubeconfig_points_at_the_proxy_and_holds_no_credentials(proxy: ApiProxy, tmp_path: Path) -> None:
    document = json.loads(proxy.kubeconfig(tmp_path / "config", "security").read_text())
    assert document["clusters"][0]["cluster"] == {"server": proxy.url}
    assert document["users"][0]["user"] == {}
    assert document["contexts"][0]["context"]["namespace"] == "security"
