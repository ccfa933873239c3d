"""Each manual request runs once, as soon as it is allowed to, and replaces no scheduled slot."""

from typing import Any

import pytest
from tests.core.reconcile.backup.world import MINUTE, SECOND, World, at

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.health.cluster import assess
from bao_backup.core.reconcile.backup.observed import ClearTrigger, Health


def world_with_request(value: str = "please", **changes: Any) -> World:
    """Return a world with a manual request made at 00:10:07, which the manager has not seen yet."""
    world = World(**changes)
    world.settle()
    world.now = at("00:10:07")
    world.trigger = value
    return world


def test_a_backup_request_is_accepted_in_the_status_before_its_run_exists() -> None:
    """After a crash in between, the run is still named after the time of acceptance."""
    world = world_with_request()
    world.dies_at = 2  # crash after observe and save
    assert not world.round_or_death()
    assert not world.started
    attempt = world.status.attempt
    assert attempt is not None
    assert (attempt.slot, attempt.trigger) == (at("00:10:07"), Trigger.MANUAL)
    assert world.status.accepted_trigger == "please"
    world.now = at("00:12")
    world.settle()
    assert world.names == ["backup-prod-20261122-001007"]


def test_an_accepted_backup_request_is_cleared_recorded_in_the_status_and_run_once() -> None:
    world = world_with_request()
    world.settle()
    assert world.trigger == ""
    assert world.status.last_handled_manual_trigger == "please"
    assert world.status.accepted_trigger == ""
    assert world.event_messages("BackupManualTriggerAccepted") == ["requested by 'please'"]
    world.finish()
    world.settle()
    last = world.status.last_successful_backup
    assert last is not None
    assert last.trigger is Trigger.MANUAL
    assert len(world.started) == 1


def test_each_applied_value_runs_once_even_if_another_request_replaces_it_for_a_while() -> None:
    world = world_with_request("")
    for applied, by_hand, runs in (("a", "", 1), ("a", "", 1), ("", "x", 2), ("a", "", 2), ("b", "y", 4)):
        world.applied_trigger, world.trigger = applied, by_hand
        for _ in range(2):
            world.settle()
            if not world.status.attempt.settled:
                world.finish()
        world.settle()
        assert (len(world.started), world.trigger, world.status.accepted_trigger) == (runs, "", "")


@pytest.mark.parametrize("crash", range(1, 6))
def test_an_applied_value_runs_once_if_the_manager_crashes(crash: int) -> None:
    world = world_with_request("")
    world.applied_trigger, world.dies_at = "a", crash
    world.round_or_death()
    world.until(at("00:20"))
    world.finish()
    world.until(at("00:30"))
    assert (len(world.started), world.status.last_applied_trigger) == (1, "a")


def test_an_applied_value_waits_while_the_cluster_is_paused_and_keeps_its_class() -> None:
    world = world_with_request("", spec__paused=True)
    world.applied_trigger = "pre-upgrade-2"
    world.until(at("00:30"))
    assert (world.started, world.status.waiting.reason) == ([], "Paused")
    world.edit(spec__paused=False)
    world.until(at("00:31"))
    assert [run.trigger for run in world.started] == [Trigger.PRE_UPGRADE]


@pytest.mark.parametrize("value", ["", "please"], ids=["slot", "request"])
def test_a_pause_does_not_end_the_finding_about_a_backup_that_could_not_start(value):
    def findings():
        return {
            found.code: found.reason for found in assess(world.document, world.status, world.now).findings
        }

    world = world_with_request(value)
    world.health = Health(ready=False, reason="NoLeader", message="it is sealed")
    world.until(at("00:20" if value else "01:05"))
    assert findings() == {"BackupFailing": "NoLeader"}
    world.edit(spec__paused=True)
    world.until(world.now + 5 * MINUTE)
    assert findings() == {"BackupFailing": "NoLeader", "Suspended": ""}
    world.health = None
    world.edit(spec__paused=False)
    world.trigger = "please"
    world.until(world.now + 2 * MINUTE)
    world.finish()
    world.settle()
    assert not findings()


def test_a_backup_request_that_cannot_be_cleared_runs_once() -> None:
    """A missing permission or a crash must not start one backup after another."""
    world = world_with_request()
    world.lost = (ClearTrigger,)
    for crash in range(1, 6):
        world.dies_at = crash
        world.round_or_death()
    world.until(at("00:20"))
    world.finish()
    world.until(at("00:30"))
    assert (world.trigger, len(world.started)) == ("please", 1)
    world.lost = ()
    world.settle()
    assert (world.trigger, len(world.started)) == ("", 1)


def test_a_trigger_value_reused_after_it_was_cleared_starts_another_backup() -> None:
    """The manager wakes a second after clearing the request, to observe that it is gone."""
    world = world_with_request()
    world.round()
    assert world.wake == at("00:10:08")
    world.until(at("00:10:10"))
    world.finish()
    world.settle()
    world.trigger = "please"
    world.settle()
    assert len(world.started) == 2


def test_a_second_backup_request_made_before_the_first_is_cleared_runs_afterwards() -> None:
    world = world_with_request("one")
    world.dies_at = 2
    world.round_or_death()
    world.trigger = "two"
    world.settle()
    assert world.trigger == "two"
    world.finish()
    world.settle()
    assert [run.trigger for run in world.started] == [Trigger.MANUAL, Trigger.MANUAL]
    assert world.status.last_handled_manual_trigger == "two"


