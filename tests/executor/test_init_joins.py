"""Wherever the first server's addresses lead the others, `restore --init` joins none to production."""

import re
from itertools import cycle, product

import pytest
from msgspec.structs import replace
from tests.executor.test_initialize import InitRun

from bao_backup.core.server.nodes import NodeState

PLACES = ("first", "nothing", "production", "balancer")


class Rehearsal(InitRun):
    """A restore beside production. Each address leads the other nodes to one of `PLACES`."""

    def __init__(self, folder, given, advertised, seal_type="shamir"):
        super().__init__(folder, seal_type)
        (self.production,) = self.former.nodes
        self.production.data, self.production.state = "backup", NodeState.ACTIVE
        self.others = self.servers.nodes[1:]
        self.places = {
            "first": [self.first],
            "nothing": [None],
            "production": [self.production],
            "balancer": [self.first, self.production],
        }
        for node in self.others:
            node.routes[self.first.address] = cycle(self.places[given])
            node.routes[self.servers.advertised] = cycle(self.places[advertised])
        # Only a run that cannot succeed may reach its timeout.
        self.retry = replace(self.retry, join_wait=60 if "first" in (given, advertised) else 0.02)

    def assert_safe(self, result):
        """A node with production's challenge has got no key, and its restart is the first step."""
        for node in self.others:
            if node.challenger is self.production:
                assert (result.succeeded, node.received_keys) == (False, [])
                restart = re.search(r"restart (.*?) before anybody", result.message)
                assert node.address in restart[1]
                assert not re.search("`|do not restore|unseal it", result.message[: restart.start()])


def printed_join_addresses(result):
    """The last words of the printed joins."""
    return set(re.findall(r"raft join [^`]* (\S+)`", result.message))


@pytest.mark.parametrize(("given", "advertised"), list(product(PLACES, PLACES)))
def test_nodes_join_if_one_address_leads_only_to_the_first(tmp_path, given, advertised):
    """Otherwise the first node is unsealed all the same. Production's address is never used again."""
    run = Rehearsal(tmp_path, given, advertised)
    result = run.end()
    run.assert_safe(result)
    assert run.first.is_active
    assert result.reason == ("RestoreSucceeded" if "first" in (given, advertised) else "NodesNotJoined")
    for address, place in ((run.first.address, given), (run.servers.advertised, advertised)):
        if place in ("production", "balancer"):
            assert address not in run.others[1].leaders_tried | printed_join_addresses(result)
            assert any(address in warning for warning in result.warnings)


@pytest.mark.parametrize("after", [False, True], ids=["before", "after"])
@pytest.mark.parametrize("kind", ["signal", "deadline", "lost", "defect"])
@pytest.mark.parametrize("advertised", ["first", "production"])
def test_every_exit_and_a_rerun_begin_with_the_restart(tmp_path, advertised, kind, after):
    """A fault at each call from the first probe on."""
    clean = Rehearsal(tmp_path, "production", advertised)
    clean.end()
    for step in range(clean.servers.calls.index("join"), len(clean.servers.calls)):
        run = Rehearsal(tmp_path, "production", advertised)

        def fault(lost, run=run):
            if kind == "signal":
                run.stop.cancel("ended by SIGINT")
            if kind == "deadline":
                run.stop.set_timeout(0)
            raise RuntimeError if kind == "defect" else lost("call", "connection reset")

        run.servers.fault, run.servers.fault_at, run.servers.fault_after = fault, step, after
        run.assert_safe(run.end())
        rerun = InitRun(tmp_path)
        rerun.servers = run.servers
        run.assert_safe(rerun.end())


def test_a_keyboard_interrupt_in_a_program_names_the_restart(tmp_path):
    """The Python API lets it through."""
    run = Rehearsal(tmp_path, "production", "first")

    def interrupted(_address):
        raise KeyboardInterrupt

    run.others[0].join = interrupted
    with pytest.raises(KeyboardInterrupt) as raised:
        run.end()
    assert raised.value.__notes__[0].startswith(f"restart {run.others[0].address} ")


def test_each_node_probes_for_itself(tmp_path):
    """One machine lacks the line in its hosts file."""
    run = Rehearsal(tmp_path, "first", "first")
    run.others[1].routes[run.first.address] = cycle([run.production])
    assert run.end().succeeded
    assert [node.challenger for node in run.others] == [run.first, run.first]


def test_a_challenged_node_gets_no_key_under_its_other_name(tmp_path):
    """There it looks like a node with `retry_join`."""
    run = Rehearsal(tmp_path, "production", "production")
    node, alias = run.others
    alias.status = lambda: replace(node.status(), address=alias.address)
    assert (run.end().reason, alias.received_keys) == ("NodesNotJoined", [])


def test_a_node_that_an_unsealer_has_joined_to_production_is_no_success(tmp_path):
    """It is a standby with the backup's cluster id, like one that has joined the first node."""
    run = Rehearsal(tmp_path, "production", "first")
    node, status = run.others[0], run.others[0].status
    node.status = lambda: replace(status(), state=NodeState.STANDBY) if node.challenger else status()
    run.retry = replace(run.retry, join_wait=0.02)
    result = run.end()
    assert result.reason == "NodesNotJoined"
    run.assert_safe(result)


def test_nodes_with_retry_join_need_no_address(tmp_path):
    """A probe would only replace their challenge."""
    run = Rehearsal(tmp_path, "production", "production")
    run.retry = replace(run.retry, retry_join_wait=60, join_wait=60)
    for node in run.others:
        polls = iter(range(4))

        def status(node=node, polls=polls, plain=node.status):
            if run.first.is_active and next(polls, None) == 3:
                node.data, node.state = "challenge", NodeState.SEALED
            return plain()

        node.status = status
    assert run.end().succeeded
    assert "join" not in run.servers.calls


def test_an_address_that_times_out_is_tried_once(tmp_path):
    """A firewall that drops packets would cost half a minute for each probe."""
    run = Rehearsal(tmp_path, "nothing", "nothing")
    run.retry = replace(run.retry, probe_timeout=0)
    assert (run.end().reason, run.servers.calls.count("join")) == ("NodesNotJoined", 2)


def test_without_keys_nothing_is_probed(tmp_path):
    """The key holders would answer whatever challenge a probe had left."""
    run = Rehearsal(tmp_path, "production", "production")
    run.check_keys = None
    assert (run.end().reason, "join" in run.servers.calls) == ("RestoreAwaitingKeys", False)


@pytest.mark.parametrize(
    ("seal_type", "seen", "is_tried", "is_printed"),
    [
        ("shamir", "first", True, False),
        ("shamir", "nothing", True, False),
        ("shamir", "production", False, False),
        ("static", "first", True, True),
        ("static", "nothing", False, True),
        ("static", "production", False, False),
    ],
)
def test_what_the_users_machine_sees_at_the_api_addr(tmp_path, seal_type, seen, is_tried, is_printed):
    """With an automatic seal, asking is joining."""
    run = Rehearsal(tmp_path, "nothing", "nothing", seal_type)
    advertised = run.servers.advertised
    (run.servers.routes[advertised],) = run.places[seen]
    run.retry = replace(run.retry, join_wait=60)
    run.servers.fault, run.servers.fault_at = lambda _lost: run.stop.cancel("ended by SIGINT"), 20
    result = run.end()
    assert (advertised in run.others[0].leaders_tried) == is_tried
    assert printed_join_addresses(result) == {advertised if is_printed else run.first.address}
    assert result.message.index("check on its machine") < result.message.index("raft join")
