"""`restore --init` never joins a new node to production, wherever the first node's addresses lead."""

import re
from itertools import cycle, product

import pytest
from msgspec.structs import replace
from tests.executor.test_initialize import InitRun

from bao_backup.core.server.nodes import NodeState

PLACES = ("first", "nothing", "production", "balancer")


class Rehearsal(InitRun):
    """A restore into new servers while production is still running.

    `given` and `advertised` are each one of `PLACES`. They say where the first node's given address and its
    `api_addr` lead the other nodes.
    """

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
        # Use a short timeout only if the run cannot succeed, so that no other run reaches it.
        self.retry = replace(self.retry, join_wait=60 if "first" in (given, advertised) else 0.02)

    def assert_safe(self, result):
        """Assert that a node with production's challenge got no key, and that restarting it is step one."""
        for node in self.others:
            if node.challenger is self.production:
                assert (result.succeeded, node.received_keys) == (False, [])
                restart = re.search(r"restart (.*?) before anybody", result.message)
                assert node.address in restart[1]
                assert not re.search("`|do not restore|unseal it", result.message[: restart.start()])


def printed_join_addresses(result):
    """Return the leader addresses of the `raft join` commands in the result's message."""
    return set(re.findall(r"raft join [^`]* (\S+)`", result.message))


@pytest.mark.parametrize(("given", "advertised"), list(product(PLACES, PLACES)))
def test_nodes_join_if_one_address_leads_only_to_the_first_node(tmp_path, given, advertised):
    """In `restore --init`, the other nodes can try the first node's given address and its `api_addr`.

    If neither leads only to it, the run fails as NodesNotJoined, but still unseals the first node. Once a
    node finds that an address leads to the running production cluster, a warning names that address. The next
    node does not try it, and no printed join command uses it.
    """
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
def test_a_node_with_productions_challenge_gets_no_key_after_a_fault_or_rerun(
    tmp_path, advertised, kind, after
):
    """In `restore --init`, a trial join reaches the production cluster and fetches its Raft challenge.

    A fault is injected at each call from the first trial join on, and the restore is then run again. If a
    node still holds that challenge, the result must name its restart as the first step.
    """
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


def test_keyboard_interrupt_during_a_probe_gets_a_note_to_restart_the_node(tmp_path):
    """In `restore --init`, the probe is a trial join, which may have reached the production cluster.

    The Python API lets KeyboardInterrupt propagate, so there is no result to carry that step.
    """
    run = Rehearsal(tmp_path, "production", "first")

    def interrupted(_address):
        raise KeyboardInterrupt

    run.others[0].join = interrupted
    with pytest.raises(KeyboardInterrupt) as raised:
        run.end()
    assert raised.value.__notes__[0].startswith(f"restart {run.others[0].address} ")


def test_all_nodes_join_the_first_even_if_one_resolves_its_address_to_production(tmp_path):
    """In `restore --init` each node probes the addresses itself, since hosts files may differ."""
    run = Rehearsal(tmp_path, "first", "first")
    run.others[1].routes[run.first.address] = cycle([run.production])
    assert run.end().succeeded
    assert [node.challenger for node in run.others] == [run.first, run.first]


def test_a_node_with_productions_challenge_gets_no_key_under_a_second_address(tmp_path):
    """In `restore --init`, a trial join leaves the production cluster's Raft challenge on a node.

    Under its second address the node looks like one that has joined through `retry_join`, but it must not get
    an unseal key.
    """
    run = Rehearsal(tmp_path, "production", "production")
    node, alias = run.others
    alias.status = lambda: replace(node.status(), address=alias.address)
    assert (run.end().reason, alias.received_keys) == ("NodesNotJoined", [])


def test_the_restore_fails_if_an_external_unsealer_joins_a_node_to_production(tmp_path):
    """In `restore --init`, something else unseals a node whose trial join reached the production cluster.

    That node is a standby with the backup's cluster id, just like one that has joined the first node.
    """
    run = Rehearsal(tmp_path, "production", "first")
    node, status = run.others[0], run.others[0].status
    node.status = lambda: replace(status(), state=NodeState.STANDBY) if node.challenger else status()
    run.retry = replace(run.retry, join_wait=0.02)
    result = run.end()
    assert result.reason == "NodesNotJoined"
    run.assert_safe(result)


def test_nodes_with_retry_join_are_unsealed_without_a_join_request(tmp_path):
    """A trial join by `restore --init` would only replace the Raft challenge that they already hold."""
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


def test_a_join_address_that_times_out_is_probed_only_once(tmp_path):
    """Two nodes and two addresses cost `restore --init` only two trial joins in total.

    Behind a firewall that drops packets, each one would take half a minute.
    """
    run = Rehearsal(tmp_path, "nothing", "nothing")
    run.retry = replace(run.retry, probe_timeout=0)
    assert (run.end().reason, run.servers.calls.count("join")) == ("NodesNotJoined", 2)


def test_a_restore_without_unseal_keys_sends_no_join_probe_and_awaits_the_keys(tmp_path):
    """A probe is a trial join by `restore --init`, which leaves a Raft challenge on the node.

    Key holders who unseal the node later would answer that challenge, whichever cluster it came from.
    """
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
def test_an_api_addr_at_which_the_user_reaches_production_is_not_used_for_joins(
    tmp_path, seal_type, seen, is_tried, is_printed
):
    """`restore --init` checks from the user's machine where the first node's `api_addr` leads.

    With an automatic seal a trial join would be a real one, so the address is tried only if it leads to the
    first node. With a Shamir seal it is also tried if nothing responds. Printed join commands use it only
    with an automatic seal.
    """
    run = Rehearsal(tmp_path, "nothing", "nothing", seal_type)
    advertised = run.servers.advertised
    (run.servers.routes[advertised],) = run.places[seen]
    run.retry = replace(run.retry, join_wait=60)
    run.servers.fault, run.servers.fault_at = lambda _lost: run.stop.cancel("ended by SIGINT"), 20
    result = run.end()
    assert (advertised in run.others[0].leaders_tried) == is_tried
    assert printed_join_addresses(result) == {advertised if is_printed else run.first.address}
    assert result.message.index("check on its machine") < result.message.index("raft join")
