"""`restore --init` into new servers: whichever step fails, the result reports the server's true state."""

import json
from contextlib import nullcontext

import pytest
from msgspec.structs import replace
from tests.executor.new_servers import OLD_KEYS, MemoryServers
from tests.fakes.store import Fault, FaultyStore
from tests.flows.restore.site import RestoreSite
from tests.flows.site import EARLIER

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.keys import KeysRefusedError
from bao_backup.core.errors.storage import StorageDeniedError, StorageUnavailableError
from bao_backup.core.restore.initialization import split_new_and_absent
from bao_backup.core.restore.settings import BackupChoice
from bao_backup.core.run.result import MAX_RESULT_BYTES, decode_result, encode_result
from bao_backup.core.server.node_status import NodeStatus
from bao_backup.core.server.nodes import NodeState
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.executor.restore import RestorePorts, execute_restore
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.restore.initialize import CheckedKeys
from bao_backup.flows.restore.other_nodes import OtherNodes
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext

QUICK = RestoreRetryPolicy(
    pause=0.001,
    leader_wait=0.05,
    settle_wait=0.05,
    join_wait=0.2,
    automatic_join_wait=0.02,
    retry_join_wait=0,
    probes=2,
)
SECRET = "hvs.do-not-tell"
SHAMIR_CALLS = ["initialize", "is_only_node_at_address", "unseal", "membership", "load", "unseal"]
SHAMIR_CALLS += ["join"] * 8  # two nodes probe two addresses twice
SHAMIR_CALLS += ["unseal", "join", "join", "unseal", "unseal"]
STATIC_CALLS = [
    "initialize",
    "is_only_node_at_address",
    "membership",
    "load",
    "is_token_valid",
    "join",
    "join",
]


class InitRun:
    """A restore into three new nodes. The backup and the nodes have a seal of type `seal_type`."""

    def __init__(self, folder, seal_type="shamir"):
        self.site = RestoreSite()
        self.store = self.site.store
        self.servers, self.former = MemoryServers(3, seal_type), MemoryServers(1)
        self.first = self.servers.nodes[0]
        self.stop = Cancellation(SystemClock())
        self.on_proposal = lambda: None
        self.check_keys = lambda _backup: CheckedKeys(OLD_KEYS)
        self.changes, self.retry = {}, QUICK
        if seal_type != "shamir":
            seal = json.dumps({"type": seal_type, "secret_shares": 1, "secret_threshold": 1}).encode()
            file = folder / "backup.snap"
            file.write_bytes(b"".join(build_archive([(b"core/seal-config", seal)], index=1, term=2)))
            self.check_keys, self.changes = None, {"choice": BackupChoice(file=str(file)), "source": None}

    def end(self, **changes):
        """Run the restore with `changes` applied to its settings, and return the result."""
        settings = self.site.settings(initialize=True, safety=None, **self.changes, **changes)
        ports = RestorePorts(
            store=lambda *_: self.store,
            retry=self.retry,
            new_servers=lambda access: self.former if access.skip_verify else self.servers,
            check_keys=self.check_keys,
        )
        context = RunContext(SystemClock(), self.stop, self.site.reporter)
        return execute_restore(
            settings, context, {}, lambda *_: self.on_proposal(), nullcontext, ports
        ).result


@pytest.fixture
def run(tmp_path):
    """A restore with unseal keys that succeeds unless the test changes it."""
    return InitRun(tmp_path)


def assert_tells_the_truth(result, run):
    """Assert that the result names exactly one state, the server's real one, with a matching exit code."""
    has_backup, message = run.first.data == "backup", result.message
    if result.succeeded:
        assert has_backup
        return
    claims = {
        "nothing was changed": (run.first.data is None, {1, 3, 4, 5, 6, 7, 8}),
        "and lacks the backup": (not has_backup and "empty their data folders" in message, {4, 5, 7, 8}),
        "may have the backup": (run.first.loads > 0 and "otherwise stop all" in message, {9}),
        "the backup: do not restore again": (has_backup, {4, 7}),
    }
    ((is_true, codes),) = [claim for words, claim in claims.items() if words in message]
    assert is_true, message
    assert result.exit_code in codes, message
    assert SECRET not in message
    if result.exit_code == 9:
        assert "raft join -address=https://node2:8200" in message
        assert ("unseal -address=https://node0:8200" in message) == (run.servers.seal_type == "shamir")


