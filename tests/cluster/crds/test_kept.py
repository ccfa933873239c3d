"""On a real API server, our CRDs preserve other programs' fields, and make restores immutable."""

import json
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from tests.cluster.crds.server import Server, collection, with_our_crds
from tests.core.documents.restore_cases import KEY, S
from tests.core.documents.samples import document, restore_document
from tests.harness.client import Answer
from tests.harness.kubernetes.control_plane import ControlPlane
from tests.harness.kubernetes.existing_documents import sample_documents

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.documents.status import (
    ActiveMaintenance,
    Attempt,
    BackupStatus,
    CheckAttempt,
    Condition,
    EarlierFailure,
    FinishedMaintenance,
    LatestSnapshot,
    MaintenanceStatus,
    ObservedSchedule,
    OperationLock,
    RepeatedSlots,
    RunWarnings,
    SuccessfulBackup,
    TargetStatus,
    WaitingSlot,
)
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.core.targets.emptied import KnownHoldings

pytestmark = pytest.mark.servers


@pytest.fixture
def server(control_plane: ControlPlane) -> Server:
    """The API server with our CRDs."""
    return with_our_crds(control_plane)


# --- fields of other programs ------------------------------------------------------------------


def test_the_existing_operators_sample_documents_are_stored_without_losing_a_field(server: Server) -> None:
    """A real API server with our CRDs stores the specs of the OpenBao operator's samples."""
    for what in sample_documents():
        assert server.create(what, strict=True).status == 201
        assert missing(what["spec"], server.stored(what)["spec"]) == []


def test_unknown_fields_from_later_versions_of_the_existing_operator_are_preserved(server: Server) -> None:
    changes = {
        "spec.tls": {"mode": "ACME"},
        "spec.network.api": {"port": 1},
        "spec.selfInit.oidc.later": [1],
        "spec.upgrade.blueGreen.later": {"a": None},
        "spec.restore.later": True,
        "spec.backup.restoreTest": {"everySuccessfulBackups": 3, "clusterTemplate": {"version": "2.7.0"}},
    }
    what = document(changes)
    assert missing(what["spec"], server.stored(what)["spec"]) == []


def missing(written: Any, stored: Any, path: str = "spec") -> list[str]:
    """Return the paths of the fields that were not stored unchanged."""
    if isinstance(written, dict) and isinstance(stored, dict):
        return [
            place
            for name, value in written.items()
            for place in missing(value, stored.get(name), f"{path}.{name}")
        ]
    return [] if written == stored else [path]


@pytest.mark.parametrize(
    "path", ["spec.backup.shedule", "spec.backup.target.pathprefix", "spec.connection.x"]
)
def test_a_misspelt_field_is_refused_by_strict_validation_and_otherwise_dropped(
    server: Server, path: str
) -> None:
    """An API server with our CRDs is sent the cluster document. Strict validation is kubectl's default."""
    what = document({"spec.connection.addresses": ["https://bao:8200"], path: "x"})
    answer = server.create(what, strict=True)
    assert answer.status == 400
    assert f'unknown field "{path}"' in answer.json()["message"]
    right = document({"spec.connection.addresses": ["https://bao:8200"]})
    assert server.stored(what)["spec"] == server.stored(right)["spec"]


def test_other_programs_status_fields_are_preserved_beside_ours(server: Server) -> None:
    what = document({"metadata.name": "status-of-others"})
    status = {
        "phase": "Rewinding",
        "conditions": [{"type": "Available", "status": "True"}],
        "restore": {"name": "r"},
        "operationLock": {"operation": "Backup", "holder": "x", "later": 1},
        "backup": {
            "lastBackupTime": "2026-11-22T02:00:00Z",
            "conditions": [{"type": "BackupReady", "status": "True", "reason": "Ready", "message": ""}],
            "latestSnapshot": {"digest": "sha256:00", "size": 1},
            "restoreTest": {"last": {"outcome": "Passed"}},
        },
    }
    assert with_status(server, what, status).json()["status"] == status


def with_status(server: Server, what: dict[str, Any], status: dict[str, Any]) -> Answer:
    """Store a document, write its status, and delete it again. Return the response to the write."""
    place = f"{collection(what)}/{what['metadata']['name']}"
    server.plane.request("DELETE", place)
    created = server.create(what, keep=True)
    assert created.status == 201, created.body
    try:
        return server.plane.request("PUT", f"{place}/status", {**created.json(), "status": status})
    finally:
        server.plane.request("DELETE", place)


