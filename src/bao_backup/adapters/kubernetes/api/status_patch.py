"""Builds JSON merge patches (RFC 7386) for object status. They touch only fields that the manager owns."""

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from datetime import UTC, datetime
from typing import Any

import msgspec

from bao_backup.adapters.kubernetes.api.client import Json
from bao_backup.core.catalog.names import Task, task_of_run
from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.documents.status import BackupStatus, Condition, OperationLock
from bao_backup.core.health.state import READY, READY_MESSAGE_PREFIX

#: The JSON names of the fields of `status.backup` that the manager owns.
BACKUP_STATUS_FIELDS = frozenset(field.encode_name for field in msgspec.structs.fields(BackupStatus))
_RESTORE_STATUS_FIELDS = frozenset(field.encode_name for field in msgspec.structs.fields(RestoreStatus))
_ABSENT = object()
#: The OpenBao operator writes this field of `status.backup`, too.
_DRILL_FIELD = "restoreTest"


def status_as_json(status: BackupStatus) -> Json:
    """Convert `status.backup` to JSON, with timestamps in whole seconds like Kubernetes' own types.

    `consecutiveFailures` is always included, so that tables show a 0.
    """
    fields = _to_json(status)
    assert isinstance(fields, dict)  # noqa: S101 - a struct is always an object
    return {"consecutiveFailures": 0} | fields


def encode_saved_state(uid: str, status: BackupStatus) -> str:
    """Encode the whole status for an annotation, used if the installed CRD lacks fields for it.

    It includes the cluster's uid, because users copy documents along with their annotations.
    """
    return msgspec.json.encode({"uid": uid, "status": _to_json(status)}).decode()


def backup_patch(raw: Mapping[str, Any], status: BackupStatus, unsupported: AbstractSet[str]) -> Json:
    """Return the merge patch for `status.backup`; empty if nothing changes.

    Args:
        raw: the object's whole current `status`.
        status: the desired `status.backup`.
        unsupported: the fields of `status.backup` that the installed CRD does not have.
    """
    stored = _section(raw, "backup")
    desired = {name: value for name, value in status_as_json(status).items() if name not in unsupported}
    owned = {name: value for name, value in stored.items() if name in BACKUP_STATUS_FIELDS}
    patch = _merge_patch(owned, desired)
    # Overwrite the OpenBao operator's `restoreTest` only if our CRD is installed (it has
    # `observedGeneration`). With the operator's CRD, a document cannot request our drills.
    may_overwrite = _DRILL_FIELD in desired and "observedGeneration" in stored
    if _is_foreign_restore_test(stored.get(_DRILL_FIELD)) and not may_overwrite:
        patch.pop(_DRILL_FIELD, None)
    return patch


def _is_foreign_restore_test(restore_test: object) -> bool:
    """Return whether another operator wrote this `restoreTest` status.

    Our drills are recognised by their schedule, or by the name of a run.
    """
    if not isinstance(restore_test, Mapping) or "schedule" in restore_test:
        return False
    for run in (restore_test.get("active"), restore_test.get("last")):
        if not isinstance(run, Mapping) or "namespace" in run:
            continue
        if task_of_run(str(run.get("name"))) is Task.DRILL:
            return False
    return True


def restore_patch(raw: Mapping[str, Any], status: RestoreStatus, unsupported: AbstractSet[str]) -> Json:
    """Return the merge patch for a restore's status; empty if nothing changes.

    The patched status always has a `phase`, even the default one.
    """
    desired = {name: value for name, value in _restore_as_json(status).items() if name not in unsupported}
    return _merge_patch(
        {name: value for name, value in raw.items() if name in _RESTORE_STATUS_FIELDS}, desired
    )


def pruned_restore_fields(raw: Mapping[str, Any], status: RestoreStatus) -> frozenset[str]:
    """Return the fields of a restore's status that the API server pruned from the last patch.

    `status` is what was written, and `raw` is the status that the API server stored.
    """
    return frozenset(name for name in _restore_as_json(status) if name not in raw)


def _restore_as_json(status: RestoreStatus) -> Json:
    fields = _to_json(status)
    assert isinstance(fields, dict)  # noqa: S101 - a struct is always an object
    return {"phase": str(status.phase)} | fields


def lock_patch(raw: Mapping[str, Any], lock: OperationLock | None) -> Json | None:
    """Return the merge patch that sets `operationLock` to `lock`. A patch of None removes the lock.

    `raw` is the object's whole current status.
    """
    if lock is None:
        return None
    return _merge_patch(_section(raw, "operationLock"), _to_json(lock))


def conditions_patch(raw: Mapping[str, Any], ready: Condition | None) -> list[Any] | None:
    """Return `status.conditions` with our `Ready` replaced or removed, or None if nothing changes.

    Other conditions are kept, and so is a `Ready` that another operator wrote.
    """
    conditions = raw.get("conditions") or []
    if not isinstance(conditions, list):
        return None
    old = next((item for item in conditions if isinstance(item, dict) and item.get("type") == READY), None)
    if old is not None and not str(old.get("message")).startswith(READY_MESSAGE_PREFIX):
        return None
    new = _to_json(ready)
    if old and new and old.get("status") == new["status"] and "lastTransitionTime" in old:
        new["lastTransitionTime"] = old["lastTransitionTime"]
    if new == old:
        return None
    updated = [condition for condition in conditions if condition is not old]
    if new:
        updated.append(new)
    return updated


def pruned_backup_fields(raw: Mapping[str, Any], status: BackupStatus) -> frozenset[str]:
    """Return the fields of `status.backup` that the API server pruned from the last patch.

    `status` is what was written, and `raw` is the object's whole status as the API server stored it.
    """
    stored = _section(raw, "backup")
    return frozenset(name for name in status_as_json(status) if name not in stored)


def _section(raw: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    """Return this field of the status; empty if it is missing or not an object."""
    section = raw.get(name)
    return section if isinstance(section, Mapping) else {}


def _merge_patch(old: Mapping[str, Any], new: Mapping[str, Any]) -> Json:
    """Return the merge patch that turns `old` into `new`."""
    patch: Json = {name: None for name in old if name not in new}
    for name, value in new.items():
        old_value = old.get(name, _ABSENT)
        if isinstance(value, Mapping) and isinstance(old_value, Mapping):
            if nested_patch := _merge_patch(old_value, value):
                patch[name] = nested_patch
        elif value != old_value:
            patch[name] = value
    return patch


def _to_json(value: object) -> Any:
    """Convert the value to JSON types, with timestamps in whole seconds."""
    return _format_times(msgspec.to_builtins(value, builtin_types=(datetime,)))


def _format_times(value: Any) -> Any:
    match value:
        case datetime():
            return value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        case dict():
            return {name: _format_times(item) for name, item in value.items()}
        case list() | tuple():
            return [_format_times(item) for item in value]
        case _:
            return value