@pytest.mark.parametrize(("seal_type", "calls"), [("shamir", SHAMIR_CALLS), ("static", STATIC_CALLS)])
def test_a_successful_init_makes_exactly_the_listed_calls_for_its_seal_type(tmp_path, seal_type, calls):
    """The fault injection test of `restore --init` relies on these lists of calls to the new nodes.

    The result asks for a restart with a static seal, but not with a Shamir seal.
    """
    run = InitRun(tmp_path, seal_type)
    result = run.end()
    assert (result.reason, run.servers.calls) == ("RestoreSucceeded", calls)
    assert result.restart_required == (seal_type == "static")
    assert ("standbys may refuse logins" in result.next_step) == (seal_type == "static")
    assert ("leave https://node1:8200 running" in result.next_step) == (seal_type == "static")


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("kind", ["signal", "lost", "defect"])
@pytest.mark.parametrize(
    ("seal_type", "step"),
    [*(("shamir", n) for n in range(len(SHAMIR_CALLS))), *(("static", n) for n in range(len(STATIC_CALLS)))],
)
def test_a_fault_at_any_init_step_gives_a_result_with_the_servers_true_state(
    tmp_path, seal_type, step, kind, after
):
    """A signal, a lost connection or a bug hits each call with which `restore --init` sets up the nodes.

    A signal also aborts the call in progress, so that call raises too.
    """
    run = InitRun(tmp_path, seal_type)

    def fault(lost):
        if kind == "signal":
            run.stop.cancel("ended by SIGTERM")
        raise RuntimeError(SECRET) if kind == "defect" else lost("call", "connection reset")

    run.servers.fault, run.servers.fault_at, run.servers.fault_after = fault, step, after
    result = run.end()
    assert len(run.servers.calls) > step
    assert_tells_the_truth(result, run)
    assert run.servers.calls.count("initialize") == 1
    if kind == "signal":
        assert result.exit_code in (7, 9)


def fail_second_reading(run, fault):
    """Inject `fault` into the store's reads once the proposal has been shown."""
    run.store = FaultyStore(run.site.store)
    faulty = FaultyStore(run.site.store, [fault])
    run.on_proposal = lambda: setattr(run.store, "get", faulty.get)


def test_init_retries_a_transient_store_error_while_loading_the_snapshot(run):
    """The retry is safe, since the server has applied nothing yet."""
    fault = Fault("get", StorageUnavailableError("read", "reset"), key=EARLIER, after=700)
    fail_second_reading(run, fault)
    assert (run.end().exit_code, run.first.loads) == (0, 2)


def test_a_store_denial_while_init_loads_the_backup_exits_5_and_reports_the_empty_server(run):
    fault = Fault("get", StorageDeniedError("read", "403"), key=EARLIER, after=700)
    fail_second_reading(run, fault)
    result = run.end()
    assert (result.exit_code, run.first.data) == (5, "empty")
    assert_tells_the_truth(result, run)


def come_alive(node):
    """Turn the node into a standby of a running cluster."""
    node.data, node.state = "backup", NodeState.STANDBY


def refuse_keys(_backup):
    """Raise KeysRefusedError, as the key check does for wrong unseal keys."""
    raise KeysRefusedError("open the backup", "these keys do not open its root key")


@pytest.mark.parametrize(
    ("prepare", "reason"),
    [
        (lambda run: come_alive(run.servers.nodes[2]), "AlreadyInitialized"),
        (lambda run: come_alive(run.former.nodes[0]), "AlreadyInitialized"),
        (
            lambda run: setattr(run, "on_proposal", lambda: come_alive(run.former.nodes[0])),
            "AlreadyInitialized",
        ),
        (lambda run: setattr(run, "on_proposal", lambda: run.stop.cancel("ended by SIGINT")), "Interrupted"),
        (lambda run: setattr(run, "check_keys", refuse_keys), "KeysRefused"),
        (lambda run: setattr(run.servers, "seal_type", "awskms"), "OtherSeal"),
        (lambda run: setattr(run.servers, "version", "2.3.0"), "SnapshotNewer"),
        (lambda run: setattr(run.servers, "storage_type", "consul"), "StorageNotRaft"),
        (
            lambda run: [setattr(node, "state", NodeState.UNREACHABLE) for node in run.servers.nodes],
            "NoLeader",
        ),
    ],
)
def test_a_failed_precondition_or_early_signal_stops_init_before_any_server_changes(run, prepare, reason):
    """The signal arrives at the confirmation prompt.

    The run also stops if a server of the former cluster comes back during that prompt.
    """
    prepare(run)
    result = run.end(former_addresses=("https://old:8200",))
    assert (result.reason, result.tries, run.servers.calls, run.former.calls) == (reason, 0, [], [])
    assert_tells_the_truth(result, run)


