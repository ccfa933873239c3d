"""The contract of the `RestoreRuntime` port, tested on every implementation."""

from collections.abc import Callable, Coroutine
from datetime import UTC, datetime
from typing import Any

import pytest
from msgspec.structs import replace
from tests.contracts.runtime.kubernetes_runtime import node_of_runs
from tests.contracts.runtime.restore_runtimes import CLUSTER, KEY, NAME, RUN, SAFETY, RestoreStage, stage

from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import BackupStatus, Condition, OperationLock
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.observed import DeleteRun, Observed, RecordEvent, Run, RunState
from bao_backup.core.reconcile.restore.observed import (
    DiscardRun,
    ObservedRestore,
    ReleaseRun,
    RestoreVersions,
    StartRestore,
)

__all__ = ["node_of_runs", "stage"]
NOW = datetime(2026, 11, 22, 2, 0, 5, tzinfo=UTC)
START = StartRestore(name=RUN)
STATUS = RestoreStatus(
    phase=RestorePhase.VALIDATING,
    start_time=NOW,
    completion_time=NOW,
    snapshot_key=KEY,
    snapshot_size=5,
    safety_backup_key=SAFETY,
    run_uid="5e3a",
    reason="OperationLocked",
    message="it waits",
    conditions=(
        Condition(
            type="RestoreComplete",
            status="False",
            reason="OperationLocked",
            message="it waits",
            last_transition_time=NOW,
            observed_generation=1,
        ),
    ),
)
OVER = replace(STATUS, phase=RestorePhase.FAILED)
LOCK = OperationLock(operation="Restore", holder=f"openbaorestore/{NAME}", message=RUN, acquired_at=NOW)
BACKUPS = OperationLock(operation="Backup", holder="openbaocluster/backup", message="x", acquired_at=NOW)


def look(stage: RestoreStage, uid: str = "") -> tuple[ObservedRestore, RestoreVersions]:
    """Return the observed state of the restore, and its versions."""
    return stage.do(stage.runtime.observe(uid or stage.uid))


def see(stage: RestoreStage, uid: str = "") -> ObservedRestore:
    """Return the observed state of the restore."""
    return look(stage, uid)[0]


def cluster(stage: RestoreStage) -> Observed:
    """Return the observed state of the cluster."""
    return stage.do(stage.clusters.observe(stage.cluster_uid))[0]


def save(stage: RestoreStage, status: RestoreStatus, uid: str = "") -> bool:
    """Save the status on top of the newest version, and return whether it was accepted."""
    return stage.do(stage.runtime.save(uid or stage.uid, look(stage, uid)[1], status))


def own_run(stage: RestoreStage) -> Run:
    """Return the restore's own run, which must exist."""
    run = see(stage).run
    assert run is not None
    return run


def begin(stage: RestoreStage, uid: str = "") -> None:
    """Create the restore's run, and release it."""
    restore = uid or stage.uid
    stage.do(stage.runtime.start(restore, START))
    run = see(stage, restore).run
    assert run is not None
    stage.do(stage.runtime.release(restore, ReleaseRun(name=RUN, uid=run.uid)))


# --- observe and save --------------------------------------------------------------------------


def test_a_new_restore_is_observed_with_its_document_and_cluster_but_no_status_or_run(
    stage: RestoreStage,
) -> None:
    observed = see(stage)
    assert (observed.namespace, observed.name, observed.uid) == (stage.namespace, NAME, stage.uid)
    assert observed.document is not None
    assert observed.document.spec.cluster == CLUSTER
    assert (observed.problems, observed.status, observed.is_deleting) == ((), RestoreStatus(), False)
    assert (observed.run, observed.conflicting_run) == (None, None)
    assert observed.cluster is not None
    assert observed.cluster == cluster(stage)
    assert (observed.cluster.name, observed.cluster.lock, observed.cluster.restore_runs) == (
        CLUSTER,
        None,
        (),
    )
    known = [(restore.name, restore.created) for restore in observed.cluster.restores or ()]
    assert known == [(NAME, observed.created)]


def test_an_invalid_restore_is_observed_with_its_problems_and_counts_as_unfinished(
    stage: RestoreStage,
) -> None:
    # An API server rejects most invalid documents, but does not check the range of a port in a URL.
    source = {"latest": True, "target": {"bucket": "backups", "endpoint": "https://s3.example:99999"}}
    uid = stage.request_restore("wrong", source=source)
    observed = see(stage, uid)
    assert observed.document is None
    assert [problem.path for problem in observed.problems] == ["spec.source.target.endpoint"]
    assert observed.cluster is not None
    assert {restore.name for restore in observed.cluster.restores or ()} == {NAME, "wrong"}


