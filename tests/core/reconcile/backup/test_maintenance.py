"""Scheduled maintenance (scrubs, prunes, copies) starts when due, reports results, and blocks no backup."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.documents.status import MaintenanceStatus
from bao_backup.core.reconcile.backup.observed import Run, RunState, StartTask
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.verify.scrub import NOTHING_READ

#: Scrubs run at half past the hour, between the hourly backups.
SCRUB = {"schedule": "30 * * * *", "everyDays": 2}


def scrubbing(**changes: Any) -> World:
    """Return a settled world whose document schedules a scrub at half past each hour."""
    world = World(**{"scrub": SCRUB, **changes})
    world.settle()
    return world


def status(world: World) -> MaintenanceStatus:
    """Return the scrub status, which must exist."""
    assert world.status.scrub is not None
    return world.status.scrub


def verdict(world: World, condition: str = "BackupsVerified") -> tuple[str, str]:
    """Return the condition's status and reason, or empty strings if the condition is missing."""
    found = world.status.condition(condition)
    return (found.status, found.reason) if found else ("", "")


def end(world: World, reason: str = "", exit_code: int = 6, **more: Any) -> None:
    """Finish the only running task, as a failure if `reason` is given, and let the manager settle."""
    (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
    result = Result(
        outcome=Outcome.FAILED if reason else Outcome.SUCCEEDED,
        reason=reason or "BackupsVerified",
        message="of the test",
        exit_code=exit_code if reason else 0,
        started=world.now,
        finished=world.now,
        **more,
    )
    world.checks[name] = Run(name=name, state=RunState.FINISHED, result=result)
    world.settle()


def test_a_scrub_starts_once_per_slot_and_its_result_is_recorded() -> None:
    world = scrubbing()
    assert world.checks == {}
    world.until(at("00:45"))
    assert list(world.checks) == ["scrub-prod-20261122-003000"]
    assert (status(world).last_scheduled_at, verdict(world)) == (at("00:30"), ("", ""))
    end(world, size=9, key="default/prod/x.snap", sha256="ab")
    last = status(world).last
    assert last is not None
    assert (last.outcome, last.key, last.digest) == ("Passed", "default/prod/x.snap", "sha256:ab")
    assert (status(world).active, status(world).last_success_time) == (None, at("00:45"))
    assert verdict(world) == ("True", "BackupsVerified")
    world.until(at("01:29"))
    assert len(world.checks) == 1
    world.until(at("01:31"))
    assert len(world.checks) == 2
    assert len(world.event_messages("ScrubStarted")) == 2


def test_backups_run_on_schedule_while_a_scrub_is_running() -> None:
    world = scrubbing()
    world.until(at("00:30"))
    assert world.lock is None
    world.until(at("01:00"))
    assert world.names == ["backup-prod-20261122-010000"]
    world.finish()
    world.until(at("02:00"))
    assert len(world.started) == 2
    assert status(world).active is not None


def test_a_scrub_lasting_hours_is_followed_by_only_the_newest_missed_slot() -> None:
    world = scrubbing(suspend=True)
    world.until(at("05:45"))
    assert len(world.checks) == 1
    end(world)
    assert list(world.checks)[1:] == ["scrub-prod-20261122-053000"]


@pytest.mark.parametrize(
    ("reason", "exit_code", "after"),
    [
        ("StoredDiffers", 6, ("False", "StoredDiffers")),
        ("NoResult", 8, ("False", "NoResult")),
        ("Interrupted", 7, ("True", "BackupsVerified")),
    ],
)
def test_a_failed_scrub_sets_backups_verified_false_unless_it_was_interrupted(
    reason: str, exit_code: int, after: tuple[str, str]
) -> None:
    """An interrupted scrub says nothing about the backups. A ScrubFailed event is emitted in either case."""
    world = scrubbing(suspend=True)
    world.until(at("00:30"))
    end(world)
    world.until(at("01:30"))
    end(world, reason, exit_code)
    assert verdict(world) == after
    assert world.event_messages("ScrubFailed") == [f"{reason}: of the test"]
    assert status(world).last_success_time == at("00:30")
    world.until(at("02:30"))
    end(world)
    assert verdict(world) == ("True", "BackupsVerified")


def test_backups_verified_turns_false_as_overdue_when_the_last_scrub_is_too_old() -> None:
    """The limit is `scrub.everyDays`."""
    world = scrubbing(suspend=True)
    world.until(at("00:30"))
    end(world)
    world.upkeep_room = False
    world.until(at("00:29", 24))
    assert verdict(world) == ("True", "BackupsVerified")
    world.until(at("00:31", 24))
    assert verdict(world) == ("False", "Overdue")
    assert len(world.event_messages("ScrubOverdue")) == 1


def test_a_scrub_waits_while_paused_or_out_of_capacity_and_then_runs_its_newest_slot() -> None:
    world = scrubbing(suspend=True)
    world.upkeep_room = False
    world.until(at("01:45"))
    world.edit(spec__paused=True)
    world.upkeep_room = True
    world.until(at("02:10"))
    assert world.checks == {}
    world.edit(spec__paused=False)
    world.settle()
    assert list(world.checks) == ["scrub-prod-20261122-013000"]


def test_a_scrub_does_not_start_until_the_restore_hold_is_removed() -> None:
    """This follows the OpenBao operator, whose retention and restore tests also wait during a hold."""
    world = scrubbing(suspend=True)
    world.edit(metadata__annotations={"openbao.org/restore-hold": "uid"})
    world.until(at("02:10"))
    assert world.checks == {}
    world.edit(metadata__annotations={})
    world.settle()
    assert list(world.checks) == ["scrub-prod-20261122-013000"]


def test_a_scrub_that_fails_to_start_is_retried_and_finally_recorded_as_run_lost() -> None:
    """The action that starts the scrub is silently lost, for either two minutes or six.

    In practice, this happens if the manager is killed before it starts the run.
    """
    world = scrubbing(suspend=True)
    world.lost = (StartTask,)
    world.until(at("00:32"))
    assert status(world).active is not None
    world.lost = ()
    world.settle()
    assert len(world.checks) == 1
    world = scrubbing(suspend=True)
    world.lost = (StartTask,)
    world.until(at("00:30"))
    world.now += 6 * MINUTE
    world.settle()
    last = status(world).last
    assert last is not None
    assert (last.reason, verdict(world)) == ("RunLost", ("", ""))


def test_removing_the_scrub_schedule_clears_its_status_and_condition() -> None:
    """A scrub that is still running is deleted after it finishes."""
    world = scrubbing(suspend=True)
    world.until(at("00:30"))
    end(world)
    world.until(at("01:30"))
    world.edit(scrub=None)
    world.settle()
    assert (world.status.scrub, verdict(world)) == (None, ("", ""))
    (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
    world.checks[name] = Run(name=name, state=RunState.FINISHED)
    world.settle()
    assert name in world.forgotten


def test_scrubs_resume_on_schedule_after_a_clock_days_ahead_is_corrected() -> None:
    world = scrubbing(suspend=True, start=at("00:00", 25))
    world.until(at("00:30", 25))
    end(world)
    world.now = at("00:10")
    world.settle()
    world.until(at("00:31"))
    assert list(world.checks)[-1] == "scrub-prod-20261122-003000"


@pytest.mark.parametrize("call", range(6))
def test_a_due_scrub_starts_exactly_once_despite_a_manager_crash(call: int) -> None:
    """The manager crashes at one of the round's first six runtime calls, if it makes that many."""
    world = scrubbing(suspend=True)
    world.now = at("00:30") + timedelta(seconds=1)
    world.dies_at = call
    world.round_or_death()
    world.settle()
    assert len(world.started_checks) == 1


def test_a_prune_with_its_own_credentials_has_a_separate_run_and_condition() -> None:
    """The running prune does not delay a backup."""
    secret = {"credentialsSecretRef": {"name": "may-delete"}}
    world = World(retention={"maxCount": 3}, prune={"schedule": "30 * * * *", **secret})
    world.until(at("00:45"))
    assert list(world.checks) == ["prune-prod-20261122-003000"]
    world.until(at("01:00"))
    assert len(world.started) == 1
    end(world, "StorageDenied", 5)
    found = world.status.condition("BackupsPruned")
    assert found is not None
    assert (found.status, found.reason) == ("False", "StorageDenied")


@pytest.mark.parametrize(
    ("schedule", "valid", "over"),
    [("30 * * * *", at("00:29", 23), at("00:31", 23)), ("30 0 * * *", at("00:29", 24), at("00:31", 24))],
)
def test_a_copy_is_overdue_after_two_slots_or_one_day_whichever_is_later(
    schedule: str, valid: datetime, over: datetime
) -> None:
    """This default spares users from configuring a maximum age for the last copy."""
    elsewhere = {"provider": "file", "path": "/mnt/elsewhere"}
    world = World(copy={"schedule": schedule, "target": elsewhere}, suspend=True)
    world.settle()
    world.until(at("00:30"))
    assert list(world.checks) == ["copy-prod-20261122-003000"]
    end(world)
    world.upkeep_room = False
    world.until(valid)
    assert verdict(world, "BackupsCopied")[0] == "True"
    world.until(over)
    assert verdict(world, "BackupsCopied") == ("False", "Overdue")
    assert len(world.event_messages("CopyOverdue")) == 1


def test_a_scrub_and_a_copy_that_are_both_always_due_run_alternately():
    """Only one of them runs at a time, and neither may starve the other."""
    world = scrubbing(
        suspend=True,
        scrub={"schedule": "* * * * *"},
        copy={"schedule": "* * * * *", "target": {"provider": "file", "path": "/copies"}},
    )
    for minute in ("00:20", "00:30", "00:40", "00:50"):
        world.until(at(minute))
        end(world)  # raises unless exactly one task is running
    assert [name.partition("-")[0] for name in world.checks] == ["scrub", "copy", "scrub", "copy", "scrub"]


def test_a_scrub_that_is_due_in_the_same_second_as_an_idle_one_gets_a_name_of_its_own():
    """A scrub of an empty target restarts its schedule, and the first manual backup repeats it."""
    world = scrubbing()
    world.until(at("00:30"))
    (name,) = world.checks
    idle = Result(
        outcome=Outcome.SUCCEEDED,
        reason=NOTHING_READ,
        message="",
        exit_code=0,
        started=world.now,
        finished=world.now,
    )
    world.checks[name] = Run(name=name, state=RunState.FINISHED, result=idle)
    world.settle()
    world.status = replace(world.status, scrub=replace(status(world), repeat_due=True))
    world.settle()
    world.until(at("00:31"))
    assert world.event_messages("ScrubStarted") == [name, "scrub-prod-20261122-003001"]
