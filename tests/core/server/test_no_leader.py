"""Which hint is given when a cluster has no leader."""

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
def test_without_a_leader_the_hint_is_lost_quorum_if_no_majority_responds_unsealed(named, queried, hint):
    """If a majority responds, the hint says that the cause is unknown. If no node responds, there is none.

    `named` has the leader that each unsealed node reported, and `queried` counts the queried nodes.
    """
    assert no_leader_hint(named, queried) == hint


@pytest.mark.parametrize(("named", "queried"), [([DEAD], 3), (["", DEAD], 5)])
def test_if_a_minority_names_a_leader_the_hint_names_it_before_the_lost_quorum(named, queried):
    """The hint gives the named address first, then the advice for a lost quorum.

    Both are needed, since the leader may be dead, but the silent nodes may also have been replaced.
    """
    hint = no_leader_hint(named, queried)
    assert DEAD in hint.removesuffix(LOST_QUORUM_HINT)
    assert hint.endswith(LOST_QUORUM_HINT)


def test_if_a_majority_names_an_unreachable_leader_the_hint_has_its_address():
    """That node may really be the leader, and only be unreachable from here."""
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
def test_an_unknown_cause_of_a_missing_leader_is_decided_by_whether_the_raft_log_grows(
    hint, first, now, decided
):
    """A growing log means that a leader cannot start, and an unchanged log that the quorum is lost.

    The hint stays as it is if it already names a cause, or if the first index is unknown. The indexes were
    recorded from real servers: one set without its audit folder, and one without a quorum.
    """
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
def test_without_a_leader_the_node_states_select_the_unseal_or_initialize_hint_or_none(states, action):
    """An unsealed majority gets no hint, since it may still elect a leader.

    Nor does a standby whose peers are all unreachable.
    """
    assert user_action_hint([NodeState[name] for name in states.split()]) == action
