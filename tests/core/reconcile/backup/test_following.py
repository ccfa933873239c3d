"""Whoever waits for a request learns how its own run ended: no other backup ever answers for it."""

from __future__ import annotations

import pytest
from tests.core.reconcile.backup.world import MINUTE, SECOND, World, at

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.request import RequestState, check_requested_class, track_request, trigger_for_class

BEFORE_UPGRADE = "pre-upgrade-1"


class Author:
    """Asks for a backup, and looks at the status now and then."""

    def __init__(self, world, request=BEFORE_UPGRADE):
        self.world, self.request, self.run = world, request, None
        world.now += SECOND
        world.trigger = request

    def look(self):
        self.world.settle()
        state, self.run = track_request(self.request, self.run, self.world.status, self.world.trigger)
        return state


def world_at(clock):
    """A world at this time. Its first slot is at 01:00."""
    world = World()
    world.until(at(clock))
    return world


def end(world, reason=""):
    """End the run that is under way."""
    world.finish(reason=reason)
    world.settle()


def test_the_request_names_the_class() -> None:
    """The key and the trigger have it, also while the schedule is suspended."""
    world = World(suspend=True)
    author = Author(world)
    assert author.look() is RequestState.OPEN
    end(world)
    assert author.look() is RequestState.SUCCEEDED
    last = world.status.last_successful_backup
    assert (last.key, last.trigger) == (author.run.key, Trigger.PRE_UPGRADE)
    assert parse_key(last.key, last.key.rpartition("/")[0]).kind == "pre-upgrade"


@pytest.mark.parametrize("earlier", ["", "by hand", "pre-upgrade-0"], ids=["slot", "manual", "same class"])
def test_a_backup_that_began_earlier_does_not_count(earlier) -> None:
    """It succeeds after the request, and the request's own run fails."""
    world = world_at("00:10" if earlier else "01:00")
    world.trigger = earlier
    world.settle()
    author = Author(world)
    assert author.look() is RequestState.OPEN
    end(world)
    assert world.status.successful_backups == 1
    assert author.look() is RequestState.OPEN
    end(world, "StorageFull")
    assert author.look() is RequestState.FAILED


def test_the_retry_of_a_slot_is_not_the_requests_run() -> None:
    """The slot's attempt is back in the status before the author has seen its own run, which failed."""
    world = world_at("01:00")
    end(world, "StorageFull")
    author = Author(world)
    world.settle()
    end(world, "StorageFull")
    world.until(world.now + 2 * MINUTE)
    end(world)
    assert world.status.last_successful_backup.trigger is Trigger.SCHEDULED
    assert author.look() is RequestState.LOST


def test_a_request_that_another_one_replaced_is_lost() -> None:
    """The annotation has room for one. Asking again too early would replace the other."""
    world = world_at("01:00")
    first, second = Author(world), Author(world, "by hand")
    assert (first.look(), second.look()) == (RequestState.OPEN, RequestState.OPEN)
    end(world)
    assert (first.look(), second.look()) == (RequestState.LOST, RequestState.OPEN)


@pytest.mark.parametrize(
    ("reason", "state"), [("", RequestState.SUCCEEDED), ("StorageFull", RequestState.FAILED)]
)
def test_the_next_run_starts_in_the_same_round(reason, state) -> None:
    """The status still says how the request's run ended, until the next one has succeeded."""
    world = world_at("00:10")
    author = Author(world)
    author.look()
    Author(world, "by hand")
    end(world, reason)
    assert author.look() is state
    end(world)
    assert author.look() is RequestState.LOST


def test_a_manager_that_knows_no_classes() -> None:
    """Its ordinary backup does not answer the request: retention would delete it like any other."""
    check_requested_class(BEFORE_UPGRADE, Trigger.PRE_UPGRADE)
    with pytest.raises(ConfigurationError, match="the manager is too old"):
        check_requested_class(BEFORE_UPGRADE, Trigger.MANUAL)


@pytest.mark.parametrize("name", ["", "pre-restore", "break-glass", "pre-upgrade-2"])
def test_other_classes_cannot_be_requested(name) -> None:
    """The error names those that can."""
    with pytest.raises(ConfigurationError, match="expected ordinary or pre-upgrade"):
        trigger_for_class(name)