def test_init_refuses_unseal_keys_for_an_automatic_seal(tmp_path):
    """The given keys would be recovery keys, which must not be sent anywhere."""
    run = InitRun(tmp_path, "static")
    run.check_keys = lambda _backup: CheckedKeys(OLD_KEYS)
    assert (run.end().exit_code, run.servers.calls) == (1, [])


def test_init_is_incomplete_if_the_server_seals_itself_without_the_backup(run):
    """`restore --init` has no unseal keys for the backup, and the server never applies the snapshot.

    Without those keys, only the throwaway keys can reveal whether the snapshot was applied.
    """
    run.check_keys, run.first.applies = None, False
    result = run.end()
    assert result.reason == "InitIncomplete"
    assert_tells_the_truth(result, run)


def test_a_long_wait_for_the_snapshot_points_to_the_servers_log_once(tmp_path):
    """`restore --init` prints the hint during the wait, while the user can still remove the cause."""
    run = InitRun(tmp_path, "static")
    run.first.applies = False
    assert not run.end().succeeded
    (hint,) = (line for line in run.site.reporter.words if line.startswith("still waiting"))
    assert "its log says why" in hint


def test_init_through_a_load_balancer_fails_and_sends_no_unseal_key(run):
    """A load balancer can be detected only after one of its nodes has been initialised."""
    run.servers.balanced = True
    result = run.end()
    assert (result.reason, run.first.received_keys) == ("InitIncomplete", [])
    assert "give each node's own address" in result.message


def test_a_node_that_cannot_join_fails_the_run_and_gets_no_key(run):
    """`restore --init` still joins and unseals the other node."""
    _, stuck, other = run.servers.nodes
    stuck.joins = False
    result = run.end()
    assert (result.reason, stuck.received_keys, other.state) == ("NodesNotJoined", [], NodeState.STANDBY)
    assert "failed to get raft challenge" in result.message
    assert "only if one had the node_id of https://node0:8200: correct it, stop all" in result.message
    assert_tells_the_truth(result, run)


@pytest.mark.parametrize(("failing", "reason"), [(True, "RestoreSucceeded"), (False, "NodesNotJoined")])
def test_a_joining_node_that_reports_errors_counts_as_joined_only_if_they_are_its_own(
    tmp_path, failing, reason
):
    """In `restore --init` with an automatic seal, a node's own internal error does not fail the run.

    Such a node only needs a restart, since it unsealed itself just before the restore. Any other error, such
    as a proxy's, fails the run, since it does not show that the node has joined.
    """
    run = InitRun(tmp_path, "static")
    node = run.servers.nodes[1]
    status = node.status
    node.status = lambda: replace(status(), state=NodeState.OTHER, failing=failing) if node.data else status()
    assert run.end().reason == reason


def test_init_waits_past_the_automatic_seal_timeout_for_a_node_that_has_not_joined():
    """That short timeout is meant for joined nodes. Here it is zero, and the node is unreachable at first.

    The node is still polled until it reports that it is sealed.
    """
    states = iter([NodeState.UNREACHABLE, NodeState.OTHER, NodeState.SEALED])
    servers = MemoryServers(1, "static")
    clock = SystemClock()
    context = RunContext(clock, Cancellation(clock), RestoreSite().reporter)
    retry = RestoreRetryPolicy(pause=0.001, automatic_join_wait=0)
    others = OtherNodes(servers, servers.fetch_statuses(), (), context, retry)
    others.find_addresses(NodeStatus(address="https://first:8200", state=NodeState.ACTIVE), "")
    (node,) = servers.nodes
    node.status = lambda: NodeStatus(address=node.address, state=next(states))
    (status,) = others.join(state_size=0)
    assert status.state is NodeState.SEALED


