"""Failed runs are counted per slot, retried with backoff, and superseded by the next slot."""

from datetime import timedelta

import pytest
from tests.core.reconcile.backup.world import MINUTE, SECOND, World, at

from bao_backup.core.documents.status import StartRun
from bao_backup.core.reconcile.backup.observed import RunState
from bao_backup.core.reconcile.backup.run_status import retry_delay


def test_a_failed_runs_reason_message_and_times_are_recorded_in_the_status() -> None:
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish(reason="StorageDenied", after=2 * MINUTE)
    world.settle()
    status = world.status
    assert (status.last_failure_reason, status.last_failure_message) == (
        "StorageDenied",
        "it failed: StorageDenied",
    )
    assert status.last_failure_time == at("02:01:55")
    assert status.last_attempt_time == at("02:00:05")
    assert (status.consecutive_failures, status.last_backup_time) == (1, None)
    ready = status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("False", "StorageDenied")
    assert world.event_messages("BackupFailed") == [
        "StorageDenied: it failed: StorageDenied; retrying at 02:02:55 UTC"
    ]


def test_a_run_that_finishes_without_a_result_fails_as_no_result() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(with_result=False)
    world.settle()
    assert world.status.last_failure_reason == "NoResult"
    (name,) = world.names
    assert world.status.last_failure_message == f"the run {name} ended without a result"
    assert world.status.successful_backups == 0


def test_a_failed_slot_is_retried_with_an_r2_name_and_a_new_key() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(reason="LeaderLost")
    world.until(at("01:02"))
    first, second = world.started
    assert second.name == "backup-prod-20261122-010000-r2"
    assert second.slot == first.slot
    assert second.key != first.key
    assert second.number == 2
    world.finish()
    world.settle()
    assert (world.status.consecutive_failures, world.status.successful_backups) == (0, 1)
    world.until(at("01:59"))
    assert len(world.started) == 2


def test_the_retry_delay_doubles_from_one_minute_and_is_capped_at_fifteen() -> None:
    """The delay is measured from the end of the failed run."""
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    pauses: list[timedelta] = []
    for _ in range(6):
        ended = world.began[world.unfinished] + MINUTE - 5 * SECOND
        world.finish(reason="NoLeader")
        world.settle()
        attempt = world.status.attempt
        assert attempt is not None
        assert attempt.retry_at is not None
        world.until(attempt.retry_at)
        pauses.append(world.began[world.unfinished] - ended)
    assert pauses == [n * MINUTE for n in (1, 2, 4, 8, 15, 15)]
    assert [retry_delay(n) for n in (1, 5, 99)] == [MINUTE, 15 * MINUTE, 15 * MINUTE]


def test_consecutive_failures_count_failed_slots_rather_than_attempts() -> None:
    world = World()
    for hour in (1, 2):
        world.until(at(f"{hour:02}:00"))
        for minute in range(3):
            world.finish(reason="NoLeader", after=30 * SECOND)
            world.until(at(f"{hour:02}:00") + (minute + 1) * 10 * MINUTE)
        world.finish(reason="NoLeader", after=30 * SECOND)
        world.settle()
    assert len(world.started) > 6
    assert world.status.consecutive_failures == 2


def test_a_pending_retry_is_dropped_when_the_next_slot_is_due() -> None:
    world = World(schedule="*/10 * * * *")
    world.until(at("00:10"))
    world.finish(reason="NoLeader", after=9 * MINUTE + 30 * SECOND)
    world.until(at("00:20"))
    assert world.names == ["backup-prod-20261122-001000", "backup-prod-20261122-002000"]
    world.finish()
    world.until(at("00:29"))
    assert len(world.started) == 2


def test_a_failed_slot_is_not_retried_after_its_starting_deadline() -> None:
    world = World(startingDeadlineSeconds=300)
    world.until(at("01:00"))
    world.finish(reason="NoLeader", after=4 * MINUTE + 30 * SECOND)
    world.until(at("01:59"))
    assert len(world.started) == 1
    attempt = world.status.attempt
    assert attempt is not None
    assert attempt.settled
    assert world.event_messages("BackupFailed") == ["NoLeader: it failed: NoLeader"]


