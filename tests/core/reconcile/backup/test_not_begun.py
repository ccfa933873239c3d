"""Runs that were accepted and never began, or were removed: started again, but not against preflight."""

from __future__ import annotations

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
def test_a_run_that_was_removed_is_not_started_again_against_preflight(
    change: dict[str, Any], reason: str
) -> None:
    """Pausing a cluster and deleting its Job stops the run; the lock is free."""
    world = World()
    world.lost = (StartRun,)
    world.until(at("01:00"))
    world.lost = ()
    world.edit(**change)
    world.until(at("01:02"))
    assert not world.started
    assert world.lock is None
    assert world.status.last_failure_reason == reason


def test_a_run_does_not_start_again_under_the_lock_of_another() -> None:
    """A restore that took the lock is not disturbed; the slot is tried again after it."""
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


def test_a_request_whose_run_is_nowhere_is_given_up() -> None:
    """It holds the lock for minutes, not for ever."""
    world = World()
    world.lost = (StartRun,)
    world.trigger = "now"
    world.until(at("00:10"))
    assert world.lock is None
    assert world.status.last_failure_reason == "RunLost"


def test_a_run_that_cannot_be_created_waits_for_the_reason() -> None:
    """For example while an admission webhook is down: reported at once, and as a failure if it lasts."""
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


def test_in_a_namespace_that_is_being_deleted_no_run_starts() -> None:
    """Nothing can be created in it; each slot is missed for that reason."""
    world = World()
    world.terminating = True
    world.until(at("02:30"))
    assert not world.started
    assert world.status.last_failure_reason == "NamespaceTerminating"
