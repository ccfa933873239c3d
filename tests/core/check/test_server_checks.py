"""How `check` evaluates the token's capabilities, the seal and the nodes of a cluster."""

import pytest
from msgspec.structs import replace

from bao_backup.core.check.report import LineState
from bao_backup.core.check.server_checks import (
    MAX_RAFT_LAG,
    evaluate_capabilities,
    evaluate_nodes,
    evaluate_seal,
)
from bao_backup.core.restore.preconditions import SNAPSHOT_PATH, Capabilities
from bao_backup.core.server.freshness import LeaderCheck
from bao_backup.core.server.nodes import Leader, Node, NodeState
from bao_backup.core.server.routes import Balancing, Route
from bao_backup.core.snapshot.contents import Seal

LEADER = Leader(address="https://bao-0:8200")
ACTIVE = Node(address=LEADER.address, state=NodeState.ACTIVE, leader=LEADER, applied_index=5000)
STANDBY = Node(address="https://bao-1:8200", state=NodeState.STANDBY, applied_index=4990)
SHAMIR = Seal(type="shamir", shares=3, threshold=2)
STATIC = Seal(type="static", shares=3, threshold=2)


@pytest.mark.parametrize(
    ("found", "more"),
    [
        (None, ""),
        ({SNAPSHOT_PATH: frozenset({"read"})}, ""),
        ({SNAPSHOT_PATH: frozenset({"root"})}, "more permissions than a backup needs: root"),
        ({SNAPSHOT_PATH: frozenset({"read", "update"})}, "more permissions than a backup needs: update"),
    ],
)
def test_the_capabilities_line_passes_with_a_remedy_for_excess_permissions(
    found: Capabilities, more: str
) -> None:
    """This line of `check` also has a remedy if the leader's Raft index could not be read.

    The permissions are known to suffice, since a snapshot has already started by then.
    """
    line = evaluate_capabilities(found, LeaderCheck(index=1))
    assert line.state is LineState.PASSED
    assert more in line.words
    assert bool(line.remedy) == bool(more)
    assert (
        "could not read the leader's Raft index (it is hidden)"
        in evaluate_capabilities(found, LeaderCheck(problem="it is hidden")).remedy
    )


@pytest.mark.parametrize(
    ("seal", "keys", "whole", "words", "remedy"),
    [
        (SHAMIR, (), False, "shamir, 2 of 3 shares will open", ""),
        (STATIC, ("staticA",), True, "static, key staticA will open", ""),
        (STATIC, ("staticA",), False, "static, key staticA will open", "first backup"),
        (replace(STATIC, type="transit"), ("v3",), True, "transit, key version v3 will open", ""),
    ],
)
def test_the_seal_line_names_the_shares_or_the_key_that_will_open_the_backup(
    seal: Seal, keys: tuple[str, ...], whole: bool, words: str, remedy: str
) -> None:
    """For an automatic seal, `check` names the key, since recovery shares cannot open a backup."""
    line = evaluate_seal(seal, keys, is_complete=whole)
    assert (line.state, words in line.words) == (LineState.PASSED, True)
    assert (remedy in line.remedy) if remedy else not line.remedy


@pytest.mark.parametrize(
    ("other", "remedy"),
    [
        (STANDBY, ""),
        (replace(STANDBY, applied_index=ACTIVE.applied_index - MAX_RAFT_LAG), ""),
        (replace(STANDBY, applied_index=ACTIVE.applied_index - MAX_RAFT_LAG - 1), "1001 entries behind"),
        (replace(STANDBY, applied_index=0), ""),
        (
            replace(STANDBY, state=NodeState.SEALED, applied_index=0),
            "https://bao-1:8200 is sealed: unseal it",
        ),
        (replace(STANDBY, state=NodeState.NOT_INITIALISED, applied_index=0), "has not joined"),
        (
            replace(STANDBY, state=NodeState.UNREACHABLE, description="connection refused", applied_index=0),
            "https://bao-1:8200: connection refused",
        ),
    ],
)
def test_a_lagging_sealed_unjoined_or_unreachable_standby_passes_check_with_a_remedy(
    other: Node, remedy: str
) -> None:
    """One faulty standby does not stop backups."""
    line = evaluate_nodes((ACTIVE, other), ("a", "b"), LEADER, Route())
    assert line.state is LineState.PASSED
    assert line.words == "2 nodes queried, the leader is https://bao-0:8200; that address is one node"
    assert (remedy in line.remedy) if remedy else not line.remedy