def test_observing_a_deleted_restore_raises_internal_error(stage: RestoreStage) -> None:
    stage.remove_document(stage.uid)
    with pytest.raises(InternalError):
        look(stage)


def test_a_saved_restore_status_survives_a_restart_and_is_replaced_by_the_next_save(
    stage: RestoreStage,
) -> None:
    assert save(stage, STATUS)
    assert see(stage).status == STATUS
    stage.again()
    observed = see(stage)
    assert observed.status == STATUS
    assert observed.document is not None
    assert observed.document.status == STATUS
    assert save(stage, RestoreStatus(message="less"))
    assert see(stage).status == RestoreStatus(message="less")


def test_saving_a_restore_status_with_a_stale_version_is_refused(stage: RestoreStage) -> None:
    _, versions = look(stage)
    assert stage.do(stage.runtime.save(stage.uid, versions, STATUS))
    assert not stage.do(stage.runtime.save(stage.uid, versions, RestoreStatus(message="older")))
    assert see(stage).status == STATUS


def test_saving_the_status_of_a_deleted_restore_is_refused_and_does_not_recreate_it(
    stage: RestoreStage,
) -> None:
    _, versions = look(stage)
    stage.remove_document(stage.uid)
    assert not stage.do(stage.runtime.save(stage.uid, versions, STATUS))
    stage.again()
    assert cluster(stage).restores == ()


def test_saving_a_final_phase_removes_the_restore_from_the_clusters_unfinished_list(
    stage: RestoreStage,
) -> None:
    assert save(stage, OVER)
    assert cluster(stage).restores == ()
    stage.again()
    assert cluster(stage).restores == ()


# --- the lock ----------------------------------------------------------------------------------


def test_save_lock_sets_and_clears_the_clusters_lock_and_keeps_its_backup_status(stage: RestoreStage) -> None:
    """The restore and the cluster observe the same lock, and it survives a restart of the manager."""
    status = BackupStatus(last_attempt_time=NOW, consecutive_failures=3)
    _, version = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert stage.do(stage.clusters.save(stage.cluster_uid, version, status, None))
    for lock in (LOCK, None, LOCK):
        assert stage.do(stage.runtime.save_lock(stage.uid, look(stage)[1], lock))
        observed = see(stage).cluster
        assert observed is not None
        assert observed.lock == cluster(stage).lock == lock
        assert cluster(stage).status == status
    stage.again()
    assert cluster(stage).lock == LOCK


def test_when_a_backup_and_a_restore_race_for_the_lock_the_later_write_is_refused(
    stage: RestoreStage,
) -> None:
    _, versions = look(stage)
    _, version = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert stage.do(stage.clusters.save(stage.cluster_uid, version, BackupStatus(), BACKUPS))
    assert not stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))
    assert cluster(stage).lock == BACKUPS
    _, version = stage.do(stage.clusters.observe(stage.cluster_uid))
    assert stage.do(stage.runtime.save_lock(stage.uid, look(stage)[1], LOCK))
    assert not stage.do(stage.clusters.save(stage.cluster_uid, version, BackupStatus(), BACKUPS))
    assert cluster(stage).lock == LOCK


def test_saving_the_restore_status_does_not_make_the_version_for_the_lock_stale(stage: RestoreStage) -> None:
    """The versions of one observation must be valid for both writes: first the status, then the lock."""
    _, versions = look(stage)
    assert stage.do(stage.runtime.save(stage.uid, versions, STATUS))
    assert stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))


def test_a_restore_without_its_cluster_saves_its_status_but_cannot_lock_or_start(stage: RestoreStage) -> None:
    stage.remove_cluster()
    observed, versions = look(stage)
    assert (observed.cluster, observed.run) == (None, None)
    assert not stage.do(stage.runtime.save_lock(stage.uid, versions, LOCK))
    assert save(stage, STATUS)
    assert see(stage).status == STATUS
    with pytest.raises(InternalError):
        stage.do(stage.runtime.start(stage.uid, START))
    assert stage.begun() == 0


# --- runs --------------------------------------------------------------------------------------