def test_init_skips_an_unreachable_address_with_a_warning(run):
    """The first node that responds gets the backup."""
    run.first.state = run.former.nodes[0].state = NodeState.UNREACHABLE
    run.former.nodes[0].address = "https://old:8200"
    result = run.end(former_addresses=("https://old:8200",))
    assert (result.exit_code, result.restored_node.address) == (0, "https://node1:8200")
    for address in ("https://node0:8200", "https://old:8200"):
        assert any(warning.startswith(f"no server responds at {address}") for warning in result.warnings)
    assert "let https://node0:8200 join" in result.next_step
    assert "old:8200" not in result.next_step


@pytest.mark.parametrize("document", ["", "restore-1"], ids=["command", "Job"])
def test_init_without_unseal_keys_exits_0_and_gives_the_unseal_command(run, document):
    """The command includes the run's TLS settings, except in a Job, where they are paths inside the pod."""
    run.check_keys = None
    access = run.site.settings().bao
    connection = replace(access.connection, ca_file="/etc/ssl/bao ca.crt", server_name="bao")
    result = run.end(restore=document, bao=replace(access, connection=connection))
    assert (result.exit_code, result.reason, result.awaiting_keys) == (0, "RestoreAwaitingKeys", True)
    trust = "" if document else " '-ca-cert=/etc/ssl/bao ca.crt' -tls-server-name=bao"
    assert f"`bao operator unseal -address=https://node0:8200{trust} -namespace=/`" in result.next_step
    assert ("operator unseal" in result.message) == (not document)
    body = encode_result(result)
    assert len(body) <= MAX_RESULT_BYTES
    assert decode_result(body).restored_node == result.restored_node


def test_the_ipv4_and_ipv6_addresses_of_a_host_count_as_one_node():
    """For `restore --init`, a host is not missing a node just because one address family does not respond.

    A second IPv4 address that does not respond does count as a missing node.
    """
    new, gone = NodeState.NOT_INITIALISED, NodeState.UNREACHABLE
    answers = [
        NodeStatus(address=address, ip=ip, state=state)
        for address, ip, state in [
            ("https://a", "10.0.0.1", new),
            ("https://a", "10.0.0.2", gone),
            ("https://a", "fd00::1", new),
            ("https://b", "127.0.0.1", gone),
            ("https://b", "::1", new),
        ]
    ]
    assert split_new_and_absent(answers) == ((answers[0], answers[4]), (answers[1],))


@pytest.mark.parametrize(
    ("first", "second", "count"),
    [
        ("https://127.0.0.1:8200", "https://127.0.0.1:8200/", 1),
        ("https://127.0.0.1:8200", "https://localhost:8200", 1),
        ("https://bao.example", "https://BAO.example:443", 1),
        ("https://127.0.0.1:8200", "https://localhost:8202", 2),
        ("https://a.example", "https://b.example", 2),
        ("https://127.0.0.1", "https://b.example", 2),
        ("https://bao.example/a", "https://bao.example/b", 2),
    ],
)
def test_equivalent_spellings_of_an_address_count_as_one_node(first, second, count):
    """`restore --init` counts other hosts, ports or paths separately, as a proxy may serve several nodes."""
    answers = tuple(
        NodeStatus(address=address, ip="127.0.0.1", state=NodeState.NOT_INITIALISED)
        for address in (first, second)
    )
    assert split_new_and_absent(answers) == (answers[:count], ())


def test_an_alias_of_the_first_node_warns_and_is_left_out_of_the_join_steps(run):
    """The alias is a second address, which `restore --init` can detect only once that node is the leader."""
    run.check_keys = None
    _, alias, other = run.servers.nodes
    alias.status = lambda: replace(run.first.status(), address=alias.address)
    result = run.end()
    assert result.exit_code == 0
    assert (alias.address in result.next_step, other.address in result.next_step) == (False, True)
    assert any(warning.startswith(f"{alias.address} reaches the same server") for warning in result.warnings)