def test_a_blocked_retry_waits_and_starts_within_a_minute_of_being_unblocked() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(reason="NoLeader")
    world.settle()
    world.edit(status__phase="Upgrading")
    world.until(at("01:10"))
    waiting = world.status.waiting
    assert waiting is not None
    assert (waiting.slot, waiting.reason) == (at("01:00"), "ClusterNotRunning")
    assert world.wake is not None
    assert world.wake - world.now <= MINUTE
    world.edit(status__phase="Running")
    world.until(world.wake)
    assert world.names[1:] == ["backup-prod-20261122-010000-r2"]


def test_a_retry_blocked_until_the_deadline_does_not_count_as_a_second_failure() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(reason="NoLeader")
    world.settle()
    world.edit(status__phase="Upgrading")
    world.until(at("01:59:59"))
    assert world.status.consecutive_failures == 1
    world.until(at("02:00"))
    assert (world.status.consecutive_failures, world.event_messages("BackupMissed")) == (1, [])


def test_a_failure_observed_hours_later_is_retried_immediately() -> None:
    """The retry delay starts when the run ends, not when the manager observes it."""
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish(reason="NoLeader")
    world.now = at("07:00")
    world.settle()
    assert world.names[1:] == ["backup-prod-20261122-020000-r2"]
    assert world.event_messages("BackupFailed")[0].endswith("; retrying at 07:00:00 UTC")


def test_a_failure_observed_after_the_slots_deadline_is_not_retried() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(reason="NoLeader")
    world.now = at("02:30")
    world.settle()
    assert world.names[1:] == ["backup-prod-20261122-020000"]
    assert world.status.consecutive_failures == 1


def test_a_missing_run_is_started_again_under_the_same_name_while_its_slot_is_open() -> None:
    """The run is missing because the action that should have started it was lost."""
    world = World(schedule="0 2 * * *")
    world.lost = (StartRun,)
    world.until(at("02:30"))
    assert not world.started
    world.lost = ()
    world.until(at("02:31"))
    assert world.names == ["backup-prod-20261122-020000"]


def test_a_run_still_missing_after_its_slot_expired_fails_as_run_lost() -> None:
    """After a long downtime the newest slot runs, instead of the one whose start was lost."""
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.lost = ()
    world.now = at("03:30")
    world.settle()
    assert world.names == ["backup-prod-20261122-030000"]
    assert world.status.consecutive_failures == 2
    assert world.event_messages("BackupFailed") == [
        "RunLost: the run backup-prod-20261122-010000 does not exist, and its slot has expired"
    ]


def test_a_run_uses_an_r2_name_if_another_managers_finished_run_has_its_name() -> None:
    """The OpenBao operator gives its Jobs the same names as we do."""
    world = World()
    world.theirs("backup-prod-20261122-010000", RunState.FINISHED)
    world.until(at("01:00"))
    assert world.names == ["backup-prod-20261122-010000-r2"]
    world.finish()
    world.settle()
    assert world.status.successful_backups == 1


def test_an_attempt_fails_if_another_manager_takes_its_name_before_it_starts() -> None:
    """The attempt must not keep the lock and wait for a run that does not exist."""
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.lost = ()
    world.theirs("backup-prod-20261122-010000", RunState.FINISHED)
    world.settle()
    assert world.status.last_failure_reason == "AnotherManager"
    assert world.lock is None


@pytest.mark.parametrize("change", ["suspend", "spec__paused"])
def test_a_failed_run_is_not_retried_while_suspended_or_paused(change: str) -> None:
    world = World()
    world.until(at("01:00"))
    world.edit(**{change: True})
    world.finish(reason="NoLeader")
    world.until(at("01:50"))
    assert len(world.started) == 1
    attempt = world.status.attempt
    assert attempt is not None
    assert attempt.settled
