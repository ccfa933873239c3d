"""An accepted run that never started, or was deleted, is started again unless preflight now forbids it."""

from typing import Any

import pytest
from tests.core.reconcile.backup.world import World, at

from bao_backup.core.documents.status import OperationLock, StartRun
from bao_backup.core.reconcile.backup.observed import Blocked


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"spec__paused": True}, "Paused"),
        ({"suspend": True}, "Suspended"),
        ({"status__restore": {"name": "x"}}, "RestoreInProgress"),
        ({"metadata__annotations": {"openbao.org/restore-hold": "1"}}, "RestoreHold"),
        ({"status__breakGlass": {"active": True, "nonce": "1"}}, "BreakGlass"),
        ({"status__blueGreen": {"phase": "Promoting"}}, "UpgradeInProgress"),
    ],
)
def test_a_missing_run_fails_instead_of_restarting_if_preflight_now_blocks_it(
    change: dict[str, Any], reason: str
) -> None:
    """A backup was accepted, but its run does not exist, and the cluster is now paused or otherwise blocked.

    This is how a user stops a run and frees the lock: pause the cluster, then delete the Job.
    """
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.lost = ()
    world.edit(**change)
    world.until(at("01:02"))
    assert not world.started
    assert world.lock is None
    assert world.status.last_failure_reason == reason


def test_a_missing_run_is_retried_only_after_a_restore_releases_the_lock() -> None:
    """A backup was accepted, but its run was never created, and then a restore took the operation lock."""
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.lost = ()
    world.lock = OperationLock(operation="Restore", holder="openbaorestore/x")
    world.until(at("01:10"))
    assert not world.started
    assert world.lock.holder == "openbaorestore/x"
    assert world.status.last_failure_reason == "OperationLocked"
    world.lock = None
    world.until(at("01:20"))
    assert world.names == ["backup-prod-20261122-010000-r2"]


def test_a_manual_run_that_never_starts_fails_as_run_lost_and_frees_the_lock() -> None:
    world = World()
    world.lost = (StartRun,)
    world.trigger = "now"
    world.until(at("00:10"))
    assert world.lock is None
    assert world.status.last_failure_reason == "RunLost"


def test_an_error_creating_a_run_is_reported_and_fails_the_slot_if_it_persists() -> None:
    """This happens, for example, while an admission webhook is down."""
    world = World()
    world.lost = (StartRun,)
    world.start_error = Blocked(reason="KubernetesFailed", message="failed calling webhook jobs.example")
    world.until(at("01:01"))
    assert world.event_messages("BackupBlocked") == ["KubernetesFailed: failed calling webhook jobs.example"]
    waiting = world.status.waiting
    assert waiting is not None
    assert (waiting.slot, waiting.reason) == (at("01:00"), "KubernetesFailed")
    world.until(at("02:01"))
    assert world.status.last_failure_reason == "KubernetesFailed"
    assert world.status.consecutive_failures == 1
    world.lost, world.start_error = (), None
    world.settle()
    assert world.names == ["backup-prod-20261122-020000"]
    assert world.status.waiting is None


def test_in_a_terminating_namespace_no_run_starts_and_the_slot_fails() -> None:
    """Kubernetes allows no new objects in a namespace that is being deleted."""
    world = World()
    world.terminating = True
    world.until(at("02:30"))
    assert not world.started
    assert world.status.last_failure_reason == "NamespaceTerminating"
