"""A blocked restore waits without holding the lock, and starts once the obstacle is gone."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.core.reconcile.restore.world import BACK, CLUSTER, MINUTE, NOON, SECOND, RestoreWorld

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.restore import RestorePhase
from bao_backup.core.documents.status import OperationLock, StartRun
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.reconcile.backup.observed import Blocked, Run, RunState
from bao_backup.core.reconcile.restore import preflight as restore_preflight_module
from bao_backup.core.reconcile.restore.decide import decide_restore
from bao_backup.core.reconcile.restore.observed import DiscardRun, StartRestore
from bao_backup.core.reconcile.restore.preflight import OPERATION_LOCKED, restore_preflight

PAGE = Path(__file__).parents[4] / "docs/reference/errors.md"
DAY = 24 * 60 * MINUTE
UPGRADE = OperationLock(operation="Upgrade", holder="openbaocluster/upgrade")
FORCE = {"spec.force": True, "spec.overrideOperationLock": True}
A_BACKUP = StartRun(
    name="backup-prod-20261122-115900", key="k", slot=NOON - MINUTE, trigger=Trigger.SCHEDULED, number=1
)


def backup(world: RestoreWorld) -> None:
    """Start a backup run, and leave it running."""
    world._do(world.clusters.start(CLUSTER, A_BACKUP))


# For each obstacle: how to cause it, the expected reason, a part of the message, and how to remove it.
WAITS: dict[str, tuple[Callable[[RestoreWorld], object], str, str, Callable[[RestoreWorld], object]]] = {
    "no cluster": (
        lambda w: w.clusters.remove_document(CLUSTER),
        "ClusterMissing",
        "no OpenBaoCluster prod",
        lambda w: w.configure(),
    ),
    "paused": (
        lambda w: w.configure({"spec.paused": True}),
        "Paused",
        "spec.paused",
        lambda w: w.configure(),
    ),
    "a backup": (
        backup,
        "BackupRunning",
        A_BACKUP.name,
        lambda w: w.clusters.end(CLUSTER, A_BACKUP.name, None),
    ),
    "an upgrade": (
        lambda w: w.configure({"status.upgrade": {}}),
        "UpgradeInProgress",
        "status.upgrade",
        lambda w: w.configure(),
    ),
    "a later version's restore": (
        lambda w: w.configure({"status.restore": {"name": "x"}}),
        "RestoreInProgress",
        "status.restore",
        lambda w: w.configure(),
    ),
    "a hold after a restore": (
        lambda w: w.configure({"metadata.annotations": {"openbao.org/restore-hold": "uid"}}),
        "RestoreHold",
        "openbao.org/restore-hold",
        lambda w: w.configure(),
    ),
    "break-glass": (
        lambda w: w.configure({"status.breakGlass": {"active": True, "nonce": "n"}}),
        "BreakGlass",
        "status.breakGlass",
        lambda w: w.configure(),
    ),
    "the lock": (lambda w: w.lock(UPGRADE), "OperationLocked", UPGRADE.holder, lambda w: w.lock(None)),
}


@pytest.mark.parametrize("case", WAITS)
def test_a_blocked_restore_reports_why_retries_each_minute_and_starts_when_clear(case: str) -> None:
    come, reason, words, go = WAITS[case]
    world = RestoreWorld()
    come(world)
    world.request_restore()
    for _ in range(3):
        world.look()
        assert world.wake == world.time + MINUTE
        world.time += MINUTE
    status = world.status()
    assert (status.phase, status.reason) == (RestorePhase.VALIDATING, reason)
    assert status.message.startswith("waiting: ")
    assert words in status.message
    condition = status.condition("RestoreComplete")
    assert condition is not None
    assert (condition.status, condition.reason, condition.message) == ("False", reason, status.message)
    assert condition.last_transition_time == NOON
    assert world.names == []
    blocked = ["OperationLockBlocked"] if case == "the lock" else []
    assert world.event_reasons() == ["RestoreValidationStarted", *blocked], "told once"
    go(world)
    world.settle()
    assert (world.names, world.holder) == (["restore-back"], "openbaorestore/back")
    assert world.status().reason == ""


@pytest.mark.parametrize("case", WAITS)
def test_a_restore_blocked_for_a_day_fails_as_waited_too_long_and_never_starts(case: str) -> None:
    """It fails even though the obstacle is now gone, since a late start would overwrite newer data."""
    come, reason, words, go = WAITS[case]
    world = RestoreWorld()
    come(world)
    world.request_restore()
    world.look()
    assert world.status().reason == reason
    world.time += DAY
    go(world)
    world.settle()
    status = world.status()
    assert (status.phase, status.reason) == (RestorePhase.FAILED, "WaitedTooLong")
    assert words in status.message
    assert "create a new document" in status.message
    assert (world.names, world.holder) == ([], "")
    assert world.cluster_seen().restores == ()


def test_a_restore_first_seen_a_day_after_its_creation_fails_as_waited_too_long() -> None:
    """A manager that starts watching a namespace must not carry out old documents."""
    world = RestoreWorld()
    world.request_restore()
    world.time += DAY
    world.settle()
    assert (world.names, world.status().reason) == ([], "WaitedTooLong")
    assert world.status().message.startswith("the restore could not start")


def test_a_restore_copied_from_a_kubernetes_backup_fails_unless_already_accepted() -> None:
    """The copy has lost its status, so the restore may have finished long ago."""
    world = RestoreWorld()
    world.request_restore()
    copied = replace(world.seen(), copied=True)
    decision = decide_restore(copied, NOON)
    assert (decision.status.phase, decision.status.reason) == (RestorePhase.FAILED, "DocumentCopied")
    assert decision.actions == ()
    world.look()
    accepted = replace(world.seen(), copied=True)
    assert accepted.status.phase is RestorePhase.VALIDATING
    assert decide_restore(accepted, NOON).status.phase is RestorePhase.RUNNING


def test_a_run_still_held_after_a_day_is_discarded_as_waited_too_long() -> None:
    """A restore's run stays suspended ("held") that long if the manager crashes and restarts a day later."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    seen = world.seen()
    assert seen.run is not None
    assert seen.run.held
    decision = decide_restore(seen, NOON + DAY)
    assert decision.status.reason == "WaitedTooLong"
    assert decision.actions == (DiscardRun(name="restore-back"),)


