"""The proxy in front of a real API server, including conflicts, watches and a restart of the server."""

import contextlib
import json
import time
from collections.abc import Iterator
from http.client import IncompleteRead, RemoteDisconnected
from pathlib import Path

import pytest
from tests.cluster.api_proxy.stand_in import Watching, call
from tests.harness.kubernetes.api_proxy import ApiProxy
from tests.harness.kubernetes.api_request import Match
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.process import wait_until

pytestmark = pytest.mark.servers

MERGE = {"Content-Type": "application/merge-patch+json"}
CREATE = Match(method="POST", resource="configmaps")


@pytest.fixture
def proxy(control_plane: ControlPlane) -> Iterator[ApiProxy]:
    """A proxy with an administrator's certificate."""
    admin = control_plane.authority.issue("admin-of-the-proxy", (), group="system:masters")
    with ApiProxy(control_plane.url, control_plane.ca_file, admin) as proxy:
        yield proxy


@pytest.fixture
def maps(control_plane: ControlPlane) -> Iterator[str]:
    """The API path of the ConfigMaps in a namespace for this test alone."""
    name = f"proxied-{time.time_ns():x}"
    control_plane.create("/api/v1/namespaces", {"metadata": {"name": name}})
    yield f"/api/v1/namespaces/{name}/configmaps"
    control_plane.heal()
    control_plane.request("DELETE", f"/api/v1/namespaces/{name}")


def config_map(name: str, **data: str) -> bytes:
    """Encode a ConfigMap as JSON."""
    return json.dumps({"metadata": {"name": name}, "data": data}).encode()


def named(name: str) -> Match:
    """Match the requests for one ConfigMap."""
    return Match(resource="configmaps", name=name)


def names(watching: Watching, count: int) -> list[tuple[object, str]]:
    """Read the next events, and return the type and the object's name of each."""
    events = [watching.event() for _ in range(count)]
    return [(event["type"], event["object"]["metadata"]["name"]) for event in events]


def test_kubectl_can_use_the_proxys_kubeconfig_and_its_writes_are_recorded(
    control_plane: ControlPlane, proxy: ApiProxy, maps: str, tmp_path: Path
) -> None:
    config = proxy.kubeconfig(tmp_path / "config", maps.split("/")[4])
    control_plane.kubectl("create", "configmap", "one", "--from-literal=a=b", kubeconfig=config)
    control_plane.kubectl("patch", "configmap", "one", "-p", '{"data": {"a": "c"}}', kubeconfig=config)
    output = control_plane.kubectl("get", "configmap", "one", "-o", "jsonpath={.data.a}", kubeconfig=config)
    control_plane.kubectl("delete", "configmap", "one", "--wait=false", kubeconfig=config)
    assert output == "c"
    assert [(each.method, each.name, each.status) for each in proxy.writes(Match(resource="configmaps"))] == [
        ("POST", "", 201),
        ("PATCH", "one", 200),
        ("DELETE", "one", 200),
    ]


def test_a_proxy_with_an_unprivileged_accounts_token_gets_403_as_that_account(
    control_plane: ControlPlane, maps: str
) -> None:
    control_plane.create_service_account("nobody-much")
    token = control_plane.token("nobody-much")
    with ApiProxy(control_plane.url, control_plane.ca_file, token) as proxy:
        status, body, _ = call(proxy, "GET", maps)
    assert status == 403
    assert "system:serviceaccount:default:nobody-much" in json.loads(body)["message"]


def test_a_create_whose_response_is_lost_takes_effect_and_its_retry_gets_409(
    control_plane: ControlPlane, proxy: ApiProxy, maps: str
) -> None:
    """The harness's proxy forwards the request to a real API server, and drops the response."""
    proxy.after(CREATE, lambda _: None)
    with pytest.raises((RemoteDisconnected, ConnectionResetError)):
        call(proxy, "POST", maps, config_map("one"))
    assert control_plane.request("GET", f"{maps}/one").status == 200
    assert call(proxy, "POST", maps, config_map("one"))[0] == 409


def test_a_change_injected_between_a_read_and_a_write_causes_a_real_conflict(
    control_plane: ControlPlane, proxy: ApiProxy, maps: str
) -> None:
    """The harness's proxy changes a ConfigMap just before it forwards the client's update, which gets 409."""
    stored = json.loads(call(proxy, "POST", maps, config_map("one", a="1"))[1])
    path = f"{maps}/one"
    proxy.before(
        Match(method="PUT"),
        lambda _: control_plane.request("PUT", path, json.loads(config_map("one", a="2"))),
        forward=True,
    )
    status, body, _ = call(proxy, "PUT", path, json.dumps(stored | {"data": {"a": "3"}}).encode())
    assert (status, json.loads(body)["reason"]) == (409, "Conflict")
    assert json.loads(call(proxy, "GET", path)[1])["data"] == {"a": "2"}


def test_a_real_watch_delivers_events_drops_selected_ones_and_can_be_expired(
    control_plane: ControlPlane, proxy: ApiProxy, maps: str
) -> None:
    """The watch on a real API server goes through the harness's proxy, which injects both faults."""
    with contextlib.closing(Watching(proxy, f"{maps}?watch=true")) as watching:
        assert names(watching, 1) == [("ADDED", "kube-root-ca.crt")], "each namespace gets it"
        control_plane.create(maps, json.loads(config_map("one")))
        assert names(watching, 1) == [("ADDED", "one")]
        loss = proxy.lose_events(lambda event: event["object"]["metadata"]["name"] == "lost")
        control_plane.create(maps, json.loads(config_map("lost")))
        control_plane.create(maps, json.loads(config_map("two")))
        assert names(watching, 1) == [("ADDED", "two")]
        assert len(loss.lost) == 1
        assert proxy.expire_watches(Match(resource="configmaps")) == 1
        assert watching.event()["type"] == "ERROR"
        assert watching.rest() == b""


def test_a_killed_api_server_breaks_watches_and_gives_502_until_it_restarts(
    control_plane: ControlPlane, proxy: ApiProxy, maps: str
) -> None:
    """The client reaches a real API server through the harness's proxy, which sends the 502."""
    with contextlib.closing(Watching(proxy, f"{maps}?watch=true")) as watching:
        control_plane.kill_api_server()
        with pytest.raises((IncompleteRead, ConnectionResetError)):
            watching.rest()
    assert call(proxy, "POST", maps, config_map("one"))[0] == 502
    control_plane.start_api_server()
    wait_until("it to answer", lambda: call(proxy, "GET", maps)[0], equals=200, seconds=10)
    assert call(proxy, "POST", maps, config_map("one"))[0] == 201
    assert call(proxy, "PATCH", f"{maps}/one", b'{"data": {"a": "b"}}', MERGE)[0] == 200
    assert proxy.writes(named("one"))[-1].status == 200
