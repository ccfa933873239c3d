"""A client that tracks a backup request gets the outcome of its own run, never that of another backup."""

import pytest
from tests.core.reconcile.backup.world import MINUTE, SECOND, World, at

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.request import RequestState, track_request, trigger_for_class

BEFORE_UPGRADE = "pre-upgrade-1"


class Author:
    """A client that requests a backup and polls the status for its outcome."""

    def __init__(self, world, request=BEFORE_UPGRADE):
        self.world, self.request, self.run = world, request, None
        world.now += SECOND
        world.trigger = request

    def look(self):
        self.world.settle()
        state, self.run = track_request(self.request, self.run, self.world.status, self.world.trigger)
        return state


def world_at(clock):
    """Return a world advanced to this time. Its first slot is at 01:00."""
    world = World()
    world.until(at(clock))
    return world


def end(world, reason=""):
    """Finish the current run, as a failure if `reason` is given, and let the manager settle."""
    world.finish(reason=reason)
    world.settle()


def test_a_pre_upgrade_request_makes_a_pre_upgrade_backup_even_while_suspended() -> None:
    world = World(suspend=True)
    author = Author(world)
    assert author.look() is RequestState.OPEN
    end(world)
    assert author.look() is RequestState.SUCCEEDED
    last = world.status.last_successful_backup
    assert (last.key, last.trigger) == (author.run.key, Trigger.PRE_UPGRADE)
    assert parse_key(last.key, last.key.rpartition("/")[0]).kind == "pre-upgrade"


@pytest.mark.parametrize("earlier", ["", "by hand", "pre-upgrade-0"], ids=["slot", "manual", "same class"])
def test_a_backup_started_before_the_request_does_not_satisfy_it(earlier) -> None:
    """The earlier backup succeeds after the request is made, and then the request's own run fails."""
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


def test_a_slots_successful_retry_is_not_mistaken_for_the_requested_run() -> None:
    """The requested run fails, and the slot's attempt replaces it in the status before the client polls."""
    world = world_at("01:00")
    end(world, "StorageFull")
    author = Author(world)
    world.settle()
    end(world, "StorageFull")
    world.until(world.now + 2 * MINUTE)
    end(world)
    assert world.status.last_successful_backup.trigger is Trigger.SCHEDULED
    assert author.look() is RequestState.LOST


def test_a_request_overwritten_by_another_is_reported_as_lost() -> None:
    """The trigger annotation holds only one request.

    The first stays open until the running backup ends, since repeating it too early would overwrite the
    second.
    """
    world = world_at("01:00")
    first, second = Author(world), Author(world, "by hand")
    assert (first.look(), second.look()) == (RequestState.OPEN, RequestState.OPEN)
    end(world)
    assert (first.look(), second.look()) == (RequestState.LOST, RequestState.OPEN)


@pytest.mark.parametrize(
    ("reason", "state"), [("", RequestState.SUCCEEDED), ("StorageFull", RequestState.FAILED)]
)
def test_a_requests_outcome_stays_readable_until_the_next_run_succeeds(reason, state) -> None:
    """A second request is waiting to run. Once its run succeeds, the first request is reported as lost.

    This matters because the next run starts in the same round that records the first one's outcome.
    """
    world = world_at("00:10")
    author = Author(world)
    author.look()
    Author(world, "by hand")
    end(world, reason)
    assert author.look() is state
    end(world)
    assert author.look() is RequestState.LOST


@pytest.mark.parametrize("name", ["", "pre-restore", "break-glass", "pre-upgrade-2"])
def test_requesting_a_class_other_than_ordinary_or_pre_upgrade_is_refused(name) -> None:
    with pytest.raises(ConfigurationError, match="expected ordinary or pre-upgrade"):
        trigger_for_class(name)
