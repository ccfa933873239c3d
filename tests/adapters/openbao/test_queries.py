"""Small queries to the server: capabilities, seal, token, markers, members, and node states."""

import json
from collections.abc import Callable
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

import pytest
from tests.adapters.openbao.clients import TOKEN, logged_in, settings_for
from tests.adapters.scripted import DRIPPING, End, Script, ScriptedServer, reply
from tests.harness.hosts import UNKNOWN_HOST

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.server import LeaderLostError, UnknownTokenError
from bao_backup.core.server.auth_methods import TokenInfo
from bao_backup.core.server.nodes import Leader, NodeState
from bao_backup.core.snapshot.contents import Seal

CAPABILITIES, SEAL = "/v1/sys/capabilities-self", "/v1/sys/seal-status"
MEMBERS = "/v1/sys/storage/raft/configuration"
WRAP, UNWRAPPED = "/v1/sys/wrapping/wrap", "/v1/sys/wrapping/lookup"
HEALTH, LEADER, LOOKUP = "/v1/sys/health", "/v1/sys/leader", "/v1/auth/token/lookup-self"
PATHS = ["sys/storage/raft/snapshot", "sys/storage/raft/snapshot-force"]
#: Responses that mean that the node is not the leader, or cannot serve now.
LOST = [reply(307), reply(429), reply(473), reply(500), reply(503), Script(()), Script((b"no HTTP\r\n",))]
FOUND = {PATHS[0]: ["read", "update"], PATHS[1]: ["deny"]}
DENIED = reply(403, b'{"errors":["permission denied"]}')