def test_a_backup_request_during_a_run_is_reported_as_blocked_once_and_runs_next() -> None:
    world = World()
    world.until(at("01:00"))
    world.trigger = "now"
    world.until(at("01:10"))
    assert (world.trigger, len(world.started)) == ("now", 1)
    assert len(world.event_messages("BackupBlocked")) == 1
    world.finish(after=11 * MINUTE)
    world.settle()
    assert [run.trigger for run in world.started] == [Trigger.SCHEDULED, Trigger.MANUAL]


def test_a_backup_request_withdrawn_while_blocked_starts_no_run() -> None:
    world = world_with_request(status__phase="Upgrading")
    world.until(at("00:20"))
    world.trigger = ""
    world.edit(status__phase="Running")
    world.until(at("00:30"))
    assert not world.started
    assert world.status.waiting is None


def test_a_request_starts_a_backup_while_the_schedule_is_suspended() -> None:
    world = world_with_request(suspend=True)
    world.settle()
    assert world.names == ["backup-prod-20261122-001007"]
    world.finish()
    world.until(at("05:00"))
    assert len(world.started) == 1


def test_a_backup_request_is_blocked_as_paused_and_runs_once_the_cluster_is_unpaused() -> None:
    world = world_with_request(spec__paused=True)
    world.until(at("00:30"))
    assert not world.started
    assert world.event_messages("BackupBlocked") == ["Paused: spec.paused is true"]
    world.edit(spec__paused=False)
    world.until(at("00:31"))
    assert len(world.started) == 1


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [({"schedule": "never"}, "InvalidDocument"), ({"spec__backup": None}, "NotConfigured")],
)
def test_a_backup_request_with_an_invalid_or_unconfigured_document_is_reported_blocked(
    wrong: dict[str, Any], reason: str
) -> None:
    """No wake-up is scheduled, because a change to the document triggers the next round."""
    world = world_with_request(**wrong)
    world.until(at("00:30"))
    assert not world.started
    assert [message.partition(":")[0] for message in world.event_messages("BackupBlocked")] == [reason]
    assert world.wake is None


def test_a_failed_manual_run_counts_as_a_failure_and_is_not_retried() -> None:
    """No retry is needed, since the user who requested the run sees the failure and can request another."""
    world = world_with_request()
    world.settle()
    world.finish(reason="NoLeader")
    world.until(at("00:59"))
    assert (len(world.started), world.status.consecutive_failures) == (1, 1)


def test_a_backup_request_runs_before_a_slots_pending_retry_which_still_follows() -> None:
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish(reason="NoLeader")
    world.settle()
    world.trigger = "now"
    world.settle()
    world.finish(reason="NoLeader", after=5 * MINUTE)
    world.settle()
    assert world.names == [
        "backup-prod-20261122-020000",
        "backup-prod-20261122-020100",
        "backup-prod-20261122-020000-r2",
    ]
    world.finish()
    world.settle()
    assert world.status.successful_backups == 1


def test_a_retry_that_fails_after_a_manual_success_counts_as_a_new_failure() -> None:
    """The success reset the count of consecutive failures, and the newest run has failed."""
    world = World(schedule="0 2 * * *")
    world.until(at("02:00"))
    world.finish(reason="NoLeader")
    world.settle()
    world.trigger = "now"
    world.settle()
    world.finish(after=5 * MINUTE)
    world.settle()
    assert world.status.consecutive_failures == 0
    world.finish(reason="NoLeader")
    world.settle()
    assert world.status.consecutive_failures == 1


def test_a_request_in_the_same_second_as_a_slot_is_named_one_second_later() -> None:
    """The manual backup's run gets the later name. The slot keeps its own name, and runs afterwards."""
    world = World()
    world.settle()
    world.now, world.trigger = at("01:00"), "now"
    world.settle()
    world.finish()
    world.settle()
    assert world.names == ["backup-prod-20261122-010001", "backup-prod-20261122-010000"]
    world.finish(after=2 * MINUTE)
    world.settle()
    assert world.status.successful_backups == 2


def test_a_second_request_within_the_same_second_gets_an_r2_name() -> None:
    """Runs are named after the time of the manual backup request, and can take less than a second."""
    world = world_with_request()
    world.settle()
    world.finish(after=0 * SECOND)
    world.settle()
    world.trigger = "again"
    world.settle()
    assert world.names == ["backup-prod-20261122-001007", "backup-prod-20261122-001007-r2"]


def test_a_request_does_not_reuse_the_name_of_the_last_good_backups_deleted_run() -> None:
    """With the same name and key, the new run would find that backup and report it as its own."""
    world = World()
    world.settle()
    world.now, world.trigger = at("01:00"), "now"
    world.settle()
    world.finish(after=0 * SECOND)
    world.settle()
    world.finish(reason="LoginFailed", after=SECOND)
    world.settle()
    world.runs.clear()
    world.trigger = "again"
    world.settle()
    assert world.names[0] == "backup-prod-20261122-010001"
    assert world.names[-1] == "backup-prod-20261122-010001-r2"


def test_a_slot_missed_behind_a_blocked_request_fails_with_the_blocking_reason() -> None:
    """The failure must not suggest that no manager was running."""
    world = world_with_request(status__phase="Upgrading")
    world.until(at("02:10"))
    assert world.status.last_failure_reason == "ClusterNotRunning"
