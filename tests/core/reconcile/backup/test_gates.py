"""The request of a gate starts a run only while the gate waits."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.world import World, at

from bao_backup.core.documents.status import OperationLock
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import ClearTrigger, Gate
from bao_backup.core.run.request import GATE_SUFFIX, is_gate_request

REQUEST = f"pre-upgrade-1{GATE_SUFFIX}"


def after_the_upgrade(**seen):
    """The decision about a request that an upgrade has blocked."""
    world = World()
    world.until(at("00:10"))
    world.lock, world.trigger = OperationLock(operation="Upgrade", holder="somebody"), REQUEST
    world.settle()
    assert world.status.condition("BackupReady").reason == "OperationLocked"
    return decide(replace(world._observe(), lock=None, **seen), world.now), world.now


def test_a_gate_that_waits_gets_its_run():
    """With its class in the key."""
    decision, _ = after_the_upgrade(gate=Gate.WAITS)
    assert "/pre-upgrade-" in decision.status.attempt.key


def test_a_silent_gate_is_looked_at_again():
    """Nothing starts, and nothing is cleared yet."""
    decision, now = after_the_upgrade(gate=Gate.SILENT)
    assert (decision.status.attempt, decision.actions) == (None, ())
    assert 0 < (decision.requeue_at - now).total_seconds() <= 5


@pytest.mark.parametrize("seen", [{"gate": Gate.ENDED}, {"trigger": ""}], ids=["killed", "withdrawn"])
def test_an_ended_request_leaves_nothing(seen):
    """No run, and no word of waiting in the status."""
    decision, _ = after_the_upgrade(**seen)
    assert (decision.status.attempt, decision.status.waiting) == (None, None)
    assert decision.status.condition("BackupReady").status == "Unknown"
    assert (ClearTrigger(value=REQUEST) in decision.actions) == ("gate" in seen)
    assert decision.actions[-1].reason == "BackupRequestEnded"


def test_a_request_by_hand_has_no_gate():
    """People may choose any value that begins with the class."""
    assert [is_gate_request(each) for each in (REQUEST, "pre-upgrade-gate-1", GATE_SUFFIX)] == [
        True,
        False,
        False,
    ]
