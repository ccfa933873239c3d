"""A slot is never missed because of an outdated health probe."""

import pytest
from tests.core.reconcile.backup.world import READY, SECOND, World, at

from bao_backup.core.reconcile.backup.observed import Health

SEALED = Health(ready=False, reason="NoLeader", message="it is sealed")


def waiting():
    """Return a world whose 01:00 slot is blocked by a sealed server, and expires at 01:01:30."""
    world = World(startingDeadlineSeconds=90)
    world.health = SEALED
    world.until(at("01:01:10"))
    return world


def test_a_slot_starts_if_the_server_is_unsealed_after_the_last_regular_probe():
    """Only the manager's own wake-up can notice the change."""
    world = waiting()
    world.health, world.now = READY, world.wake
    world.until(at("01:01:31"))
    assert ([run.slot for run in world.started], world.status.consecutive_failures) == ([at("01:00")], 0)


@pytest.mark.parametrize(
    ("health", "reason", "words"),
    [
        (READY, "SlotMissed", "the server is ready now"),
        (SEALED, "NoLeader", "it is sealed"),
        (Health(ready=False, reason="ServerUntrusted", message="a new CA"), "ServerUntrusted", "a new CA"),
    ],
)
def test_a_manager_waking_after_the_deadline_probes_again_for_the_failure_reason(health, reason, words):
    """A sealed server has blocked a slot. The missed slot's reason comes from a new health probe."""
    world = waiting()
    world.health, world.now = health, world.now + 60 * SECOND
    world.settle()
    assert (world.status.last_failure_reason, words in world.status.last_failure_message) == (reason, True)
