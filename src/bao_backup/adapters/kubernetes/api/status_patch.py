"""Makes JSON merge patches (RFC 7386) for the status of objects. They only contain our own fields."""

from __future__ import annotations

from collections.abc import Mapping
from collections.abc import Set as AbstractSet
from datetime import UTC, datetime
from typing import Any

import msgspec

from bao_backup.adapters.kubernetes.api.client import Json
from bao_backup.core.catalog.names import Task, task_of_run
from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.documents.status import BackupStatus, Condition, OperationLock
from bao_backup.core.health.state import MARK, READY

#: Every field of `status.backup` that is ours, by its JSON name.
OUR_FIELDS = frozenset(field.encode_name for field in msgspec.structs.fields(BackupStatus))
_FIELDS_OF_RESTORES = frozenset(field.encode_name for field in msgspec.structs.fields(RestoreStatus))
_ABSENT = object()
#: The OpenBao operator writes this field of `status.backup`, too.
_DRILLS = "restoreTest"


def status_as_json(status: BackupStatus) -> Json:
    """`status.backup`, with times to the second, as Kubernetes' own types have them.

    `consecutiveFailures` is always there, so that tables show a 0.
    """
    found = _plain(status)
    assert isinstance(found, dict)  # noqa: S101 - a struct is always an object
    return {"consecutiveFailures": 0} | found


def memory_of(uid: str, status: BackupStatus) -> str:
    """The whole status as one text, for an annotation, if the installed CRD lacks fields for it.

    It contains the cluster's uid, because people copy documents with their annotations.
    """
    return msgspec.json.encode({"uid": uid, "status": _plain(status)}).decode()


def backup_patch(raw: Mapping[str, Any], status: BackupStatus, lacking: AbstractSet[str]) -> Json:
    """The patch that changes `status.backup` in `raw`, the whole status. Empty if nothing changes.

    Args:
        raw: `status` of the object.
        status: what `status.backup` is to say.
        lacking: fields of `status.backup` that the installed CRD does not have.
    """
    known = raw.get("backup")
    known = known if isinstance(known, Mapping) else {}
    desired = {name: value for name, value in status_as_json(status).items() if name not in lacking}
    ours = {name: value for name, value in known.items() if name in OUR_FIELDS}
    change = _difference(ours, desired)
    # Our drills take its place only where the CRD is ours: the other one has no field to ask for them.
    if _is_of_other_operator(known.get(_DRILLS)) and not (
        _DRILLS in desired and "observedGeneration" in known
    ):
        change.pop(_DRILLS, None)
    return change


def _is_of_other_operator(restore_test: object) -> bool:
    """Whether `restoreTest` is not of our drills, which leave their schedule or the name of a run."""
    if not isinstance(restore_test, Mapping) or "schedule" in restore_test:
        return False
    runs = (each for part in ("active", "last") if isinstance(each := restore_test.get(part), Mapping))
    return not any("namespace" not in run and task_of_run(str(run.get("name"))) is Task.DRILL for run in runs)


def restore_patch(raw: Mapping[str, Any], status: RestoreStatus, lacking: AbstractSet[str]) -> Json:
    """The patch from a restore's status to the new one; {} without a change. A patch always has the phase."""
    desired = {name: value for name, value in _restore_as_json(status).items() if name not in lacking}
    return _difference({name: value for name, value in raw.items() if name in _FIELDS_OF_RESTORES}, desired)


def restore_lacks(raw: Mapping[str, Any], status: RestoreStatus) -> frozenset[str]:
    """Fields of a restore's status that the API server pruned from the last patch."""
    return frozenset(name for name in _restore_as_json(status) if name not in raw)


def _restore_as_json(status: RestoreStatus) -> Json:
    found = _plain(status)
    assert isinstance(found, dict)  # noqa: S101 - a struct is always an object
    return {"phase": str(status.phase)} | found


def lock_patch(raw: Mapping[str, Any], lock: OperationLock | None) -> Json | None:
    """The patch from the lock in `raw` to `lock`; None removes it."""
    locked = raw.get("operationLock")
    return None if lock is None else _difference(locked if isinstance(locked, Mapping) else {}, _plain(lock))


def conditions_patch(raw: Mapping[str, Any], ready: Condition | None) -> list[Any] | None:
    """`status.conditions` with this `Ready`, or without ours. None if nothing changes.

    Other conditions stay as they are, and so does a `Ready` that another operator wrote.
    """
    conditions = raw.get("conditions") or []
    if not isinstance(conditions, list):
        return None
    old = next((each for each in conditions if isinstance(each, dict) and each.get("type") == READY), None)
    if old is not None and not str(old.get("message")).startswith(MARK):
        return None
    new = _plain(ready)
    if old and new and old.get("status") == new["status"] and "lastTransitionTime" in old:
        new["lastTransitionTime"] = old["lastTransitionTime"]
    return (
        None if new == old else [*(each for each in conditions if each is not old), *([new] if new else [])]
    )


def lacks(raw: Mapping[str, Any], status: BackupStatus) -> frozenset[str]:
    """Fields of a status that the API server pruned from the last patch."""
    known = raw.get("backup")
    known = known if isinstance(known, Mapping) else {}
    return frozenset(name for name in status_as_json(status) if name not in known)


def _difference(old: Mapping[str, Any], new: Mapping[str, Any]) -> Json:
    """The merge patch from `old` to `new`."""
    change: Json = {name: None for name in old if name not in new}
    for name, value in new.items():
        before = old.get(name, _ABSENT)
        if isinstance(value, Mapping) and isinstance(before, Mapping):
            if inner := _difference(before, value):
                change[name] = inner
        elif value != before:
            change[name] = value
    return change


def _plain(value: object) -> Any:
    """The value as JSON; times to the second."""
    return _seconds(msgspec.to_builtins(value, builtin_types=(datetime,)))


def _seconds(value: Any) -> Any:
    match value:
        case datetime():
            return value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        case dict():
            return {name: _seconds(each) for name, each in value.items()}
        case list() | tuple():
            return [_seconds(each) for each in value]
        case _:
            return value