BY_IP = ("10.0.0.1:8201", "10.0.0.2:8201", "10.0.0.3:8201")
BY_NAME = ("bao-0:8201", "bao-1:8201", "bao-2:8201")
SAME, OTHER = Route(advertised=True), Route(leader_address="https://10.0.0.1:8200")
ADDRESSES = {
    "a node's name": ("https://bao-0:8200", "10.0.0.1", SAME, BY_NAME, True),
    "an alias": ("https://first:8200", "10.0.0.1", OTHER, BY_IP, True),
    "a pod": ("https://bao-0.internal.svc:8200", "10.0.0.1", OTHER, BY_NAME, True),
    "this machine": ("https://localhost:8200", "127.0.0.1", OTHER, BY_IP, True),
    "a socket": ("unix:///run/bao.sock", "", OTHER, BY_IP, True),
    "the only voter": ("https://bao-0:8200", "10.0.0.1", SAME, BY_NAME[:1], False),
    "no snapshot": ("https://bao-0:8200", "10.0.0.1", SAME, (), False),
    "a Service": ("https://bao-active.svc:8200", "10.96.0.9", OTHER, BY_NAME, False),
    "an advertised virtual IP": ("https://10.0.0.9:8200", "10.0.0.9", SAME, BY_IP, False),
    "Consul": ("https://active.vault.service.consul:8200", "10.0.0.1", OTHER, BY_IP, False),
    "a forwarder on a node": ("https://10.0.0.1:443", "10.0.0.1", OTHER, BY_IP, False),
    "nothing advertised": ("https://bao:8200", "10.0.0.9", Route(), BY_IP, False),
    "a balancer": (
        "https://bao-0:8200",
        "10.0.0.1",
        replace(SAME, balancing=Balancing.PER_CONNECTION),
        BY_IP,
        False,
    ),
}


@pytest.mark.parametrize(("address", "ip", "route", "voters", "warns"), ADDRESSES.values(), ids=ADDRESSES)
def test_a_single_address_warns_if_it_is_tied_to_one_of_several_voters(
    address, ip, route, voters, warns
) -> None:
    """`check` warns if the only address is one node's, since backups would stop at the next election.

    A Service, a virtual IP or a balancer can reach the new leader.
    """
    leader = Leader(address=address, ip=ip)
    line = evaluate_nodes((replace(ACTIVE, address=address, ip=ip),), None, leader, route, voters)
    assert (line.state is LineState.WARNING, bool(line.remedy)) == (warns, warns)


@pytest.mark.parametrize(("count", "state"), [(2, LineState.WARNING), (3, LineState.PASSED)])
def test_a_node_with_two_ip_addresses_counts_as_one_voter(count, state) -> None:
    """If the addresses reach two of three voters, `check` gets four responses, and must still warn."""
    nodes = [replace(STANDBY, ip=f"{net}{n}") for n in range(count) for net in ("10.0.0.", "fd00::")]
    assert evaluate_nodes(nodes, None, LEADER, SAME, BY_NAME).state is state


@pytest.mark.parametrize("route", [SAME, Route()])
@pytest.mark.parametrize(
    ("others", "state"),
    [
        ((NodeState.STANDBY, NodeState.UNREACHABLE), LineState.WARNING),
        ((NodeState.STANDBY, NodeState.OTHER), LineState.WARNING),
        ((NodeState.STANDBY, NodeState.SEALED), LineState.PASSED),
        ((NodeState.STANDBY, NodeState.STANDBY, NodeState.UNREACHABLE), LineState.PASSED),
    ],
)
def test_a_dead_address_does_not_count_as_a_voter_so_the_nodes_line_warns(others, state, route) -> None:
    """`check` warns if the configured addresses do not reach all of the cluster's voters.

    A dead address may belong to a replaced node. It causes no warning if the others cover all voters.
    """
    nodes = [ACTIVE, *(replace(STANDBY, state=other) for other in others)]
    assert evaluate_nodes(nodes, None, LEADER, route, BY_NAME).state is state


@pytest.mark.parametrize(
    ("follows", "state"), [(LEADER.address, LineState.PASSED), ("https://gone", LineState.WARNING)]
)
def test_a_standby_that_follows_a_former_leader_does_not_count_as_a_voter(follows, state) -> None:
    """Such a node may have been removed from the cluster while it is still running, so `check` warns."""
    nodes = [
        replace(ACTIVE, leader_address=LEADER.address),
        STANDBY,
        replace(STANDBY, leader_address=follows),
    ]
    assert evaluate_nodes(nodes, None, LEADER, SAME, BY_NAME).state is state