def test_starting_a_restore_run_again_creates_no_second_run_even_after_a_restart(stage: RestoreStage) -> None:
    """The cluster observes the run among its restore runs, and not among its backups."""
    stage.do(stage.runtime.start(stage.uid, START))
    stage.do(stage.runtime.start(stage.uid, START))
    assert stage.begun() == 1
    stage.again()
    stage.do(stage.runtime.start(stage.uid, START))
    assert stage.begun() == 1
    run = own_run(stage)
    assert (run.name, run.state, run.is_managed, run.result) == (RUN, RunState.UNFINISHED, True, None)
    assert cluster(stage).restore_runs == (run,)
    assert cluster(stage).runs == (), "it is no backup"


def test_a_successful_restore_run_reports_its_result_and_is_not_started_again(stage: RestoreStage) -> None:
    begin(stage)
    stage.end(well=True)
    run = own_run(stage)
    assert run.state is RunState.FINISHED
    assert run.result is not None
    assert run.result.succeeded
    assert (run.result.key, run.result.size, run.result.safety_key) == (KEY, 5, SAFETY)
    stage.do(stage.runtime.start(stage.uid, START))
    assert stage.begun() == 1
    stage.again()
    assert own_run(stage) == run


def test_a_restore_run_that_finishes_without_a_result_fails_with_exit_code_9(stage: RestoreStage) -> None:
    """Exit code 9 means that it is unknown whether the server applied the snapshot."""
    begin(stage)
    stage.end(well=False)
    run = own_run(stage)
    assert run.state is RunState.FINISHED
    assert run.result is not None
    assert not run.result.succeeded
    assert run.result.exit_code == 9


def test_a_restore_run_removed_from_outside_is_no_longer_observed(stage: RestoreStage) -> None:
    stage.do(stage.runtime.start(stage.uid, START))
    stage.remove_run()
    assert see(stage).run is None
    assert cluster(stage).restore_runs == ()


def test_delete_run_hides_a_finished_restore_run_which_is_then_not_started_again(
    stage: RestoreStage,
) -> None:
    """The call has no effect while the run is in progress, and repeating it is not an error."""
    begin(stage)
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=RUN)))
    assert own_run(stage).state is RunState.UNFINISHED, "not while it is under way"
    stage.end(well=True)
    for _ in range(2):
        stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=RUN)))
        observed = see(stage)
        assert (observed.run, observed.conflicting_run) == (None, None)
        assert cluster(stage).restore_runs == ()
    stage.do(stage.runtime.start(stage.uid, START))
    assert stage.begun() == 1
    stage.again()
    assert see(stage).run is None
    assert cluster(stage).restore_runs == ()


def test_deleting_or_discarding_a_nonexistent_restore_run_is_not_an_error(stage: RestoreStage) -> None:
    stage.do(stage.runtime.delete_run(stage.uid, DeleteRun(name=RUN)))
    stage.do(stage.runtime.discard(stage.uid, DiscardRun(name=RUN)))
    assert see(stage).run is None


# --- held (suspended) runs ---------------------------------------------------------------------


def test_a_restore_run_starts_suspended_and_is_released_only_by_its_own_uid(stage: RestoreStage) -> None:
    """Releasing is idempotent. The old uid does not release a later run of the same name."""
    stage.do(stage.runtime.start(stage.uid, START))
    run = own_run(stage)
    assert (run.state, run.held, bool(run.uid)) == (RunState.UNFINISHED, True, True)
    assert cluster(stage).restore_runs == (run,)
    stage.do(stage.runtime.release(stage.uid, ReleaseRun(name=RUN, uid="another")))
    assert own_run(stage).held
    for _ in range(2):
        stage.do(stage.runtime.release(stage.uid, ReleaseRun(name=RUN, uid=run.uid)))
        assert own_run(stage) == replace(run, held=False)
        assert cluster(stage).restore_runs == (replace(run, held=False),)
    stage.again()
    assert own_run(stage) == replace(run, held=False)
    stage.remove_run()
    stage.do(stage.runtime.release(stage.uid, ReleaseRun(name=RUN, uid=run.uid)))
    stage.do(stage.runtime.start(stage.uid, START))
    assert own_run(stage).uid != run.uid
    stage.do(stage.runtime.release(stage.uid, ReleaseRun(name=RUN, uid=run.uid)))
    assert own_run(stage).held


