"""Reading a cluster's document, status and lock from API objects, valid or not."""

import json
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.adapters.kubernetes.api.statuses import json_values, locks, statuses, to_the_second
from tests.core.documents.cluster_cases import WRONG
from tests.core.documents.samples import document

from bao_backup.adapters.kubernetes.api.objects import STATE_ANNOTATION, TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.api.status_patch import (
    BACKUP_STATUS_FIELDS,
    encode_saved_state,
    lock_patch,
    status_as_json,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster, is_newer_version, read_backup_status
from bao_backup.core.documents.status import BackupStatus, ObservedSchedule, OperationLock

Json = dict[str, Any]
NOW = datetime(2026, 11, 22, 2, 0, 5, tzinfo=UTC)
FIELDS = {field.encode_name: field.name for field in msgspec.structs.fields(BackupStatus)}
#: Only errors in the spec: the API server validates the rest of an object.
WRONG_SPECS = [case for case in WRONG if all(path.startswith("spec") for path in case[1])]
OTHERS = BackupStatus(last_failure_reason="NoResult", consecutive_failures=3, last_attempt_time=NOW)


def body(changes: Json | None = None, *, status: Any = None, annotations: Json | None = None) -> Json:
    """Return a cluster object as the API sends it."""
    metadata = {
        "name": "prod",
        "namespace": "vault",
        "uid": "u-1",
        "resourceVersion": "7",
        "generation": 3,
    }
    if annotations is not None:
        metadata["annotations"] = annotations
    sent = document(changes) | {"metadata": metadata}
    return sent if status is None else sent | {"status": status}


def known(**given_: Any) -> CachedCluster:
    """Return the result of `body` as a cached cluster."""
    return CachedCluster.from_json(body(**given_))


# --- status ------------------------------------------------------------------------------------


@given(statuses)
def test_a_written_status_is_read_back_unchanged_with_times_to_the_second(status: BackupStatus) -> None:
    written = json.loads(json.dumps(status_as_json(status)))
    assert read_backup_status(written) == to_the_second(status)
    assert known(status={"backup": written}).read_status() == to_the_second(status)


@given(st.dictionaries(st.sampled_from(sorted(BACKUP_STATUS_FIELDS)) | st.text(max_size=5), json_values))
def test_arbitrary_json_is_read_as_a_status_that_survives_a_round_trip(backup: Json) -> None:
    status = read_backup_status(backup)
    assert read_backup_status(status_as_json(status)) == to_the_second(status)


@pytest.mark.parametrize("field", sorted(BACKUP_STATUS_FIELDS))
@settings(max_examples=10)
@given(status=statuses)
def test_an_invalid_status_field_is_reset_to_its_default_and_the_others_are_kept(
    field: str, status: BackupStatus
) -> None:
    broken = status_as_json(status) | {field: ["no such"]}
    expected = msgspec.structs.replace(
        to_the_second(status), **{FIELDS[field]: getattr(BackupStatus(), FIELDS[field])}
    )
    assert read_backup_status(broken) == expected


def test_several_invalid_status_fields_are_dropped_and_the_valid_ones_are_kept() -> None:
    written = status_as_json(OTHERS) | {"attempt": {"name": "x"}, "conditions": "none", "waiting": [1]}
    written |= {"lastBackupTime": "yesterday", "lastBackupSize": None, "later": {"than": "us"}}
    assert read_backup_status(written) == OTHERS


@pytest.mark.parametrize("status", [None, [], "x", 0, {}, {"backup": None}, {"backup": []}, {"backup": "x"}])
def test_a_missing_or_malformed_status_is_read_as_empty_and_without_a_lock(status: Any) -> None:
    assert known(status=status).read_status() == BackupStatus()
    assert known(status=status).read_lock() is None


# --- saved state -------------------------------------------------------------------------------


@given(statuses)
def test_the_state_annotation_overrides_a_status_that_the_crd_may_have_pruned(status: BackupStatus) -> None:
    """The annotation has the whole status, whereas the installed CRD may lack fields."""
    there = known(
        status={"backup": status_as_json(OTHERS)},
        annotations={STATE_ANNOTATION: encode_saved_state("u-1", status)},
    )
    assert there.read_status() == to_the_second(status)


def test_with_our_crd_the_state_annotation_cannot_override_fields_in_the_status() -> None:
    """Someone who may annotate a cluster must not be able to overwrite values in its status.

    The annotation still supplies fields that are absent from the status.
    """
    schedule = ObservedSchedule(expression="@daily", time_zone="UTC", since=NOW)
    real = replace(OTHERS, schedule=schedule)
    forged = {
        STATE_ANNOTATION: encode_saved_state(
            "u-1", BackupStatus(last_failure_reason="none", last_backup_name="x")
        )
    }
    read = known(status={"backup": status_as_json(real)}, annotations=forged).read_status()
    assert read == replace(real, last_backup_name="x")


def test_a_state_annotation_with_another_clusters_uid_is_ignored() -> None:
    """Users copy documents together with their annotations."""
    copied = {STATE_ANNOTATION: encode_saved_state("another", BackupStatus(successful_backups=7))}
    assert known(annotations=copied).read_status() == BackupStatus()


@pytest.mark.parametrize(
    "memory",
    ["", "x", "[]", "null", '{"lastBackupTime":"x"}', '{"x":' + "[" * 50_000, "{", '{"attempt":{}}'],
    ids=lambda memory: memory[:20],
)
def test_a_malformed_state_annotation_is_ignored_in_favour_of_the_status(memory: str) -> None:
    there = known(status={"backup": status_as_json(OTHERS)}, annotations={STATE_ANNOTATION: memory})
    assert there.read_status() == OTHERS


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("lastBackupSize", 10**400),
        ("lastBackupTime", "9999-12-31T23:59:59Z"),
        ("lastBackupTime", "0001-01-01T00:00:00Z"),
    ],
    ids=["digits", "far", "long-ago"],
)
def test_an_out_of_range_number_or_time_is_ignored_and_the_other_fields_are_kept(
    field: str, value: object
) -> None:
    """The value is in the annotation in which the operator saves a cluster's backup status."""
    status = json.dumps({field: value, "consecutiveFailures": 2})
    there = known(status={}, annotations={STATE_ANNOTATION: f'{{"uid": "u-1", "status": {status}}}'})
    assert there.read_status() == BackupStatus(consecutive_failures=2)


