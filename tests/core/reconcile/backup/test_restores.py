"""A cluster's backup reconciliation waits for restores, and releases their stale locks."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.world import World, at
from tests.core.reconcile.restore.world import BACK, CLUSTER, MINUTE, SECOND, RestoreWorld

from bao_backup.core.documents.restore import RestorePhase
from bao_backup.core.documents.status import OperationLock, StartRun
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import DeleteRun, Observed, Run, RunState

LOCK = OperationLock(operation="Restore", holder="openbaorestore/back", message="restore-back")


def test_a_restores_lock_is_released_when_it_has_no_document_and_no_run() -> None:
    world = RestoreWorld()
    world.lock(LOCK)
    world.look_at_cluster()
    assert world.holder == ""


def test_a_restore_keeps_its_lock_while_it_may_still_be_unfinished() -> None:
    """The lock stays if the restore's document or run is unfinished, or the runtime cannot see restores."""
    world = RestoreWorld()
    world.request_restore()
    world.lock(LOCK)
    world.look_at_cluster()
    assert world.holder == LOCK.holder, "its document is unfinished"

    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.restores.remove_document(BACK)
    world.settle()
    assert world.holder == LOCK.holder, "its run is unfinished"

    without = World()
    without.lock = LOCK
    without.settle()
    assert without.lock == LOCK, "a runtime without documents of restores"


def test_a_restore_lock_with_an_unrecognised_holder_is_not_released_as_stale() -> None:
    """The holders include an upgrade, and names that merely resemble a restore's."""
    for holder in ("openbaocluster/upgrade", "openbaorestore", "another/openbaorestore/back"):
        world = RestoreWorld()
        world.lock(OperationLock(operation="Restore", holder=holder))
        world.look_at_cluster()
        assert world.holder == holder


def test_a_restores_lock_is_released_only_after_its_final_phase_is_saved() -> None:
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end()
    world.look_at_cluster()
    assert world.holder == LOCK.holder
    world.dies_at = 2  # crash after saving the final phase, before releasing the lock
    assert not world.survived(world.look)
    assert (world.status().phase, world.holder) == (RestorePhase.COMPLETED, LOCK.holder)
    world.look_at_cluster()
    assert world.holder == ""


@pytest.mark.parametrize("deleted", [False, True])
def test_a_slot_waits_for_a_running_restore_and_starts_when_it_finishes(*, deleted: bool) -> None:
    """This holds even if the restore's document is deleted in the meantime."""
    world = RestoreWorld()
    world.configure({"spec.backup.schedule": "5 12 * * *"})
    world.look_at_cluster()
    world.request_restore()
    world.settle()
    if deleted:
        world.restores.remove_document(BACK)
    world.time += 6 * MINUTE
    world.settle()
    waiting = world.clusters.status(CLUSTER).waiting
    assert waiting is not None
    assert waiting.reason == "RestoreInProgress"
    assert world.clusters.started == []
    if deleted:
        world.clusters.end_restore(CLUSTER, "restore-back", None)
    else:
        world.end()
    world.time += SECOND
    world.settle()
    assert [run.name for _, run in world.clusters.started] == ["backup-prod-20261122-120500"]
    assert world.holder == "openbaocluster/backup"
    assert world.cluster_seen().restore_runs == ()


def test_cluster_reconciliation_deletes_a_finished_restore_run_whose_document_is_gone() -> None:
    """While the document is unfinished, the run is left for the restore's own reconciliation."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end()
    world.look_at_cluster()
    assert len(world.cluster_seen().restore_runs) == 1
    world.restores.remove_document(BACK)
    world.look_at_cluster()
    assert (world.cluster_seen().restore_runs, world.holder) == ((), "")


def test_another_managers_restore_keeps_its_lock_while_running_and_is_not_deleted() -> None:
    """Its lock looks like one of ours, and is released once its run has finished."""
    world = World()
    world.restores = ()
    world.restore_runs = (Run(name="restore-back", state=RunState.UNFINISHED, is_managed=False),)
    world.lock = LOCK
    world.settle()
    assert [world.lock] == [LOCK]
    world.restore_runs = (Run(name="restore-back", state=RunState.FINISHED, is_managed=False),)
    world.settle()
    assert [world.lock] == [None]
    assert world.forgotten == set()


def test_a_lost_backup_start_is_not_repeated_once_a_restore_is_running() -> None:
    """The backup was accepted, but its run was never created. The attempt fails as RestoreInProgress."""
    world = World()
    world.settle()
    world.lost = (StartRun,)
    world.now = at("01:00")
    world.round()
    assert world.status.attempt is not None
    assert world.started == []
    world.lost = ()
    world.restores = ()
    world.restore_runs = (Run(name="restore-gone", state=RunState.UNFINISHED),)
    world.round()
    assert world.started == []
    assert world.status.last_failure_reason == "RestoreInProgress"


def test_a_finished_restore_run_is_kept_while_restore_documents_cannot_be_read() -> None:
    """Its document may reappear without a final status, and would then run again if the Job were gone."""
    over = Run(name="restore-back", state=RunState.FINISHED)
    seen = Observed(namespace="default", name="prod", uid="uid", restore_runs=(over,))
    assert DeleteRun(name=over.name) not in decide(seen, at("01:00")).actions
    assert DeleteRun(name=over.name) in decide(replace(seen, restores=()), at("01:00")).actions