def test_an_invalid_cluster_blocks_a_restore_only_if_it_needs_the_invalid_field() -> None:
    world = RestoreWorld()
    world.request_restore()
    seen = world.seen()
    assert seen.cluster is not None
    invalid = replace(seen, cluster=replace(seen.cluster, document=None))
    assert StartRestore(name="restore-back") in decide_restore(invalid, NOON).actions
    wrong = (Problem("spec.backup.target.bucket", "expected it"),)
    decision = decide_restore(replace(invalid, cluster_document=None, cluster_problems=wrong), NOON)
    assert (decision.status.reason, decision.actions) == ("ClusterInvalid", ())
    assert "spec.backup.target.bucket: expected it" in decision.status.message


def test_each_restore_preflight_reason_is_listed_in_the_errors_reference() -> None:
    section = PAGE.read_text().partition("## A restore's status")[2]
    documented = set(re.findall(r"^\| `(\w+)` \|", section, re.MULTILINE))
    source = Path(str(restore_preflight_module.__file__)).read_text()
    reasons = set(re.findall(r'reason="(\w+)"', source)) | {OPERATION_LOCKED}
    assert len(reasons) > 9
    assert reasons <= documented


def test_a_restore_that_locked_but_did_not_start_unlocks_when_an_upgrade_begins() -> None:
    """The operation that the restore now waits for must be able to proceed."""
    world = RestoreWorld()
    world.request_restore()
    world.dies_at = 4
    assert not world.survived(world.look)
    assert world.holder == "openbaorestore/back"
    world.configure({"status.upgrade": {}})
    world.look()
    assert (world.names, world.holder) == ([], "")


def test_a_restore_that_loses_the_race_for_the_lock_waits_without_starting() -> None:
    world = RestoreWorld()
    world.request_restore()
    world.meanwhile["save_lock"] = lambda: world.lock(UPGRADE)
    world.look()
    assert (world.names, world.holder, world.wake) == ([], UPGRADE.holder, world.time)
    world.look()
    assert (world.status().reason, world.names) == ("OperationLocked", [])