# --- lock --------------------------------------------------------------------------------------


@given(locks)
def test_a_written_lock_is_read_back_unchanged_with_times_to_the_second(lock: OperationLock) -> None:
    assert known(status={"operationLock": lock_patch({}, lock)}).read_lock() == to_the_second(lock)


@pytest.mark.parametrize(
    "lock",
    [
        {"operation": "Backup"},
        {"holder": "x"},
        {"operation": 1, "holder": "x"},
        {"operation": "Upgrade", "holder": "x", "acquiredAt": "yesterday"},
        "Upgrade",
        ["Upgrade"],
        True,
    ],
)
def test_an_unreadable_operation_lock_counts_as_held_by_an_unknown_holder(lock: Any) -> None:
    found = known(status={"operationLock": lock}).read_lock()
    assert found is not None
    assert (found.operation, found.holder) == ("unknown", "unknown")


@pytest.mark.parametrize("lock", [None, {}, ""])
def test_a_null_or_empty_operation_lock_counts_as_no_lock(lock: Any) -> None:
    assert known(status={"operationLock": lock}).read_lock() is None


# --- document ----------------------------------------------------------------------------------


def test_a_valid_cluster_is_read_with_its_metadata_trigger_and_phase() -> None:
    there = known(status={"phase": "Running"}, annotations={TRIGGER_ANNOTATION: "now"})
    found, problems = there.read_document()
    assert problems == ()
    assert found is not None
    assert (found.metadata.namespace, found.metadata.name, found.metadata.uid) == ("vault", "prod", "u-1")
    assert (there.uid, there.generation, there.resource_version, there.trigger) == ("u-1", 3, "7", "now")
    assert found.status.phase == "Running"


@pytest.mark.parametrize(("changes", "problems"), WRONG_SPECS, ids=lambda case: str(case)[:60])
def test_an_invalid_spec_gives_no_document_but_problems_with_the_fields_paths(
    changes: Json, problems: Json
) -> None:
    found, reported = known(changes=changes).read_document()
    assert found is None
    assert {problem.path for problem in reported} >= set(problems)


@pytest.mark.parametrize("spec", [[], "x", {"backup": []}])
def test_a_spec_of_the_wrong_type_gives_problems_instead_of_an_exception(spec: Any) -> None:
    found, problems = CachedCluster.from_json(body() | {"spec": spec}).read_document()
    assert found is None
    assert problems


# --- versions ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("version", "other", "newer"),
    [("10", "9", True), ("9", "10", False), ("9", "9", False), ("b", "a", True), ("a", "b", True)],
)
def test_numeric_versions_compare_as_numbers_and_other_versions_are_newer_if_different(
    version: str, other: str, newer: bool
) -> None:
    """The versions are the resourceVersions of Kubernetes objects."""
    assert is_newer_version(version, other) is newer


def test_a_non_numeric_resource_version_is_not_newer_than_itself() -> None:
    assert not is_newer_version("a", "a")
