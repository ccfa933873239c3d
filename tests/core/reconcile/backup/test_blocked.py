"""A blocked slot reports its reason, is retried, and counts as a failure once its deadline passes."""

from collections.abc import Callable

import pytest
from tests.core.reconcile.backup.world import DAY, HOUR, MINUTE, World, at

from bao_backup.core.documents.status import OperationLock
from bao_backup.core.health.cluster import backup_findings
from bao_backup.core.reconcile.backup.observed import Health, RunState

Change = Callable[[World], None]
UPGRADE = OperationLock(operation="Upgrade", holder="openbaocluster/upgrade", message="to 2.5")


def lock(world: World, held: OperationLock | None) -> None:
    """Take or release the operation lock as another holder."""
    world.lock = held


def end_of_theirs(world: World) -> None:
    """Finish the other manager's run."""
    world.theirs("backup-prod-x", RunState.FINISHED)


BLOCKED: dict[str, tuple[Change, Change]] = {
    "ClusterNotRunning": (
        lambda w: w.edit(status__phase="Upgrading"),
        lambda w: w.edit(status__phase="Running"),
    ),
    "UpgradeInProgress": (
        lambda w: w.edit(status__upgrade={"to": "2.5"}),
        lambda w: w.edit(status__upgrade=None),
    ),
    "RestoreInProgress": (
        lambda w: w.edit(status__restore={"name": "x"}),
        lambda w: w.edit(status__restore=None),
    ),
    "OperationLocked": (lambda w: lock(w, UPGRADE), lambda w: lock(w, None)),
    "AnotherManager": (lambda w: w.theirs("backup-prod-x"), end_of_theirs),
    "TooManyRuns": (lambda w: setattr(w, "room", False), lambda w: setattr(w, "room", True)),
    "AuthenticationRequired": (
        lambda w: w.edit(tokenSecretRef=None),
        lambda w: w.edit(tokenSecretRef={"name": "token"}),
    ),
    "Sealed": (
        lambda w: setattr(w, "health", Health(ready=False, reason="Sealed", message="every node is sealed")),
        lambda w: setattr(w, "health", Health(ready=True)),
    ),
}
cases = pytest.mark.parametrize(("reason", "changes"), BLOCKED.items(), ids=BLOCKED)


@cases
def test_a_blocked_slot_reports_its_reason_once_and_is_retried_in_a_minute(
    reason: str, changes: tuple[Change, Change]
) -> None:
    world = World()
    changes[0](world)
    world.until(at("01:30"))
    assert not world.started
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert (ready.status, ready.reason) == ("False", reason)
    waiting = world.status.waiting
    assert waiting is not None
    assert (waiting.slot, waiting.reason) == (at("01:00"), reason)
    (message,) = world.event_messages("BackupBlocked")
    assert message.startswith(f"{reason}: ")
    assert world.wake == at("01:31")
    assert world.status.consecutive_failures == 0


@cases
def test_a_blocked_slot_starts_within_a_minute_of_being_unblocked(
    reason: str, changes: tuple[Change, Change]
) -> None:
    """The manager's own wake-up is enough: it needs no notification of the change."""
    world = World()
    changes[0](world)
    world.until(at("01:58:30"))
    changes[1](world)
    world.now = world.wake or world.now
    world.settle()
    assert world.names == ["backup-prod-20261122-010000"], reason
    assert world.now - at("01:58:30") <= MINUTE
    assert world.status.waiting is None


@cases
def test_a_slot_blocked_until_its_deadline_counts_as_one_failure(
    reason: str, changes: tuple[Change, Change]
) -> None:
    """The failure has the blocking reason, and the next successful backup resets the count."""
    world = World()
    changes[0](world)
    world.until(at("02:30"))
    assert world.status.consecutive_failures == 1
    assert world.status.last_failure_reason == reason
    (missed,) = world.event_messages("BackupMissed")
    assert missed.startswith("the slot 2026-11-22T01:00:00Z was missed: ")
    assert world.status.last_failure_message == missed
    assert world.status.last_failure_time == at("02:00")
    changes[1](world)
    world.until(at("02:31"))
    assert world.names == ["backup-prod-20261122-020000"]
    world.finish()
    world.settle()
    assert world.status.consecutive_failures == 0


