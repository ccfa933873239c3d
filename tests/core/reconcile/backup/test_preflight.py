"""The preflight checks before a run: which states block it, with which reason, and in which order."""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

import pytest
from msgspec.structs import replace
from tests.core.documents.samples import document

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.reconcile.backup.observed import Health, Observed, Run, RunState, UnfinishedRestore
from bao_backup.core.reconcile.backup.preflight import preflight

RUNNING = {"spec.backup.tokenSecretRef": {"name": "token"}, "status.phase": "Running"}
OURS = OperationLock(operation="Backup", holder=LOCK_HOLDER)
UPGRADE = OperationLock(operation="Upgrade", holder="openbaocluster/upgrade")
UNFINISHED = Run(name="backup-prod-x", state=RunState.UNFINISHED)
FINISHED = Run(name="backup-prod-x", state=RunState.FINISHED)
THEIRS = Run(name="backup-prod-y", state=RunState.UNFINISHED, is_managed=False)
HALTED = {"active": True, "nonce": "n"}
SEALED = Health(ready=False, reason="Sealed", message="every node is sealed")


def observed(changes: Mapping[str, Any] | None = None, **more: Any) -> Observed:
    """Return an observation of a running cluster with a login, blocked by nothing but the given changes."""
    parsed = parse_cluster(document({**RUNNING, **(changes or {})}), strict=True)
    return Observed(**{"namespace": "default", "name": "prod", "uid": "uid", "document": parsed, **more})


READY: dict[str, Observed] = {
    "nothing is in the way": observed(),
    "nobody writes the phase of a server that nobody manages": observed(
        {"spec.connection": {"addresses": ["https://bao:8200"]}, "status.phase": ""}
    ),
    "a restore is history": observed({"status.restore": {"restartCompletedAt": "2026-01-05T03:00:00Z"}}),
    "a blue-green upgrade is over": observed({"status.blueGreen": {"phase": "Idle", "blueRevision": "a"}}),
    "break-glass is over": observed({"status.breakGlass": {"active": False, "nonce": "n"}}),
    "break-glass is acknowledged": observed({"status.breakGlass": HALTED, "spec.breakGlassAck": "n"}),
    "the hold is empty": observed({"metadata.annotations": {"openbao.org/restore-hold": ""}}),
    "a status of another form": observed({"status.blueGreen": [1], "status.breakGlass": "x"}),
    "the lock is ours": observed(lock=OURS),
    "its runs have ended": observed(runs=(FINISHED,)),
    "the login comes from selfInit": observed(
        {"spec.backup.tokenSecretRef": None, "spec.selfInit": {"oidc": {"enabled": True}}}
    ),
    "the server was asked": observed(can_probe_health=True, health=Health(ready=True)),
}
BLOCKED: dict[str, Observed] = {
    "InvalidDocument": observed(document=None, problems=(Problem("spec.backup.schedule", "expected it"),)),
    "NotConfigured": observed({"spec.backup": None}),
    "Paused": observed({"spec.paused": True}),
    "Suspended": observed({"spec.backup.suspend": True}),
    "AuthenticationRequired": observed({"spec.backup.tokenSecretRef": None}),
    "ClusterNotRunning": observed({"status.phase": "BackingUp"}),
    "UpgradeInProgress": observed({"status.upgrade": {"targetVersion": "2.5.0"}}),
    "RestoreInProgress": observed({"status.restore": {"name": "x"}}),
    "RestoreHold": observed({"metadata.annotations": {"openbao.org/restore-hold": "uid"}}),
    "BreakGlass": observed({"status.breakGlass": HALTED, "spec.breakGlassAck": "an earlier one"}),
    "OperationLocked": observed(lock=UPGRADE),
    "BackupRunning": observed(runs=(FINISHED, UNFINISHED)),
    "AnotherManager": observed(runs=(THEIRS,)),
    "TooManyRuns": observed(has_capacity=False),
    "ManagerStopping": observed(stopping=True),
    "Sealed": observed(can_probe_health=True, health=SEALED),
    "HealthUnknown": observed(can_probe_health=True),
}


@pytest.mark.parametrize("case", READY.values(), ids=READY)
def test_scheduled_and_manual_runs_pass_preflight_when_nothing_blocks_them(case: Observed) -> None:
    assert preflight(case, Trigger.SCHEDULED) is None
    assert preflight(case, Trigger.MANUAL) is None


@pytest.mark.parametrize(("reason", "case"), BLOCKED.items(), ids=BLOCKED)
def test_preflight_blocks_a_scheduled_backup_with_a_reason_that_names_the_obstacle(
    reason: str, case: Observed
) -> None:
    """The obstacles include a paused cluster, an upgrade, another holder's lock and a sealed server."""
    blocked = preflight(case, Trigger.SCHEDULED)
    assert blocked is not None
    assert blocked.reason == reason
    assert blocked.message


