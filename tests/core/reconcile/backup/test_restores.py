"""How a cluster's own round handles restores: it releases their stale locks, and waits for them."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.world import World, at
from tests.core.reconcile.restore.world import BACK, CLUSTER, MINUTE, SECOND, RestoreWorld

from bao_backup.core.documents.restore import RestorePhase
from bao_backup.core.documents.status import OperationLock, StartRun
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import DeleteRun, Observed, Run, RunState

LOCK = OperationLock(operation="Restore", holder="openbaorestore/back", message="restore-back")


def test_a_lock_that_a_restore_left_is_given_back() -> None:
    """There is no document or run of that name, so the lock has no meaning at any time."""
    world = RestoreWorld()
    world.lock(LOCK)
    world.look_at_cluster()
    assert world.holder == ""


def test_a_restore_that_is_not_known_to_be_over_keeps_its_lock() -> None:
    """Its document or its run is unfinished, or documents cannot be read."""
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


def test_another_kind_of_lock_is_never_given_back() -> None:
    """Not an upgrade's, and not one whose holder only starts like a restore's."""
    for holder in ("openbaocluster/upgrade", "openbaorestore", "another/openbaorestore/back"):
        world = RestoreWorld()
        world.lock(OperationLock(operation="Restore", holder=holder))
        world.look_at_cluster()
        assert world.holder == holder


def test_an_end_is_written_before_the_lock_goes() -> None:
    """Neither round releases the lock before the end is in the status."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end()
    world.look_at_cluster()
    assert world.holder == LOCK.holder
    world.dies_at = 2  # the end is written, the lock is not
    assert not world.survived(world.look)
    assert (world.status().phase, world.holder) == (RestorePhase.COMPLETED, LOCK.holder)
    world.look_at_cluster()
    assert world.holder == ""


@pytest.mark.parametrize("deleted", [False, True])
def test_a_slot_waits_for_a_restore(*, deleted: bool) -> None:
    """Even for one whose document is deleted; the slot runs as soon as the restore ended."""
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


def test_a_run_of_a_restore_that_is_gone_is_forgotten() -> None:
    """Only the cluster reports its end; a run with an unfinished document is left to that document."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end()
    world.look_at_cluster()
    assert len(world.cluster_seen().restore_runs) == 1
    world.restores.remove_document(BACK)
    world.look_at_cluster()
    assert (world.cluster_seen().restore_runs, world.holder) == ((), "")


def test_another_managers_restore_is_not_touched() -> None:
    """Its lock has the same form: it stays while its run exists, and its run is not forgotten."""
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


def test_a_lost_start_of_a_backup_is_not_made_up_for_beside_a_restore() -> None:
    """If a restore started in between, the attempt is reported as not begun."""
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


def test_no_end_is_forgotten_while_nobody_can_see_documents() -> None:
    """Its document may return without its end: it would start again after its Job is deleted."""
    over = Run(name="restore-back", state=RunState.FINISHED)
    seen = Observed(namespace="default", name="prod", uid="uid", restore_runs=(over,))
    assert DeleteRun(name=over.name) not in decide(seen, at("01:00")).actions
    assert DeleteRun(name=over.name) in decide(replace(seen, restores=()), at("01:00")).actions