def test_restores_run_one_at_a_time_ordered_by_creation_time_then_name() -> None:
    world = RestoreWorld()
    late, first, second = (
        world.request_restore({"metadata.name": name, "metadata.uid": f"u-{name}"})
        for name in ("z", "a", "b")
    )
    world.settle()
    assert world.names == ["restore-a"]
    assert world.status(second).reason == "RestoreInProgress"
    assert "the OpenBaoRestore a is older" in world.status(second).message
    world.end(first, reason="RestoreRefused")
    world.settle()
    assert world.names == ["restore-a", "restore-b"]
    world.time += SECOND
    oldest = world.request_restore({"metadata.name": "0", "metadata.uid": "u-0"})
    world.end(second)
    world.settle()
    assert world.names == ["restore-a", "restore-b", "restore-z"], "by age before name"
    world.end(late)
    world.settle()
    world.end(oldest)
    world.settle()
    assert world.holder == ""


def test_a_restore_waits_for_a_running_one_whose_document_was_deleted() -> None:
    world = RestoreWorld()
    first = world.request_restore({"metadata.name": "first"})
    world.settle()
    world.restores.remove_document(first)
    world.request_restore()
    world.settle()
    assert (world.status().reason, world.names) == ("RestoreInProgress", ["restore-first"])
    assert "restore-first" in world.status().message


def test_a_recreated_restore_waits_for_the_old_run_of_its_name_then_starts_its_own() -> None:
    """The new document must not mistake the earlier document's run for its own."""
    world = RestoreWorld()
    world.request_restore({"metadata.uid": "one"})
    world.settle()
    world.restores.remove_document("one")
    world.request_restore({"metadata.uid": "two"})
    world.settle()
    assert world.status("two").reason == "RestoreInProgress"
    assert "an earlier restore of this name" in world.status("two").message
    assert len(world.names) == 1
    assert world.holder == "openbaorestore/back"
    world.restores.remove_document("two")
    world.request_restore({"metadata.uid": "one"})
    world.end("one")
    world.restores.remove_document("one")
    world.request_restore({"metadata.uid": "two"})
    world.settle()
    assert [uid for uid, _ in world.restores.started] == ["one", "two"]
    assert world.status("two").phase is RestorePhase.RUNNING


def test_a_restore_being_deleted_does_not_start_and_releases_its_lock() -> None:
    world = RestoreWorld()
    world.request_restore()
    world.dies_at = 4
    world.survived(world.look)
    world.restores.begin_removal(BACK)
    world.settle()
    assert (world.status().reason, world.names, world.holder) == ("BeingDeleted", [], "")


# --- overriding the lock -----------------------------------------------------------------------


def test_a_lock_override_takes_an_upgrades_lock_and_reports_it_in_event_and_condition() -> None:
    """The option exists for locks that a dead operation has left behind."""
    world = RestoreWorld()
    world.configure({"status.upgrade": {}})
    world.lock(UPGRADE)
    world.request_restore(FORCE)
    world.settle()
    assert (world.names, world.holder) == (["restore-back"], "openbaorestore/back")
    condition = world.status().condition("OperationLockOverride")
    assert condition is not None
    assert (condition.status, condition.reason) == ("True", "OperationLockOverridden")
    assert UPGRADE.holder in condition.message
    assert world.event_reasons().count("OperationLockOverride") == 1
    assert next(e for e in world.restores.events(BACK) if e.reason == "OperationLockOverride").warning


def test_no_override_is_reported_if_the_lock_was_released_before_it_was_taken() -> None:
    """The manager saves the override condition and crashes, and then the other holder releases the lock."""
    world = RestoreWorld()
    world.lock(UPGRADE)
    world.request_restore(FORCE)
    world.dies_at = 3  # crash before taking the lock
    assert not world.survived(world.look)
    assert world.status().condition("OperationLockOverride") is not None
    world.lock(None)
    world.settle()
    assert world.holder == "openbaorestore/back"
    assert world.status().condition("OperationLockOverride") is None
    assert "OperationLockOverride" not in world.event_reasons()


