"""The meaning of rights, seals and nodes for backups: tables."""

from __future__ import annotations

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
from bao_backup.core.server.routes import Route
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
def test_rights(found: Capabilities, more: str) -> None:
    """A snapshot has begun, so the rights suffice; more rights are a warning."""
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
def test_seals(seal: Seal, keys: tuple[str, ...], whole: bool, words: str, remedy: str) -> None:
    """The key is named; recovery shares are not, since they open no backup."""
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
def test_nodes(other: Node, remedy: str) -> None:
    """A faulty node is not a failure of backups; it is reported with what to do."""
    line = evaluate_nodes((ACTIVE, other), ("a", "b"), LEADER, Route())
    assert line.state is LineState.PASSED
    assert line.words == "2 nodes queried, the leader is https://bao-0:8200; that address is one node"
    assert (remedy in line.remedy) if remedy else not line.remedy


@pytest.mark.parametrize(("members", "told"), [(None, False), (("a",), False), (("a", "b", "c"), True)])
def test_nodes_without_an_address(members: tuple[str, ...] | None, told: bool) -> None:
    """Members that no address leads to: backups stop when the leader changes."""
    line = evaluate_nodes((ACTIVE,), members, LEADER, Route())
    assert ("the cluster has 3" in line.words) == told
    assert ("list the address of every node" in line.remedy) == told
