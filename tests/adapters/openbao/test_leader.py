"""Finding the active node among addresses that are up, down, sealed, unresponsive, or not OpenBao."""

import contextlib
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.adapters.openbao.clients import settings_for
from tests.adapters.scripted import HEALTHY, End, Script, ScriptedServer, reply
from tests.harness.hosts import UNKNOWN_HOST
from tests.harness.http_server import HttpRequest, HttpResponse, HttpServer

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError, SnapshotError
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import Leader

HEALTH = "/v1/sys/health"
ACTIVE = reply(200, HEALTHY)
SILENT = Script((), End.HOLD)


def find(folder: Path, *scripts: Script, connect_seconds: float = 60.0) -> int:
    """Start one server per script, and return the leader's index. Raises as `find_leader` does."""
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(ScriptedServer({HEALTH: script})) for script in scripts]
        urls = [server.url for server in servers]
        bao = HttpBao(settings_for(*urls, folder=folder, connect_seconds=connect_seconds))
        return urls.index(bao.find_leader().address)


@pytest.mark.parametrize("position", [0, 1, 2])
def test_the_active_node_is_found_at_any_position_among_the_addresses(position: int, tmp_path: Path) -> None:
    scripts = [reply(429, b"{}"), reply(503, b"{}")]
    scripts.insert(position, ACTIVE)
    assert find(tmp_path, *scripts) == position


@pytest.mark.parametrize(
    ("script", "expected_text"),
    [
        (reply(429), "standby"),
        (reply(472), "DR secondary"),
        (reply(473), "performance standby"),
        (reply(501), "not initialised"),
        (reply(503), "sealed"),
        (reply(530), "removed from the cluster"),
        (reply(302, b"", "Location: http://127.0.0.1:1/"), "returned 302"),
        (reply(502), "returned 502"),
        (reply(400, b"Client sent an HTTP request to an HTTPS server."), "the server uses TLS: .* https://"),
        (reply(400, b'{"errors":["no such host here"]}'), "returned 400, no such host here"),
        (reply(200, b"<html>welcome</html>"), "returned 200, but is not OpenBao"),
        (reply(200, b'{"sealed":false,"standby":true}'), "returned 200, but is not OpenBao"),
        (reply(200, b"[1]"), "returned 200, but is not OpenBao"),
        (Script(()), "the server closed the connection without a response"),
        (Script((b"SSH-2.0-OpenSSH_9.2\r\n",)), "the response is not HTTP"),
        (Script((b"HTTP/1.1 200 OK\r\nX: " + b"x" * 100_000,)), "the response is not HTTP"),
    ],
)
def test_without_a_leader_the_one_line_error_names_the_nodes_address_and_state(
    script: Script, expected_text: str, tmp_path: Path
) -> None:
    with pytest.raises(LeaderError, match=rf"http://127\.0\.0\.1:\d+: {expected_text}") as caught:
        find(tmp_path, script)
    assert caught.value.exit_code == 3
    assert "\n" not in caught.value.message


def test_a_refused_connection_and_an_unknown_host_are_reported_in_order(tmp_path: Path) -> None:
    bao = HttpBao(settings_for("https://127.0.0.1:1", f"https://{UNKNOWN_HOST}:8200", folder=tmp_path))
    with pytest.raises(LeaderError) as caught:
        bao.find_leader()
    first, second = caught.value.why.split(", ")
    assert first == "https://127.0.0.1:1: connection refused"
    assert second == f"https://{UNKNOWN_HOST}:8200: the host name does not resolve"


def test_unresponsive_addresses_do_not_delay_finding_the_active_node(tmp_path: Path) -> None:
    begun = time.monotonic()
    assert find(tmp_path, SILENT, SILENT, ACTIVE, SILENT, connect_seconds=60) == 2
    assert time.monotonic() - begun < 30


def test_ten_addresses_are_probed_concurrently(tmp_path: Path) -> None:
    """No server responds until all ten have received a request."""
    all_probed = threading.Barrier(10, timeout=60)

    def answer(_request: HttpRequest) -> HttpResponse:
        all_probed.wait()
        return HttpResponse(501)

    with contextlib.ExitStack() as stack:
        urls = [stack.enter_context(HttpServer(answer)).url for _ in range(10)]
        with pytest.raises(LeaderError) as caught:
            HttpBao(settings_for(*urls, folder=tmp_path)).find_leader()
    assert caught.value.why.count("not initialised") == 10


