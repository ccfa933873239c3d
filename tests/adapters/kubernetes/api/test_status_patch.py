"""Merge patches set an object's status to the desired one, and change nothing else."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from tests.adapters.kubernetes.api.statuses import json_objects, json_values, locks, statuses

from bao_backup.adapters.kubernetes.api.status_patch import (
    BACKUP_STATUS_FIELDS,
    backup_patch,
    lock_patch,
    pruned_backup_fields,
    status_as_json,
)
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Attempt, BackupStatus, OperationLock

Json = dict[str, Any]
NOW = datetime(2026, 11, 22, 2, 0, 5, 999_999, tzinfo=UTC)

lacking_fields = st.just(frozenset[str]()) | st.frozensets(st.sampled_from(sorted(BACKUP_STATUS_FIELDS)))
#: `status.backup` as any writer may have left it: our fields, valid or not, and other programs' fields.
backups = (
    st.builds(lambda status, others: others | status_as_json(status), statuses, json_objects)
    | st.dictionaries(
        st.sampled_from(sorted(BACKUP_STATUS_FIELDS)) | st.text(max_size=5), json_values, max_size=6
    )
    | json_values
).map(
    # This field may belong to the OpenBao operator, and has a test of its own.
    lambda backup: (
        {k: v for k, v in backup.items() if k != "restoreTest"} if isinstance(backup, dict) else backup
    )
)
raws = st.builds(lambda raw, backup: raw | {"backup": backup}, json_objects, backups) | json_objects


def apply(target: Any, patch: Any) -> Any:
    """Apply a JSON merge patch with the algorithm of RFC 7386, section 2."""
    if isinstance(patch, dict):
        if not isinstance(target, dict):
            target = {}
        target = dict(target)
        for name, value in patch.items():
            if value is None:
                if name in target:
                    del target[name]
            else:
                target[name] = apply(target.get(name), value)
        return target
    return patch


def after(raw: Json, status: BackupStatus, lacking: frozenset[str]) -> Json:
    """Return the object's status after the patch for `status` has been applied."""
    change = backup_patch(raw, status, lacking)
    merged: Json = apply(raw, {"backup": change} if change else {})
    return merged


def split(backup: object) -> tuple[Json, Json]:
    """Split `status.backup` into our fields and all others."""
    found = backup if isinstance(backup, Mapping) else {}
    ours = {name: value for name, value in found.items() if name in BACKUP_STATUS_FIELDS}
    return ours, {name: value for name, value in found.items() if name not in BACKUP_STATUS_FIELDS}


@given(raws, statuses, lacking_fields)
def test_a_patch_sets_our_status_fields_and_leaves_the_other_fields_unchanged(
    raw: Json, status: BackupStatus, lacking: frozenset[str]
) -> None:
    """Those of our fields that the installed CRD lacks are left out.

    The old status has no `restoreTest` here, since that field is shared with the OpenBao operator.
    """
    result = after(raw, status, lacking)
    ours, others = split(result.get("backup"))
    assert ours == {name: value for name, value in status_as_json(status).items() if name not in lacking}
    assert others == split(raw.get("backup"))[1]
    assert {k: v for k, v in result.items() if k != "backup"} == {
        k: v for k, v in raw.items() if k != "backup"
    }


@given(raws, statuses, lacking_fields)
def test_the_patch_for_an_unchanged_status_is_empty(
    raw: Json, status: BackupStatus, lacking: frozenset[str]
) -> None:
    assert backup_patch(after(raw, status, lacking), status, lacking) == {}


@given(raws, statuses, lacking_fields)
def test_a_patch_sets_no_value_for_a_field_that_the_installed_crd_lacks(
    raw: Json, status: BackupStatus, lacking: frozenset[str]
) -> None:
    change = backup_patch(raw, status, lacking)
    assert not [name for name in lacking if change.get(name) is not None]