def test_a_lock_override_still_waits_for_a_live_backup_or_restore() -> None:
    """The override is only meant for locks whose holders are dead."""
    world = RestoreWorld()
    backup(world)
    world.lock(OperationLock(operation="Backup", holder="openbaocluster/backup"))
    world.request_restore(FORCE)
    world.look()
    assert (world.status().reason, world.holder) == ("BackupRunning", "openbaocluster/backup")

    world = RestoreWorld()
    world.configure({"spec.backup.schedule": "5 12 * * *"})
    world.look_at_cluster()
    world.time += 6 * MINUTE
    world.dies_at = 2  # crash after saving the attempt, before creating its run
    assert not world.survived(world.look_at_cluster)
    assert (world.clusters.started, world.holder) == ([], "openbaocluster/backup")
    world.request_restore(FORCE)
    world.look()
    assert (world.status().reason, world.holder) == ("BackupRunning", "openbaocluster/backup")

    world = RestoreWorld()
    world.time += MINUTE
    younger = world.request_restore({"metadata.name": "younger"})
    world.settle()
    seen = replace(world.seen(younger), name="back", created=NOON, run=None)
    assert seen.document is not None
    forced = replace(
        seen.document, spec=replace(seen.document.spec, force=True, override_operation_lock=True)
    )
    assert restore_preflight(seen, forced) == Blocked(
        reason="RestoreInProgress", message="the run restore-younger is not finished"
    )
    assert seen.cluster is not None
    seen = replace(seen, cluster=replace(seen.cluster, restore_runs=()))
    blocked = restore_preflight(seen, forced)
    assert blocked is not None
    assert blocked.reason == "OperationLocked"


# --- alongside another manager -----------------------------------------------------------------


@pytest.mark.parametrize("state", RunState)
def test_another_managers_run_of_the_same_name_blocks_a_restore_and_is_left_alone(state: RunState) -> None:
    """If that manager is already carrying out the restore, its status is not changed either."""
    world = RestoreWorld()
    world.request_restore()
    theirs = replace(world.seen(), conflicting_run=Run(name="restore-back", state=state, is_managed=False))
    decision = decide_restore(theirs, NOON)
    assert decision.status.reason == "AnotherManager"
    assert (decision.actions, [event.reason for event in decision.events]) == (
        (),
        ["RestoreValidationStarted"],
    )
    assert decision.lock is None
    running = replace(theirs, status=replace(theirs.status, phase=RestorePhase.RUNNING))
    decision = decide_restore(running, NOON)
    assert (decision.status, decision.actions) == (running.status, ())


# --- edited documents, which the OpenBao operator's CRD allows --------------------------------------


def test_a_restore_edited_while_waiting_fails_and_its_held_run_is_discarded() -> None:
    world = RestoreWorld()
    world.lock(UPGRADE)
    world.request_restore()
    world.settle()
    waiting = replace(world.seen(), generation=2)
    assert waiting.status.phase is RestorePhase.VALIDATING
    decision = decide_restore(waiting, NOON)
    assert (decision.status.phase, decision.status.reason) == (RestorePhase.FAILED, "DocumentChanged")
    assert "create a new document" in decision.status.message
    assert [event.reason for event in decision.events] == ["RestoreFailed"]
    assert decision.actions == ()
    held = replace(waiting, run=Run(name="restore-back", state=RunState.UNFINISHED, held=True))
    assert decide_restore(held, NOON).actions == (DiscardRun(name="restore-back"),)


def test_a_restore_edited_while_running_keeps_running_and_completes() -> None:
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    running = replace(world.seen(), generation=2)
    assert running.status.phase is RestorePhase.RUNNING
    decision = decide_restore(running, NOON)
    assert (decision.status.phase, decision.actions) == (RestorePhase.RUNNING, ())
    world.end()
    finished = decide_restore(replace(world.seen(), generation=2), world.time)
    assert finished.status.phase is RestorePhase.COMPLETED


def test_deleting_a_waiting_restore_is_reported_as_being_deleted_not_as_changed() -> None:
    """Kubernetes also increments the generation when it marks an object for deletion."""
    world = RestoreWorld()
    world.lock(UPGRADE)
    world.request_restore()
    world.settle()
    leaving = replace(world.seen(), generation=2, is_deleting=True)
    assert decide_restore(leaving, NOON).status.reason == "BeingDeleted"


def test_a_waiting_restore_marked_for_deletion_does_not_block_a_later_restore() -> None:
    """A finalizer may keep such a document around for a long time."""
    world = RestoreWorld()
    world.lock(UPGRADE)
    world.request_restore()
    world.settle()
    world.restores.begin_removal(BACK)
    assert world.cluster_seen().restore == ""
    world.time += MINUTE
    again = world.request_restore({"metadata.name": "again", "metadata.uid": "default/again"})
    world.lock(None)
    world.settle()
    assert (world.status().reason, world.status(again).phase) == ("BeingDeleted", RestorePhase.RUNNING)
