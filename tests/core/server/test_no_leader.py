"""What unsealed nodes without a leader suggest."""

import pytest

from bao_backup.core.server.nodes import (
    CANNOT_START,
    INITIALIZE,
    LOST_QUORUM,
    UNDECIDED,
    UNSEAL,
    UNSEAL_NODES,
    NodeState,
    decide_cause,
    required_action,
    suggest_cause,
)

DEAD = "https://a:8200"


@pytest.mark.parametrize(
    ("named", "asked", "hint"),
    [
        ([], 3, None),
        ([DEAD], 3, LOST_QUORUM),
        ([""], 2, LOST_QUORUM),
        ([DEAD, DEAD], 5, LOST_QUORUM),
        ([""], 1, UNDECIDED),
        (["", DEAD], 3, UNDECIDED),
        ([DEAD] * 3, 3, UNDECIDED),
    ],
)
def test_one_round_of_answers(named, asked, hint):
    """A survivor still names its dead leader, so only the count shows a lost quorum."""
    assert suggest_cause(named, asked) == hint


def test_a_majority_that_names_a_silent_leader_points_at_it():
    """It may lead, out of our reach."""
    assert DEAD in suggest_cause([DEAD, DEAD], 3)


@pytest.mark.parametrize(
    ("hint", "first", "now", "decided"),
    [
        (UNDECIDED, 52, 76, CANNOT_START),
        (UNDECIDED, 47, 47, LOST_QUORUM),
        (UNDECIDED, 0, 47, UNDECIDED),
        (LOST_QUORUM, 52, 76, LOST_QUORUM),
    ],
)
def test_the_raft_log_decides(hint, first, now, decided):
    """The indexes are those of real servers: without their audit folder, and without a quorum."""
    assert decide_cause(hint, first, now) == decided


@pytest.mark.parametrize(
    ("states", "action"),
    [
        ("SEALED", UNSEAL),
        ("SEALED SEALED STANDBY", UNSEAL_NODES),
        ("SEALED UNREACHABLE STANDBY", UNSEAL_NODES),
        ("SEALED STANDBY STANDBY", None),
        ("NOT_INITIALISED UNREACHABLE", INITIALIZE),
        ("STANDBY UNREACHABLE UNREACHABLE", None),
    ],
)
def test_what_only_a_person_can_do(states, action):
    """An unsealed majority may still elect a leader."""
    assert required_action([NodeState[name] for name in states.split()]) == action