MOMENT = datetime(2026, 11, 22, 2, 0, 5, 120000, tzinfo=UTC)
UPKEEP = MaintenanceStatus(
    active=ActiveMaintenance(name="scrub-prod", started_at=MOMENT),
    last=FinishedMaintenance(
        name="scrub-prod", finished_at=MOMENT, outcome="Passed", key=KEY, digest="sha256:00"
    ),
    last_success_time=MOMENT,
    last_verified_time=MOMENT,
    last_scheduled_at=MOMENT,
    last_backup_count=2,
    schedule=ObservedSchedule(expression="@daily", time_zone="UTC", since=MOMENT),
)
ATTEMPT = Attempt(
    name="backup-prod-1", key=KEY, slot=MOMENT, trigger=Trigger.MANUAL, number=2, accepted=MOMENT,
    counted=True, retry_at=MOMENT, settled=True,
    target="offsite", after="backup-prod", primary=EarlierFailure(reason="StorageFull", message="full"),
)  # fmt: skip
GOOD = SuccessfulBackup(
    time=MOMENT, key=KEY, size=1, sha256="00", duration="1s", raft_index=2**40, trigger=Trigger.SCHEDULED,
    target="offsite",
)  # fmt: skip
#: Every field is set.
OUR_STATUS = BackupStatus(
    last_backup_time=MOMENT,
    last_attempt_time=MOMENT,
    last_attempt_scheduled_time=MOMENT,
    last_backup_size=8 * 1024**3,
    last_backup_duration="1m12s",
    last_backup_name=KEY,
    last_backup_place="0123abcd",
    listing=TargetListing(
        place="0123abcd",
        newest=LastGoodBackup(time=MOMENT, key=KEY, size=8 * 1024**3, cluster_id="c"),
        is_empty=True,
    ),
    next_scheduled_backup=MOMENT,
    consecutive_failures=1,
    successful_backups=2,
    last_failure_reason="StorageDenied",
    last_failure_message="denied",
    last_failure_time=MOMENT,
    last_successful_backup=GOOD,
    last_primary_backup=GOOD,
    holdings=(KnownHoldings(target="offsite", folder="0123abcd", newest=MOMENT, lost_at=MOMENT),),
    secondary_targets=(TargetStatus(name="offsite", copy=UPKEEP, scrub=UPKEEP, prune=UPKEEP),),
    latest_snapshot=LatestSnapshot(digest="sha256:" + "0" * 64, cluster_id="c", version="2.7.2", size=1),
    last_handled_manual_trigger="a",
    last_applied_trigger="b",
    accepted_trigger="b",
    attempt=ATTEMPT,
    deferred=ATTEMPT,
    check=CheckAttempt(
        name="check-prod", digits="0123abcd", accepted=MOMENT, settled=True, target="offsite",
        last_backup_count=2,
    ),
    repeated_slots=RepeatedSlots(until=MOMENT, number=2),
    waiting=WaitingSlot(slot=MOMENT, trigger=Trigger.PRE_UPGRADE, reason="OperationLocked", message="by x"),
    schedule=ObservedSchedule(expression="@daily", time_zone="UTC", since=MOMENT),
    scrub=UPKEEP,
    restore_test=UPKEEP,
    prune=UPKEEP,
    copy=UPKEEP,
    last_verified_time=MOMENT,
    last_drill_time=MOMENT,
    last_backup_location="s3://backups",
    stored_backups=2,
    first_seen=MOMENT,
    expiries=(Expiry(subject="Token", time=MOMENT, issued=MOMENT, renewed=MOMENT, rotated=True),),
    run_warnings=(RunWarnings(work="scrub", time=MOMENT, warnings=("it falls behind",)),),
    history="any text",
    last_recovery_duration="15.2s",
    conditions=(
        Condition(
            type="BackupReady", status="False", reason="StorageDenied", message="denied",
            last_transition_time=MOMENT, observed_generation=3,
        ),
    ),
    observed_generation=3,
)  # fmt: skip