def json_reply(body: object, status: int = 200) -> Script:
    """Return the script of a JSON response."""
    return reply(status, json.dumps(body).encode(), "Content-Type: application/json")


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (json_reply({"data": FOUND}), {PATHS[0]: {"read", "update"}, PATHS[1]: {"deny"}}),
        (json_reply({**FOUND, "data": FOUND}), {PATHS[0]: {"read", "update"}, PATHS[1]: {"deny"}}),
        (json_reply(FOUND), {PATHS[0]: {"read", "update"}, PATHS[1]: {"deny"}}),
        (json_reply({"data": {PATHS[0]: ["root"]}}), {PATHS[0]: {"root"}, PATHS[1]: {"deny"}}),
        (reply(403, b'{"errors":["1 error occurred:\\n\\t* permission denied\\n\\n"]}'), None),
        (reply(404), None),
    ],
)
def test_capabilities_are_returned_per_path_or_none_if_the_query_is_refused(
    script: Script, expected: object, tmp_path: Path
) -> None:
    """A path that the response lacks counts as denied."""
    with ScriptedServer({CAPABILITIES: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.capabilities(leader, PATHS) == expected
    (seen,) = server.calls
    assert json.loads(seen.body) == {"paths": PATHS}
    assert seen.headers["x-vault-token"] == TOKEN


def test_a_capabilities_query_with_an_unknown_token_raises_unknown_token(tmp_path: Path) -> None:
    """The server words its 403 differently for an unknown token than for one that lacks permission."""
    with ScriptedServer({CAPABILITIES: DENIED}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(UnknownTokenError) as caught:
            bao.capabilities(leader, PATHS)
    assert TOKEN not in caught.value.message


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        (json_reply({"server_time_utc": 1795000000}), datetime(2026, 11, 18, 11, 6, 40, tzinfo=UTC)),
        (
            reply(200, b"{}", "Date: Wed, 18 Nov 2026 11:06:40 GMT"),
            datetime(2026, 11, 18, 11, 6, 40, tzinfo=UTC),
        ),
        (reply(200, b"{}", "Date: yesterday"), None),
        (json_reply({"server_time_utc": 10**18}), None),
        (json_reply({"server_time_utc": "now"}), None),
    ],
)
def test_server_time_comes_from_the_body_or_date_header_and_is_none_if_invalid(
    script: Script, expected: object, tmp_path: Path
) -> None:
    """The request carries no token."""
    with ScriptedServer({HEALTH: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.server_time(leader) == expected
    (seen,) = server.seen
    assert "x-vault-token" not in seen.headers


@pytest.mark.parametrize("script", LOST)
def test_queries_raise_leader_lost_if_the_node_stops_serving(script: Script, tmp_path: Path) -> None:
    """The queries are those for capabilities, seal status, Raft members and the login token."""
    with ScriptedServer({CAPABILITIES: script, SEAL: script, LOOKUP: script, MEMBERS: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        queries: list[Callable[[], object]] = [
            lambda: bao.capabilities(leader, PATHS),
            lambda: bao.seal(leader),
            lambda: bao.members(leader),
        ]
        for query in queries:
            with pytest.raises(LeaderLostError):
                query()
        with pytest.raises(LeaderLostError) as caught:
            bao.look_up_token(leader)
    assert TOKEN not in caught.value.message


@pytest.mark.parametrize(
    "script",
    [Script((), End.HOLD), *(Script(pieces, pause=0.05) for pieces in DRIPPING.values())],
    ids=["silence", *DRIPPING],
)
def test_a_silent_or_trickling_node_times_out_as_a_lost_leader(script: Script, tmp_path: Path) -> None:
    """The request is a token lookup. A node may hang like this during a restore."""
    (tmp_path / "token").write_text(TOKEN, encoding="utf-8")
    with ScriptedServer({LOOKUP: script}) as server:
        bao = HttpBao(settings_for(server.url, folder=tmp_path, connect_seconds=0.2))
        bao.login(Leader(address=server.url))
        with pytest.raises(LeaderLostError, match="no response within 0\\.2 s"):
            bao.look_up_token(Leader(address=server.url))


def test_a_query_that_needs_a_token_is_an_internal_error_before_login_and_is_not_sent(tmp_path: Path) -> None:
    with ScriptedServer({}) as server:
        bao, leader = HttpBao(settings_for(server.url, folder=tmp_path)), Leader(address=server.url)
        with pytest.raises(InternalError):
            bao.capabilities(leader, PATHS)
        with pytest.raises(InternalError):
            bao.look_up_token(leader)
        with pytest.raises(InternalError):
            bao.members(leader)
    assert server.seen == []


@pytest.mark.parametrize("sealed", [True, False])
def test_the_seal_is_read_without_a_token_from_a_sealed_or_unsealed_node(
    *, sealed: bool, tmp_path: Path
) -> None:
    status = {"type": "shamir", "initialized": True, "sealed": sealed, "t": 3, "n": 5}
    with ScriptedServer({SEAL: json_reply(status)}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.seal(leader) == Seal(type="shamir", shares=5, threshold=3)
    assert "x-vault-token" not in server.seen[0].headers


@pytest.mark.parametrize("script", [reply(200), json_reply({"t": "three"}), reply(404)])
def test_a_seal_status_that_is_not_from_openbao_raises_leader_lost(script: Script, tmp_path: Path) -> None:
    with ScriptedServer({SEAL: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(LeaderLostError, match="not an OpenBao response"):
            bao.seal(leader)


#: Token lookup responses. The servers' messages are quoted verbatim from real ones.
ENDLESS = {"ttl": 0, "expire_time": None, "num_uses": 0, "type": "service"}
TOKEN_LOOKUPS: dict[str, tuple[Script, TokenInfo]] = {
    "OpenBao does not know it": (DENIED, TokenInfo(valid=False)),
    "Vault does not know it": (
        reply(403, b'{"errors":["2 errors occurred:\\n\\t* permission denied\\n\\t* invalid token\\n\\n"]}'),
        TokenInfo(valid=False),
    ),
    "it may not look at itself": (
        reply(403, b'{"errors":["1 error occurred:\\n\\t* permission denied\\n\\n"]}'),
        TokenInfo(),
    ),
    "a proxy's refusal": (reply(403, b"<html>forbidden</html>"), TokenInfo()),
    "a refusal without a word": (reply(403), TokenInfo()),
    "a refusal without an error": (reply(403, b'{"errors":[]}'), TokenInfo()),
    "a refusal of two": (reply(403, b'{"errors":["permission denied","x"]}'), TokenInfo()),
    "a root token": (json_reply({"data": ENDLESS}), TokenInfo(valid=True)),
    "one of few uses": (json_reply({"data": {**ENDLESS, "num_uses": 5}}), TokenInfo(valid=True, uses_left=5)),
    "one that ends": (json_reply({"data": {**ENDLESS, "ttl": 60}}), TokenInfo(valid=True, seconds_left=60)),
    "one of which it says nothing": (json_reply({"data": {}}), TokenInfo(valid=True)),
    "nonsense": (json_reply({"data": {"num_uses": None}}), TokenInfo(valid=True)),
}


@pytest.mark.parametrize(("script", "facts"), TOKEN_LOOKUPS.values(), ids=TOKEN_LOOKUPS)
def test_a_token_lookup_reports_validity_remaining_uses_and_ttl_from_the_response(
    script: Script, facts: TokenInfo, tmp_path: Path
) -> None:
    """A token counts as invalid only after the server's exact message for an unknown token."""
    with ScriptedServer({LOOKUP: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.look_up_token(leader) == facts
    (seen,) = server.calls
    assert seen.headers["x-vault-token"] == TOKEN


@pytest.mark.parametrize("script", [json_reply({}), json_reply([]), reply(200), reply(404), reply(400)])
def test_a_token_lookup_response_that_is_not_from_openbao_raises_leader_lost(
    script: Script, tmp_path: Path
) -> None:
    """Such a response says nothing about the token."""
    with ScriptedServer({LOOKUP: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        with pytest.raises(LeaderLostError):
            bao.look_up_token(leader)


MARKER = "s.marker"
WRAPPED = json_reply({"wrap_info": {"token": MARKER, "ttl": 7200}})


def test_a_marker_is_written_with_its_ttl_and_found_without_the_login_token(tmp_path: Path) -> None:
    """A marker is a response-wrapping token. Its disappearance shows that a restore has been applied."""
    with ScriptedServer({WRAP: WRAPPED, UNWRAPPED: json_reply({"data": {"creation_ttl": 7200}})}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.write_marker(leader, 7200) == 7200
        assert bao.has_marker(leader) is True
    written, looked = server.posted
    assert written.headers["x-vault-wrap-ttl"] == "7200s"
    assert written.headers["x-vault-token"] == TOKEN
    assert "x-vault-token" not in looked.headers


@pytest.mark.parametrize(
    "script",
    [DENIED, reply(200), reply(400), json_reply({"wrap_info": None}), json_reply({"wrap_info": {"ttl": 5}})],
)
def test_write_marker_returns_0_if_it_is_denied_or_the_response_is_invalid(
    script: Script, tmp_path: Path
) -> None:
    """A marker is a token whose disappearance shows that a restore was applied. 0 means none was written."""
    with ScriptedServer({WRAP: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.write_marker(leader, 7200) == 0
        with pytest.raises(InternalError):
            bao.has_marker(leader)


GONE = b'{"errors":["wrapping token is not valid or does not exist"]}'


@pytest.mark.parametrize(
    ("script", "found"),
    [
        (reply(400, GONE), False),
        # None of these shows whether the server's data contains the marker.
        (reply(400, b'{"errors":["missing \'token\' value in input"]}'), None),
        (reply(400, b"<html>bad request</html>"), None),
        (reply(403, GONE), None),
        (DENIED, None),
        (reply(404), None),
        (reply(200), None),
        (reply(503), None),
        (Script(()), None),
    ],
)
def test_a_marker_counts_as_gone_only_on_the_servers_exact_400_response(
    script: Script, found: bool | None, tmp_path: Path
) -> None:
    """A marker is a token whose disappearance shows that a restore has been applied.

    Another error or an empty response proves nothing, and raises a LeaderLostError that does not show the
    token.
    """
    with ScriptedServer({WRAP: WRAPPED, UNWRAPPED: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        bao.write_marker(leader, 7200)
        if found is not None:
            assert bao.has_marker(leader) is found
            return
        with pytest.raises(LeaderLostError) as caught:
            bao.has_marker(leader)
    assert MARKER not in caught.value.message


SERVERS = [{"address": "10.0.0.1:8201", "leader": True}, {"address": "10.0.0.2:8201"}, {"node_id": "c"}]


@pytest.mark.parametrize(
    ("script", "members"),
    [
        (json_reply({"data": {"config": {"servers": SERVERS}}}), ("10.0.0.1:8201", "10.0.0.2:8201", "")),
        (json_reply({"data": {"config": {"servers": []}}}), ()),
        (DENIED, None),
        (reply(404), None),
        (json_reply({"data": {}}), None),
        (json_reply({"data": {"config": []}}), None),
        (json_reply({"data": {"config": {"servers": {}}}}), None),
        (reply(200), None),
    ],
)
def test_members_lists_the_raft_addresses_or_is_none_if_denied_or_malformed(
    script: Script, members: object, tmp_path: Path
) -> None:
    with ScriptedServer({MEMBERS: script}) as server:
        bao, leader = logged_in(server.url, tmp_path)
        assert bao.members(leader) == members
    (seen,) = server.calls
    assert seen.headers["x-vault-token"] == TOKEN


def health(*, sealed: bool = False, standby: bool = False) -> dict[str, object]:
    """Return the body of a `sys/health` response."""
    return {"sealed": sealed, "standby": standby, "version": "2.4.4", "cluster_id": "id"}


@pytest.mark.parametrize(
    ("script", "state", "index"),
    [
        (json_reply(health()), NodeState.ACTIVE, 42),
        (json_reply(health(standby=True), 429), NodeState.STANDBY, 42),
        (json_reply(health(standby=True), 473), NodeState.STANDBY, 42),
        (json_reply(health(standby=True), 474), NodeState.STANDBY, 42),
        (json_reply(health(standby=True), 472), NodeState.OTHER, 0),
        (json_reply(health(sealed=True, standby=True), 503), NodeState.SEALED, 0),
        (json_reply(health(sealed=True), 501), NodeState.NOT_INITIALISED, 0),
        (json_reply(health(sealed=True), 530), NodeState.OTHER, 0),
        # Responses from a proxy in between.
        (reply(503, b"<html>no server is available</html>"), NodeState.OTHER, 0),
        (reply(429), NodeState.OTHER, 0),
        (reply(200), NodeState.OTHER, 0),
        (reply(404), NodeState.OTHER, 0),
        (Script(()), NodeState.UNREACHABLE, 0),
    ],
)
def test_each_health_response_maps_to_a_node_state_and_raft_index(
    script: Script, state: NodeState, index: int, tmp_path: Path
) -> None:
    """Only active and standby nodes have an index."""
    scripts = {HEALTH: script, LEADER: json_reply({"raft_applied_index": 42})}
    with ScriptedServer(scripts) as server:
        (node,) = HttpBao(settings_for(server.url, folder=tmp_path)).nodes()
    assert (node.address, node.ip) == (server.url, "127.0.0.1")
    assert (node.state, node.applied_index) == (state, index)
    assert node.description
    assert (node.leader is not None) is (state is NodeState.ACTIVE)


@pytest.mark.parametrize(
    "script", [reply(404), reply(503), Script(()), json_reply({"raft_applied_index": "x"})]
)
def test_an_active_node_whose_index_query_fails_stays_active_with_index_0(
    script: Script, tmp_path: Path
) -> None:
    with ScriptedServer({HEALTH: json_reply(health()), LEADER: script}) as server:
        (node,) = HttpBao(settings_for(server.url, folder=tmp_path)).nodes()
    assert (node.state, node.applied_index) == (NodeState.ACTIVE, 0)


@pytest.mark.parametrize(
    ("leader_body", "leadership"),
    [
        ({"leader_address": "https://a:8200", "active_time": "T"}, "https://a:8200 since T"),
        ({"leader_address": "", "active_time": "T"}, ""),
        ({"leader_address": "https://a:8200"}, ""),
    ],
)
def test_leadership_is_leader_address_and_start_time_or_empty_if_one_is_missing(
    leader_body: dict[str, object], leadership: str, tmp_path: Path
) -> None:
    with ScriptedServer({HEALTH: json_reply(health()), LEADER: json_reply(leader_body)}) as server:
        (node,) = HttpBao(settings_for(server.url, folder=tmp_path)).nodes()
    assert node.leadership == leadership


def test_nodes_are_listed_in_the_configured_order_including_unreachable_ones(tmp_path: Path) -> None:
    active = {HEALTH: json_reply(health()), LEADER: json_reply({"raft_applied_index": 7})}
    with ExitStack() as stack:
        silent = stack.enter_context(ScriptedServer({HEALTH: Script((), End.HOLD)}))
        first = stack.enter_context(ScriptedServer(active))
        with ScriptedServer({}) as gone:
            pass
        addresses = (gone.url, first.url, f"http://{UNKNOWN_HOST}:8200")
        nodes = HttpBao(settings_for(*addresses, folder=tmp_path)).nodes()
        [late] = HttpBao(settings_for(silent.url, folder=tmp_path, connect_seconds=0.2)).nodes()
    assert [node.address for node in nodes] == list(addresses)
    unreachable = NodeState.UNREACHABLE
    assert [node.state for node in nodes] == [unreachable, NodeState.ACTIVE, unreachable]
    assert "connection refused" in nodes[0].description
    assert nodes[1].leader is not None
    assert nodes[1].applied_index == 7
    assert late.state is unreachable
    assert late.description in ("no response within 0.2 s", "no response within 1 s")  # per call, or overall