def test_the_finding_names_what_blocks_backups_now_and_not_an_earlier_failure() -> None:
    world = World()
    world.until(at("01:00"))
    world.finish(reason="LoginFailed")
    world.settle()
    BLOCKED["Sealed"][0](world)
    world.until(at("02:01"))
    (finding,) = backup_findings(world.document.spec.backup, world.status, world.now)
    assert (finding.code, finding.reason, world.status.consecutive_failures) == ("BackupFailing", "Sealed", 1)


def test_three_missed_slots_count_as_three_failures() -> None:
    world = World()
    world.edit(status__phase="Failed")
    world.until(at("04:00"))
    assert world.status.consecutive_failures == 3
    assert len(world.event_messages("BackupMissed")) == 3


def test_a_slot_blocked_past_its_starting_deadline_is_missed_and_not_retried() -> None:
    world = World(startingDeadlineSeconds=90)
    world.edit(status__phase="Upgrading")
    world.until(at("01:01"))
    assert world.wake == at("01:01:30")
    world.until(at("01:01:30"))
    assert world.status.consecutive_failures == 1
    assert world.wake == at("02:00")
    world.edit(status__phase="Running")
    world.until(at("01:59"))
    assert not world.started


def test_a_late_slot_is_caught_up_only_within_its_starting_deadline() -> None:
    for late, expected in [(5 * HOUR, ["backup-prod-20261122-020000"]), (7 * HOUR, [])]:
        world = World(schedule="0 2 * * *", startingDeadlineSeconds=6 * 3600)
        world.settle()
        world.now = at("02:00") + late
        world.settle()
        assert world.names == expected


def test_a_changed_blocking_reason_emits_a_new_event_and_updates_the_condition() -> None:
    world = World()
    world.health = Health(ready=False, reason="Sealed", message="sealed")
    world.until(at("01:05"))
    world.lock = UPGRADE
    world.until(at("01:10"))
    assert [message.partition(":")[0] for message in world.event_messages("BackupBlocked")] == [
        "Sealed",
        "OperationLocked",
    ]
    ready = world.status.condition("BackupReady")
    assert ready is not None
    assert ready.reason == "OperationLocked"
    assert ready.last_transition_time == at("01:00")


def test_health_is_probed_only_when_a_due_slot_is_otherwise_unblocked() -> None:
    """Each probe costs a request, so none is sent while another holder has the lock."""

    class Counting(World):
        probes = 0

        async def probe_health(self, uid: str) -> Health:
            self.probes += 1
            return await super().probe_health(uid)

    world = Counting()
    world.health = Health(ready=True)
    world.lock = UPGRADE
    world.until(at("01:10"))
    assert world.probes == 0
    world.lock = None
    world.until(at("01:20"))
    assert (world.probes, len(world.started)) == (1, 1)


def test_another_holders_month_old_lock_is_left_intact_and_blocks_backups() -> None:
    """The holder is a restore, and this runtime cannot see whether restores have ended."""
    world = World()
    world.lock = OperationLock(
        operation="Restore", holder="openbaorestore/x", acquired_at=at("00:00") - 30 * DAY
    )
    before = world.lock
    world.until(at("05:00"))
    assert world.lock == before
    assert not world.started


def test_the_openbao_operators_backup_lock_is_kept_until_its_run_finishes() -> None:
    """The OpenBao operator uses the same holder name as we do, so only its run shows who owns the lock."""
    world = World()
    world.theirs("backup-prod-20261122-003000")
    world.lock = OperationLock(operation="Backup", holder="openbaocluster/backup")
    before = world.lock
    world.until(at("01:10"))
    assert world.lock == before
    world.theirs("backup-prod-20261122-003000", RunState.FINISHED)
    world.until(at("01:11"))
    assert world.names == ["backup-prod-20261122-010000"]
    assert world.lock is not None
    assert world.lock.message == world.unfinished


def test_the_managers_own_backup_lock_is_released_when_no_backup_is_running() -> None:
    """The lock is stale even though it was just renewed."""
    world = World()
    world.lock = OperationLock(
        operation="Backup", holder="openbaocluster/backup", message="x", renewed_at=world.now
    )
    world.settle()
    assert world.lock is None


def test_our_running_backup_blocks_a_new_run_even_if_the_status_omits_it() -> None:
    """Restoring an older status must not lead to two concurrent runs."""
    world = World()
    world.until(at("01:00"))
    status = world.status
    world.finish(after=MINUTE)
    world.until(at("02:00"))
    world.status, world.lock, world.version = status, None, world.version + 1
    world.now = at("02:30")
    world.round()
    assert world.names[-1] == "backup-prod-20261122-020000"
    assert len(world.started) == 2