@given(statuses, st.frozensets(st.sampled_from(sorted(BACKUP_STATUS_FIELDS))))
def test_fields_missing_from_the_response_count_as_pruned_and_are_not_sent_again(
    status: BackupStatus, pruned: frozenset[str]
) -> None:
    """If the response to a status patch lacks fields that were sent, the installed CRD has dropped them."""
    sent = status_as_json(status)
    raw = {"backup": {name: value for name, value in sent.items() if name not in pruned}, "phase": "Running"}
    assert pruned_backup_fields(raw, status) == pruned & set(sent)
    assert backup_patch(raw, status, pruned_backup_fields(raw, status)) == {}


@pytest.mark.parametrize("raw", [{}, {"backup": None}, {"backup": []}, {"backup": {}}])
def test_all_sent_fields_count_as_pruned_if_the_response_has_no_backup_status(raw: Json) -> None:
    """A CRD without `status.backup` prunes all of these fields."""
    status = BackupStatus(last_attempt_time=NOW)
    assert pruned_backup_fields(raw, status) == {"consecutiveFailures", "lastAttemptTime"}


def test_a_status_patch_contains_only_changed_fields_with_null_for_removed_ones() -> None:
    attempt = Attempt(
        name="a", key="k", slot=NOW, trigger=Trigger.SCHEDULED, accepted=NOW, retry_at=NOW, counted=True
    )
    old = BackupStatus(attempt=attempt, last_failure_reason="NoResult", consecutive_failures=1)
    new = BackupStatus(attempt=replace(attempt, number=2, retry_at=None), consecutive_failures=1)
    assert backup_patch({"backup": status_as_json(old)}, new, frozenset()) == {
        "attempt": {"number": 2, "retryAt": None},
        "lastFailureReason": None,
    }


@pytest.mark.parametrize(
    "moment",
    [NOW, NOW.replace(microsecond=0), NOW.astimezone(timezone(timedelta(hours=5, minutes=30)))],
)
def test_status_times_are_written_in_utc_to_the_second(moment: datetime) -> None:
    """Kubernetes' own types use the same format."""
    attempt = Attempt(name="a", key="k", slot=moment, trigger=Trigger.MANUAL, accepted=moment)
    written = status_as_json(BackupStatus(last_attempt_time=moment, attempt=attempt))
    assert written["lastAttemptTime"] == written["attempt"]["slot"] == "2026-11-22T02:00:05Z"


def test_the_status_includes_the_failure_count_even_when_it_is_zero() -> None:
    """Tables should show 0 instead of an empty cell."""
    assert status_as_json(BackupStatus()) == {"consecutiveFailures": 0}
    assert status_as_json(BackupStatus(consecutive_failures=2)) == {"consecutiveFailures": 2}


@given(raws, json_values, locks)
def test_a_lock_patch_replaces_any_previous_lock_value_and_changes_nothing_else(
    raw: Json, there: Any, lock: OperationLock
) -> None:
    raw = raw | {"operationLock": there}
    result = apply(raw, {"operationLock": lock_patch(raw, lock)})
    assert result["operationLock"]["operation"] == lock.operation
    assert lock_patch(result, lock) == {}
    assert {**result, "operationLock": there} == raw


@given(raws, locks)
def test_a_patch_that_releases_the_lock_removes_only_the_lock(raw: Json, lock: OperationLock) -> None:
    locked = apply(raw, {"operationLock": lock_patch(raw, lock)})
    freed = apply(locked, {"operationLock": lock_patch(locked, None)})
    assert freed == {name: value for name, value in raw.items() if name != "operationLock"}


@pytest.mark.parametrize(
    ("there", "stays"),
    [
        ({"lastBackupCount": 4, "conditions": [{"type": "Passed"}]}, True),
        ({"last": {"name": "drill-restore-test-1", "namespace": "tests", "outcome": "Passed"}}, True),
        ({"last": {"name": "drill-prod-20261122-020000", "outcome": "Passed"}}, False),
        ({"schedule": {"expression": "@daily"}}, False),
    ],
)
def test_a_patch_clears_our_drill_status_but_keeps_the_openbao_operators(there, stays):
    """The OpenBao operator keeps its restore tests in the same field, `restoreTest`."""
    patch = backup_patch({"backup": {"restoreTest": there}}, BackupStatus(), frozenset())
    assert ("restoreTest" not in patch) == stays
