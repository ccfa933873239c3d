"""What unsealed nodes without a leader suggest."""

import pytest

from bao_backup.core.server.nodes import (
    CANNOT_START_HINT,
    INITIALIZE_HINT,
    LOST_QUORUM_HINT,
    UNKNOWN_CAUSE_HINT,
    UNSEAL_HINT,
    UNSEAL_NODES_HINT,
    NodeState,
    no_leader_hint,
    refine_no_leader_hint,
    user_action_hint,
)

DEAD = "https://a:8200"


@pytest.mark.parametrize(
    ("named", "queried", "hint"),
    [
        ([], 3, None),
        ([""], 2, LOST_QUORUM_HINT),
        (["", ""], 5, LOST_QUORUM_HINT),
        ([""], 1, UNKNOWN_CAUSE_HINT),
        (["", DEAD], 3, UNKNOWN_CAUSE_HINT),
        ([DEAD] * 3, 3, UNKNOWN_CAUSE_HINT),
    ],
)
def test_one_round_of_answers(named, queried, hint):
    """Without a leader to name, only the count shows a lost quorum."""
    assert no_leader_hint(named, queried) == hint


@pytest.mark.parametrize(("named", "queried"), [([DEAD], 3), (["", DEAD], 5)])
def test_a_minoritys_leader_comes_before_the_lost_quorum(named, queried):
    """A survivor still names its dead leader, but the silent nodes may also have been replaced."""
    hint = no_leader_hint(named, queried)
    assert DEAD in hint.removesuffix(LOST_QUORUM_HINT)
    assert hint.endswith(LOST_QUORUM_HINT)


def test_a_majority_that_names_a_silent_leader_points_at_it():
    """It may lead, out of our reach."""
    assert DEAD in no_leader_hint([DEAD, DEAD], 3)


@pytest.mark.parametrize(
    ("hint", "first", "now", "decided"),
    [
        (UNKNOWN_CAUSE_HINT, 52, 76, CANNOT_START_HINT),
        (UNKNOWN_CAUSE_HINT, 47, 47, LOST_QUORUM_HINT),
        (UNKNOWN_CAUSE_HINT, 0, 47, UNKNOWN_CAUSE_HINT),
        (LOST_QUORUM_HINT, 52, 76, LOST_QUORUM_HINT),
    ],
)
def test_the_raft_log_decides(hint, first, now, decided):
    """The indexes are those of real servers: without their audit folder, and without a quorum."""
    assert refine_no_leader_hint(hint, first, now) == decided


@pytest.mark.parametrize(
    ("states", "action"),
    [
        ("SEALED", UNSEAL_HINT),
        ("SEALED SEALED STANDBY", UNSEAL_NODES_HINT),
        ("SEALED UNREACHABLE STANDBY", UNSEAL_NODES_HINT),
        ("SEALED STANDBY STANDBY", None),
        ("NOT_INITIALISED UNREACHABLE", INITIALIZE_HINT),
        ("STANDBY UNREACHABLE UNREACHABLE", None),
    ],
)
def test_what_only_a_person_can_do(states, action):
    """An unsealed majority may still elect a leader."""
    assert user_action_hint([NodeState[name] for name in states.split()]) == action