def test_a_leader_found_by_host_name_records_the_ip_address_that_responded(tmp_path: Path) -> None:
    with ScriptedServer({HEALTH: ACTIVE}) as server:
        address = f"http://localhost:{server.port}"
        leader = HttpBao(settings_for(address, folder=tmp_path)).find_leader()
    assert (leader.address, leader.ip) == (address, "127.0.0.1")
    assert server.seen[0].headers["host"] == f"localhost:{server.port}"


@pytest.mark.system  # macOS has only 127.0.0.1
def test_all_ips_of_a_host_name_are_probed_and_the_active_one_gets_the_request(tmp_path: Path) -> None:
    """The name of a Kubernetes Service may resolve to several nodes."""
    hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"]
    resolved_hosts: list[str] = []

    def resolve(host: str, _port: int) -> list[str]:
        resolved_hosts.append(host)
        return hosts

    with contextlib.ExitStack() as stack:
        first = stack.enter_context(ScriptedServer({HEALTH: reply(429)}))
        servers = [first]
        for host, script in zip(hosts[1:3], [ACTIVE, reply(503)], strict=True):
            more = ScriptedServer({HEALTH: script}, host=host, port=first.port)
            servers.append(stack.enter_context(more))
        bao = HttpBao(settings_for(f"http://bao.test:{first.port}", folder=tmp_path), resolve)
        leader = bao.find_leader()
        assert leader.ip == "127.0.0.2"
        (tmp_path / "token").write_text("s.token", encoding="utf-8")
        bao.login(leader)
        with pytest.raises(SnapshotError, match=rf"http://bao\.test:{first.port} \(127\.0\.0\.2\)"):
            bao.snapshot(leader)
        assert [seen.path for seen in servers[1].seen] == [
            HEALTH,
            "/v1/sys/leader",
            "/v1/sys/storage/raft/snapshot",
        ]
        servers[1].scripts[HEALTH] = reply(429)
        with pytest.raises(LeaderError) as caught:
            bao.find_leader()
    states = caught.value.why.replace(f"http://bao.test:{first.port} ", "")
    assert sorted(states.split(", ")) == [
        "(127.0.0.1): standby",
        "(127.0.0.2): standby",
        "(127.0.0.3): sealed",
        "(127.0.0.4): connection refused",
    ]
    assert resolved_hosts == ["bao.test", "bao.test"]


def test_no_request_is_sent_to_a_leader_whose_address_is_not_configured(tmp_path: Path) -> None:
    """The request would carry the token."""
    with ScriptedServer({}) as elsewhere:
        bao = HttpBao(settings_for("http://127.0.0.1:1", folder=tmp_path))
        (tmp_path / "token").write_text("s.token", encoding="utf-8")
        leader = Leader(address=elsewhere.url)
        bao.login(leader)
        with pytest.raises(InternalError, match="that address is not configured"):
            bao.snapshot(leader)
        assert elsewhere.seen == []


@pytest.mark.parametrize(
    "address",
    [
        "",
        "bao:8200",
        "ftp://bao:21",
        "https://",
        "https://bao:port",
        "https://bao:99999",
        "https://bao:0",
        "https://bao:8200/a b",
        "https://bao:8200?x=1",
        "https://[::1",
    ],
)
def test_a_malformed_server_address_is_a_configuration_error(address: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="server address"):
        HttpBao(settings_for(address, folder=tmp_path))


def test_an_address_with_a_password_is_refused_without_echoing_it() -> None:
    with pytest.raises(ConfigurationError) as caught:
        parse_address("https://root:s.secret@bao:8200")
    assert "s.secret" not in caught.value.message


def test_an_empty_address_list_is_a_configuration_error(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="no address is configured"):
        HttpBao(settings_for(folder=tmp_path))


def test_a_search_that_times_out_behind_a_load_balancer_fails_as_no_leader(tmp_path, monkeypatch):
    """A hanging node uses up the time, so the search cannot conclude that the address is wrong."""
    states, now = [429], 0
    # With a short real deadline, a slow machine could use up the time before the second probe.
    monkeypatch.setattr("bao_backup.adapters.openbao.leader.time", SimpleNamespace(monotonic=lambda: now))

    def answer(request):
        nonlocal now
        if request.target != HEALTH:
            return HttpResponse(200, '{"leader_address": "http://127.0.0.1:1"}')
        if states:
            return HttpResponse(states.pop(), '{"sealed": false}')
        now = 61
        return HttpResponse(504)

    with HttpServer(answer) as server, pytest.raises(LeaderError) as caught:
        HttpBao(settings_for(server.url, folder=tmp_path, connect_seconds=60)).find_leader()
    assert caught.value.reason == "NoLeader"
