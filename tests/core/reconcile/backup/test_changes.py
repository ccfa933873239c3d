"""Suspending, resuming, changing or removing a schedule creates no extra slots, nor does a wrong clock."""

from tests.core.reconcile.backup.world import DAY, HOUR, World, at


def test_slots_during_a_suspension_are_neither_missed_nor_caught_up() -> None:
    world = World()
    world.edit(suspend=True)
    world.until(at("05:30"))
    assert world.status.next_scheduled_backup is None
    suspended = world.status.condition("Suspended")
    assert suspended is not None
    assert (suspended.status, suspended.reason) == ("True", "Suspended")
    assert world.wake is None
    world.edit(suspend=False)
    world.until(at("05:59"))
    assert (world.names, world.status.consecutive_failures) == ([], 0)
    suspended = world.status.condition("Suspended")
    assert suspended is not None
    assert (suspended.status, suspended.reason) == ("False", "Scheduled")
    world.until(at("06:00"))
    assert world.names == ["backup-prod-20261122-060000"]


def test_a_running_backup_still_succeeds_after_the_schedule_is_suspended() -> None:
    world = World()
    world.until(at("01:00"))
    world.edit(suspend=True)
    world.settle()
    world.finish()
    world.settle()
    assert world.status.successful_backups == 1
    assert world.lock is None


def test_a_changed_schedule_does_not_catch_up_slots_from_before_the_change() -> None:
    """The schedule changes at 05:30, so its slot at 05:15 was never due."""
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish()
    world.until(at("05:30"))
    world.edit(schedule="15 * * * *")
    world.until(at("06:14"))
    assert (len(world.started), world.status.consecutive_failures) == (1, 0)
    assert world.status.next_scheduled_backup == at("06:15")
    world.until(at("06:15"))
    assert world.names[-1] == "backup-prod-20261122-061500"


def test_a_blocked_slot_counts_as_missed_when_the_schedule_changes() -> None:
    """The slot no longer belongs to any schedule. The failure has the reason that blocked it."""
    world = World()
    world.edit(status__phase="Upgrading")
    world.until(at("01:10"))
    world.edit(schedule="30 * * * *", status__phase="Running")
    world.until(at("01:29"))
    assert not world.started
    assert world.status.last_failure_reason == "ClusterNotRunning"
    assert world.status.consecutive_failures == 1


def test_a_changed_time_zone_does_not_catch_up_slots_from_before_the_change() -> None:
    """02:00 in Tokyo is 17:00 UTC, so the previous such slot was before the change at 12:00 UTC."""
    world = World(schedule="0 2 * * *")
    world.until(at("12:00"))
    world.finish()
    world.settle()
    world.edit(timeZone="Asia/Tokyo")
    world.until(at("16:59"))
    assert len(world.started) == 1
    world.until(at("17:00"))
    assert world.names[-1] == "backup-prod-20261122-170000"


def test_no_slots_are_run_or_missed_for_the_time_without_spec_backup() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.settle()
    backup = world.content["spec"]["backup"]
    world.edit(spec__backup=None)
    world.until(at("09:30"))
    assert world.wake is None
    world.edit(spec__backup=backup)
    world.until(at("09:59"))
    assert (len(world.started), world.status.consecutive_failures) == (1, 0)


def test_backups_continue_after_a_clock_70_years_ahead_is_corrected() -> None:
    """A status written in the far future must not mark all slots until then as handled."""
    world = World(start=at("00:00") + 70 * 365 * DAY)
    world.settle()
    world.now += 2 * HOUR
    world.settle()
    world.finish()
    world.settle()
    world.now = at("00:30")
    world.settle()
    assert world.names[-1] == "backup-prod-20261122-000000-r2"
    world.finish()
    world.until(at("01:00"))
    assert world.names[-1] == "backup-prod-20261122-010000-r2"


def test_correcting_a_fast_clock_fixes_status_times_and_reruns_the_skipped_slots() -> None:
    """The clock is briefly two hours ahead.

    The slots of these hours run when really due, with `-r2` names.
    """
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.settle()
    world.now = at("03:10")  # the real time is 01:10
    world.settle()
    world.finish()
    world.settle()
    assert world.names[-1] == "backup-prod-20261122-030000"
    failures = world.status.consecutive_failures
    world.now = at("01:11")
    world.settle()
    success, now = world.status.last_successful_backup, world.now
    assert success is not None
    assert (success.time, world.status.last_backup_time) == (now, now)
    assert world.event_messages("ClockWasAhead") == [
        "the clock was ahead when the status was written: its times have been corrected"
    ]
    assert len(world.started) == 2
    assert world.status.consecutive_failures == failures
    world.until(at("02:00"))
    assert world.names[-1] == "backup-prod-20261122-020000-r2"
    world.finish()
    world.until(at("03:00"))
    assert world.names[-1] == "backup-prod-20261122-030000-r2"
    world.finish()
    world.until(at("04:00"))
    assert world.names[-1] == "backup-prod-20261122-040000"
    assert len(world.event_messages("ClockWasAhead")) == 1


def test_slots_that_passed_unstarted_during_a_clock_error_are_reported_missed() -> None:
    """The clock jumps a day ahead, and the manager next wakes after its correction. The newest slot runs.

    In practice, such a gap arises if the manager sleeps until a wrong time, or is stopped.
    """
    world = World()
    world.until(at("01:00"))
    world.finish()
    world.settle()
    world.now = at("01:30", day=23)
    world.settle()
    world.finish()
    world.settle()
    world.now = at("05:10")
    world.settle()
    assert world.event_messages("BackupMissed")[-1] == (
        "3 slots from 2026-11-22T02:00:00Z to 2026-11-22T04:00:00Z were missed:"
        " no manager was able to start a run"
    )
    assert world.names[-1] == "backup-prod-20261122-050000-r2"