def test_every_field_of_our_status_and_lock_is_stored_unchanged(server: Server) -> None:
    """A real API server with our CRDs stores a backup status with all top-level fields set, and a lock."""
    assert [name for name in BackupStatus.__struct_fields__ if not getattr(OUR_STATUS, name)] == []
    lock = OperationLock(operation="Backup", holder="x", message="y", acquired_at=MOMENT, renewed_at=MOMENT)
    written = json.loads(msgspec.json.encode({"backup": OUR_STATUS, "operationLock": lock}))
    stored = with_status(server, document({"metadata.name": "our-status"}), written).json()["status"]
    assert stored == written
    assert msgspec.convert(stored["backup"], BackupStatus) == OUR_STATUS


def test_a_lock_with_an_unknown_operation_is_refused_with_422(server: Server) -> None:
    """The operation in `status.operationLock` is not one of those that our CRD lists.

    The list is taken from the OpenBao operator: Backup, Restore and Upgrade.
    """
    what = document({"metadata.name": "wrong-lock"})
    answer = with_status(server, what, {"operationLock": {"operation": "Dance", "holder": "x"}})
    assert answer.status == 422
    assert "status.operationLock.operation" in answer.json()["message"]


# --- restores are immutable --------------------------------------------------------------------

CHANGES: list[dict[str, Any]] = [
    {"spec.cluster": "other"},
    {S: {"latest": True}},
    {"spec.force": True},
    {"spec.jobTemplate": {"resources": {"limits": {"memory": "2Gi"}}}},
    {"spec.clusterTemplate": {"version": "2.7.1"}},
]


@pytest.mark.parametrize("changes", CHANGES, ids=str)
def test_updating_a_restores_spec_is_refused_but_its_labels_can_change(
    server: Server, changes: dict[str, Any]
) -> None:
    """The refusal also covers fields of the spec that the schema only preserves and does not describe."""
    first = {
        "metadata.name": "never-changes",
        S: {"key": KEY},
        "spec.jobTemplate": {"resources": {"limits": {"memory": "1Gi"}}},
        "spec.clusterTemplate": {"version": "2.7.0"},
    }
    what = restore_document(first)
    path = f"{collection(what)}/never-changes"
    server.plane.request("DELETE", path)
    assert server.create(what, keep=True).status == 201
    try:
        version = {
            "metadata.resourceVersion": server.plane.request("GET", path).json()["metadata"][
                "resourceVersion"
            ]
        }
        answer = server.plane.request("PUT", path, restore_document({**first, **version, **changes}))
        assert answer.status == 422
        assert "expected no change" in answer.json()["message"]
        labelled = restore_document({**first, **version, "metadata.labels": {"a": "b"}})
        assert server.plane.request("PUT", path, labelled).status == 200
    finally:
        server.plane.request("DELETE", path)


# --- kubectl's output --------------------------------------------------------------------------


def test_kubectl_get_shows_phase_schedule_last_backup_failures_and_next_slot(server: Server) -> None:
    """The short names work, `-o wide` adds the backup's key, and `kubectl explain` describes a field."""
    what = document({"metadata.name": "shown"})
    server.plane.request("DELETE", f"{collection(what)}/shown")
    created = server.create(what, keep=True).json()
    try:
        ready = {"type": "BackupReady", "status": "False", "reason": "StorageDenied", "message": "denied"}
        backup = {
            "lastBackupTime": "2020-11-22T02:00:00Z",
            "lastBackupName": KEY,
            "consecutiveFailures": 3,
            "nextScheduledBackup": "2999-11-23T02:00:00Z",
            "conditions": [{**ready, "lastTransitionTime": "2026-11-22T02:00:00Z"}],
        }
        status = {"phase": "Running", "backup": backup}
        server.plane.request("PUT", f"{collection(what)}/shown/status", {**created, "status": status})
        narrow = server.plane.kubectl("get", "baoc", "shown")
        wide = server.plane.kubectl("get", "bao", "shown", "-o", "wide")
        explained = server.plane.kubectl("explain", "openbaocluster.spec.backup.target.partSize")
    finally:
        server.plane.request("DELETE", f"{collection(what)}/shown")
    assert narrow.splitlines()[0].split() == [
        "NAME", "PHASE", "SCHEDULE", "LAST", "BACKUP", "FAILURES", "NEXT", "READY", "REASON", "AGE",
    ]  # fmt: skip
    assert all(word in narrow for word in ("Running", "0 2 * * *", " 3 ", "2999-11-23T02:00:00Z"))
    assert KEY not in narrow
    assert "StorageDenied" in wide
    assert KEY in wide
    assert "Size of each part" in explained