def until_gone(stage: RestoreStage, remove: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Call `remove` until the cluster has no restore run.

    A concurrent change of the run makes a removal fail, so it is retried.
    """
    for _ in range(20):
        stage.do(remove())
        if cluster(stage).restore_runs == ():
            return
    raise AssertionError("it is there still")


def test_a_suspended_restore_run_can_be_discarded_but_a_released_one_is_kept(stage: RestoreStage) -> None:
    """Its own restore, its cluster and a new restore of the same name can each remove a suspended run."""
    for _ in range(2):
        stage.do(stage.runtime.start(stage.uid, START))
        until_gone(stage, lambda: stage.runtime.discard(stage.uid, DiscardRun(name=RUN)))
    stage.do(stage.runtime.start(stage.uid, START))
    until_gone(stage, lambda: stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
    stage.do(stage.runtime.start(stage.uid, START))
    stage.remove_document(stage.uid)
    uid = stage.request_restore()
    namesake = see(stage, uid).conflicting_run
    assert namesake is not None
    assert (namesake.held, namesake.is_managed) == (True, True)
    until_gone(stage, lambda: stage.runtime.discard(uid, DiscardRun(name=RUN)))
    assert see(stage, uid).conflicting_run is None
    begin(stage, uid)
    stage.do(stage.runtime.discard(uid, DiscardRun(name=RUN)))
    stage.do(stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
    run = see(stage, uid).run
    assert run is not None
    assert not run.held


# --- deleted and recreated documents -----------------------------------------------------------


def test_a_run_continues_after_its_restore_is_deleted_and_can_be_deleted_once_done(
    stage: RestoreStage,
) -> None:
    """The run belongs to the cluster, so the cluster's runtime observes its result and can delete it."""
    begin(stage)
    stage.remove_document(stage.uid)
    observed = cluster(stage)
    assert observed.restores == ()
    assert [(run.name, run.state) for run in observed.restore_runs] == [(RUN, RunState.UNFINISHED)]
    stage.do(stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
    assert len(cluster(stage).restore_runs) == 1, "not while it is under way"
    stage.again()
    stage.end(well=True)
    (run,) = cluster(stage).restore_runs
    assert run.result is not None
    assert run.result.safety_key == SAFETY
    for _ in range(2):
        stage.do(stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
        assert cluster(stage).restore_runs == ()


@pytest.mark.parametrize("forgotten", [False, True])
def test_a_recreated_restore_starts_its_run_only_after_the_old_run_is_discarded(
    stage: RestoreStage, *, forgotten: bool
) -> None:
    """The run of the deleted document with the same name is observed as a conflicting run.

    That run is already in progress, so it can be discarded only after it has finished. Once the new restore's
    own run is in progress, discarding it has no effect.
    """
    begin(stage)
    stage.remove_document(stage.uid)
    uid = stage.request_restore()
    assert uid != stage.uid
    observed = see(stage, uid)
    assert observed.run is None
    assert observed.conflicting_run is not None
    assert (observed.conflicting_run.name, observed.conflicting_run.state) == (RUN, RunState.UNFINISHED)
    for action in (DiscardRun(name=RUN), DiscardRun(name="restore-other")):
        stage.do(stage.runtime.discard(uid, action))
    stage.do(stage.runtime.start(uid, START))
    assert stage.begun() == 1
    assert see(stage, uid).run is None

    stage.end(well=True)
    if forgotten:
        stage.do(stage.clusters.delete_run(stage.cluster_uid, DeleteRun(name=RUN)))
    stage.again()
    observed = see(stage, uid)
    assert (observed.run, observed.conflicting_run and observed.conflicting_run.state) == (
        None,
        RunState.FINISHED,
    )
    for _ in range(2):
        stage.do(stage.runtime.discard(uid, DiscardRun(name=RUN)))
        assert see(stage, uid).conflicting_run is None
    begin(stage, uid)
    assert stage.begun() == 2
    for _ in range(2):
        stage.do(stage.runtime.discard(uid, DiscardRun(name=RUN)))
        run = see(stage, uid).run
        assert run is not None, "a restore's own run is not discarded"
        assert run.state is RunState.UNFINISHED
    stage.end(well=True)
    stage.do(stage.runtime.discard(uid, DiscardRun(name=RUN)))
    run = see(stage, uid).run
    assert run is not None
    assert run.state is RunState.FINISHED


# --- events ------------------------------------------------------------------------------------


def test_recorded_events_appear_on_the_restore_in_order(stage: RestoreStage) -> None:
    first = RecordEvent(reason="RestoreStarted", message="restore-back")
    second = RecordEvent(reason="RestoreFailed", message="it is over", warning=True)
    for event in (first, second):
        stage.do(stage.runtime.record_event(stage.uid, event))
    assert stage.recorded_events(stage.uid) == [first, second]
