"""A gate's backup request starts a run only while the gate is still waiting.

A gate is the command that requests a backup before an upgrade, and waits for it.
"""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.world import World, at

from bao_backup.core.documents.status import OperationLock
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import ClearTrigger, Gate
from bao_backup.core.run.request import GATE_SUFFIX, is_gate_request

REQUEST = f"pre-upgrade-1{GATE_SUFFIX}"


def after_the_upgrade(**seen):
    """Return the decision on a gate's request once an upgrade has released the lock, and the time."""
    world = World()
    world.until(at("00:10"))
    world.lock, world.trigger = OperationLock(operation="Upgrade", holder="somebody"), REQUEST
    world.settle()
    assert world.status.condition("BackupReady").reason == "OperationLocked"
    return decide(replace(world._observe(), lock=None, **seen), world.now), world.now


def test_a_waiting_gates_request_starts_a_pre_upgrade_backup():
    """A gate is the command that requests a backup before an upgrade, and waits for it.

    Here the request was blocked by the operation lock, which is now free.
    """
    decision, _ = after_the_upgrade(gate=Gate.WAITS)
    assert "/pre-upgrade-" in decision.status.attempt.key


def test_a_silent_gates_request_is_left_pending_and_rechecked_within_5_seconds():
    """A gate is the command that waits for a pre-upgrade backup. A silent one has sent no new heartbeat."""
    decision, now = after_the_upgrade(gate=Gate.SILENT)
    assert (decision.status.attempt, decision.actions) == (None, ())
    assert 0 < (decision.requeue_at - now).total_seconds() <= 5


@pytest.mark.parametrize("seen", [{"gate": Gate.ENDED}, {"trigger": ""}], ids=["killed", "withdrawn"])
def test_a_killed_gate_or_a_withdrawn_request_starts_no_run_and_clears_status_waiting(seen):
    """A gate is the command that requests a backup before an upgrade, and waits for it."""
    decision, _ = after_the_upgrade(**seen)
    assert (decision.status.attempt, decision.status.waiting) == (None, None)
    assert decision.status.condition("BackupReady").status == "Unknown"
    assert (ClearTrigger(value=REQUEST) in decision.actions) == ("gate" in seen)
    assert decision.actions[-1].reason == "BackupRequestEnded"


def test_a_gate_request_needs_both_the_pre_upgrade_prefix_and_the_gate_suffix():
    """A gate is the command that requests a backup before an upgrade, and waits for it.

    A user may trigger a backup with any value that starts with `pre-upgrade`, and no gate waits for that one.
    """
    assert [is_gate_request(each) for each in (REQUEST, "pre-upgrade-gate-1", GATE_SUFFIX)] == [
        True,
        False,
        False,
    ]