@pytest.mark.parametrize("reason", BLOCKED)
def test_a_manual_backup_ignores_suspend_but_is_blocked_by_the_other_tested_obstacles(reason: str) -> None:
    """These include a paused cluster, an upgrade, another holder's lock and a sealed server."""
    blocked = preflight(BLOCKED[reason], Trigger.MANUAL)
    assert (blocked is None) == (reason == "Suspended")


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"status.blueGreen": {"phase": "Promoting"}}, "UpgradeInProgress"),
        ({"status.blueGreen": {"phase": "RollingBack"}}, "UpgradeInProgress"),
        ({"status.breakGlass": {"active": True}}, "BreakGlass"),
        ({"metadata.annotations": {"kubebao.org/restore-hold": "uid"}}, "RestoreHold"),
    ],
)
def test_a_manual_run_is_blocked_by_a_blue_green_upgrade_break_glass_or_a_kubebao_hold(changes, reason):
    assert preflight(observed(changes), Trigger.MANUAL).reason == reason


def test_six_preflight_messages_name_the_cause_that_blocks_a_backup() -> None:
    """The causes are an invalid field, the phase, a lock holder, two kinds of running backup, and a seal."""
    words = {
        "InvalidDocument": "spec.backup.schedule: expected it",
        "ClusterNotRunning": "status.phase is BackingUp, not Running",
        "OperationLocked": "openbaocluster/upgrade holds the operation lock for Upgrade",
        "BackupRunning": "the run backup-prod-x is still in progress",
        "AnotherManager": "another manager's backup backup-prod-y is still in progress",
        "Sealed": "every node is sealed",
    }
    for reason, expected in words.items():
        blocked = preflight(BLOCKED[reason], Trigger.SCHEDULED)
        assert blocked is not None
        assert blocked.message == expected


@pytest.mark.parametrize("phase", ["Failed", "Upgrading", "Initializing"])
def test_with_spec_connection_a_phase_other_than_running_still_blocks_a_run(phase: str) -> None:
    """`spec.connection` is only meant to make an empty phase acceptable."""
    connection = {"spec.connection": {"addresses": ["https://bao:8200"]}}
    blocked = preflight(observed({**connection, "status.phase": phase}), Trigger.SCHEDULED)
    assert blocked is not None
    assert (blocked.reason, blocked.message) == ("ClusterNotRunning", f"status.phase is {phase}, not Running")
    assert preflight(observed({**connection, "status.phase": "Running"}), Trigger.SCHEDULED) is None


def test_an_empty_phase_and_an_unfinished_restore_each_block_a_run() -> None:
    """The OpenBao operator writes the phase as soon as a cluster runs, so one without it never started."""
    blocked = preflight(observed({"status.phase": ""}), Trigger.SCHEDULED)
    assert blocked is not None
    assert (blocked.reason, blocked.message) == ("ClusterNotRunning", "status.phase is empty, not Running")
    monday = UnfinishedRestore(name="back-to-monday", created=datetime(2026, 11, 23, tzinfo=UTC))
    blocked = preflight(observed(restores=(monday,)), Trigger.SCHEDULED)
    assert blocked is not None
    assert blocked.reason == "RestoreInProgress"
    assert "back-to-monday" in blocked.message


def test_a_restore_run_blocks_backups_until_it_finishes_even_without_its_document() -> None:
    """The run itself must block them, since deleting its document does not stop it."""
    run = Run(name="restore-gone", state=RunState.UNFINISHED)
    blocked = preflight(observed(restores=(), restore_runs=(run,)), Trigger.SCHEDULED)
    assert blocked is not None
    assert (blocked.reason, blocked.message) == (
        "RestoreInProgress",
        "the run restore-gone is still in progress",
    )
    over = replace(run, state=RunState.FINISHED)
    assert preflight(observed(restores=(), restore_runs=(over,)), Trigger.SCHEDULED) is None


def test_preflight_reports_suspend_before_the_phase_and_the_phase_before_a_lock() -> None:
    """When several things block a backup, preflight should report the one to act on first."""
    blocked = preflight(
        observed({"spec.backup.suspend": True, "status.phase": "Failed"}, lock=UPGRADE, runs=(THEIRS,)),
        Trigger.SCHEDULED,
    )
    assert blocked is not None
    assert blocked.reason == "Suspended"
    blocked = preflight(
        observed({"status.phase": "Failed"}, lock=UPGRADE, has_capacity=False), Trigger.SCHEDULED
    )
    assert blocked is not None
    assert blocked.reason == "ClusterNotRunning"


def test_a_malformed_operation_lock_blocks_a_run_like_another_holders_lock() -> None:
    parsed = parse_cluster(document({**RUNNING, "status.operationLock": "held"}), strict=True)
    blocked = preflight(observed(document=parsed, lock=parsed.status.operation_lock), Trigger.SCHEDULED)
    assert blocked is not None
    assert blocked.reason == "OperationLocked"
