"""The compact cache entry for an OpenBaoCluster: ten thousand of them fit into memory.

Documents with the same namespace and name in both API groups are "twins". `merge_twins` combines them into
one cluster.
"""

import sys
from collections.abc import Collection, Mapping
from datetime import datetime
from functools import lru_cache
from typing import Any, NamedTuple, Self

import msgspec

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, Kind
from bao_backup.adapters.kubernetes.api.objects import (
    GATE_ANNOTATION,
    STATE_ANNOTATION,
    annotations_of,
)
from bao_backup.adapters.kubernetes.api.status_patch import encode_saved_state
from bao_backup.adapters.kubernetes.cache.pruned_encryption import AppliedEncryption, read_applied_encryption
from bao_backup.adapters.kubernetes.cache.triggers import read_triggers
from bao_backup.core.admission.allowlist import with_plain_http
from bao_backup.core.bounds import bounded_fields
from bao_backup.core.documents.api_groups import API_VERSIONS, annotation_key
from bao_backup.core.documents.cluster import (
    OpenBaoCluster,
    parse_cluster,
    parse_operation_lock,
    with_status,
)
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, OperationLock
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.reconcile.backup.conditions import DOCUMENT_VALID
from bao_backup.core.reconcile.backup.preflight import RESTORE_HOLD, restore_name_from_lock
from bao_backup.core.resolve.job import job_problems
from bao_backup.core.resolve.restore_job import parse_cluster_for_restore
from bao_backup.core.values import Value

#: How many decoded statuses, and specs of any size, are cached.
DECODE_CACHE_SIZE = 128
#: Small specs get a larger cache, because the reconcile loop and the health board both read all specs.
_SMALL_SPEC_CACHE_SIZE = 16_384
_MAX_SMALL_SPEC_BYTES = 2048
#: A field of `status.backup` that is set whenever there is a schedule, and that only our CRD has.
_SCHEDULE_FIELD = "schedule"
#: Only our CRD has these fields. One of them is set once a manager has reconciled the document.
_OWN_CRD_FIELDS = frozenset({_SCHEDULE_FIELD, "observedGeneration"})
_READY_SEVERITY = "ready-severity"
_STATUS_FIELDS = msgspec.structs.fields(BackupStatus)
#: API version, namespace, name, uid, generation, the annotations that matter, and the hosts with plain HTTP.
_Header = tuple[str, str, str, str, int, tuple[tuple[str, str], ...], tuple[str, ...]]


class _SavedState(Value, frozen=True, kw_only=True):
    """The content of `STATE_ANNOTATION`."""

    uid: str
    status: dict[str, Any]


class CachedCluster(NamedTuple):
    """One OpenBaoCluster object. `spec` and `status` are JSON."""

    namespace: str
    name: str
    uid: str
    generation: int
    resource_version: str
    spec: bytes
    status: bytes
    #: The value of the annotation that requests a manual run, unless a deployment tool owns it; else empty.
    trigger: str
    #: The annotation with the saved state, if the installed CRD lacks status fields; else empty.
    state_annotation: str
    api_version: str
    #: The key of the annotation that requests a manual run.
    trigger_key: str
    #: The key and value of the restore hold annotation; empty if there is none.
    hold: tuple[tuple[str, str], ...]
    #: Saved state that takes precedence over the annotation: from the state Lease, or from the twin.
    state_override: str | None = None
    #: The API version of the ignored twin; empty if there is none.
    twin: str = ""
    #: The request in another such annotation, if there are two.
    second_trigger: str = ""
    #: The request in an annotation that a deployment tool owns; empty if there is none.
    applied_trigger: str = ""
    #: The annotation with the heartbeat of a gate; empty when there is none.
    gate: str = ""
    #: The annotation with the lowest severity that makes `Ready` false; empty if there is none.
    ready_severity: str = ""
    #: The hosts that its target may reach over plain HTTP.
    plain_http: tuple[str, ...] = ()
    applied_encryption: AppliedEncryption = AppliedEncryption()

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> Self:
        """Create the entry from the API server's object."""
        metadata = body["metadata"]
        annotations = annotations_of(metadata)
        triggers = read_triggers(metadata)
        hold_key = annotation_key(annotations, RESTORE_HOLD)
        return cls(
            namespace=metadata["namespace"],
            name=metadata["name"],
            uid=metadata["uid"],
            generation=metadata.get("generation", 0),
            resource_version=metadata["resourceVersion"],
            spec=msgspec.json.encode(body.get("spec")),
            status=msgspec.json.encode(body.get("status")),
            trigger=triggers.first.value,
            state_annotation=annotations.get(STATE_ANNOTATION, ""),
            api_version=sys.intern(body.get("apiVersion") or CLUSTERS[0]),
            trigger_key=triggers.first.key,
            hold=((hold_key, annotations[hold_key]),) if hold_key else (),
            second_trigger=triggers.second.value,
            applied_trigger=triggers.applied,
            gate=annotations.get(GATE_ANNOTATION, ""),
            ready_severity=annotations.get(annotation_key(annotations, _READY_SEVERITY), ""),
            applied_encryption=read_applied_encryption(body),
        )

    @property
    def kind(self) -> Kind:
        """The API version and plural resource name."""
        return self.api_version, CLUSTERS[1]

    @property
    def saved_state(self) -> str:
        """The saved state in effect; empty if there is none."""
        return self.state_annotation if self.state_override is None else self.state_override

    @property
    def needs_saved_state(self) -> bool:
        """Whether `status.backup` may be incomplete, as with another operator's CRD."""
        backup = self._raw_backup_status()
        return bool(backup) and not backup.keys() & _OWN_CRD_FIELDS

    @property
    def has_manager_status(self) -> bool:
        """Whether a manager has written its status."""
        return self.uid in self.saved_state or bool(self._raw_backup_status().keys() & _OWN_CRD_FIELDS)

    @property
    def stray_encryption(self) -> tuple[Problem, ...]:
        """The encryption settings that were applied, and that nobody has removed on purpose since."""
        current, last_applied = self.applied_encryption
        return current if not last_applied or self._may_be_patched() else (*current, *last_applied)

    def _may_be_patched(self) -> bool:
        """Whether a patch, rather than the CRD, explains a field that is missing since the last apply."""
        status = self.read_status()
        validity = status.condition(DOCUMENT_VALID)
        is_rejected = validity is not None and validity.status == "False"
        if self.generation == 1 or (is_rejected and status.observed_generation == self.generation):
            return False  # a new CRD brings no pruned field back
        has_own_status = bool(self._raw_backup_status().keys() & _OWN_CRD_FIELDS)
        return has_own_status or "connection" in decode_object(self.spec)  # only our CRD keeps either

    def is_state_annotation_stale(self, before: datetime) -> bool:
        """Return whether the saved state in the annotation lacks the last attempt in `status.backup`.

        Only an attempt that is older than `before` counts, because the annotation is written after the
        status.
        """
        last_attempt = read_backup_status(self._raw_backup_status()).last_attempt_time
        if last_attempt is None or last_attempt >= before:
            return False
        return self.uid not in self.state_annotation or self.read_status().last_attempt_time != last_attempt

    def raw_status(self) -> dict[str, Any]:
        """Decode `status`; empty if it is missing."""
        return decode_object(self.status)

    def read_document(self) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        """Parse the document. Return it, or None and its problems, including Kubernetes-specific ones."""
        size = len(self.spec) + sum(len(value) for _, value in self.hold)
        parse = _parse_small_spec_cached if size <= _MAX_SMALL_SPEC_BYTES else _parse_spec_cached
        document, problems = parse(self._header(), self.spec)
        if document is None:
            return None, problems
        return with_status(document, self.raw_status()), problems

    def read_for_restore(self, restore: OpenBaoRestore) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        """Like `read_document`, but parse only the parts that the restore needs if the whole is invalid."""
        document, problems = self.read_document()
        if document is not None:
            return document, problems
        raw_document = _build_document(self._header(), self.spec)
        try:
            return with_status(parse_cluster_for_restore(raw_document, restore), self.raw_status()), ()
        except DocumentError as error:
            return None, error.problems

    @lru_cache(maxsize=DECODE_CACHE_SIZE)  # noqa: B019 - bounded, and a reconcile reads it several times
    def read_status(self) -> BackupStatus:
        """Return the status as the manager wrote it. The saved state supplies fields that the CRD prunes."""
        backup = self._raw_backup_status()
        if self.saved_state:
            try:
                state = msgspec.json.decode(self.saved_state, type=_SavedState)
                if state.uid == self.uid:
                    # With our CRD the real status wins, so that an annotation cannot override it.
                    return read_backup_status(state.status | (backup if _SCHEDULE_FIELD in backup else {}))
            except msgspec.MsgspecError, RecursionError:
                pass  # the annotation was edited: fall back to the status, which has most fields
        return read_backup_status(backup)

    def read_lock(self) -> OperationLock | None:
        """Return the operation lock, if any. An unparsable lock still counts, with an unknown holder."""
        lock = self.raw_status().get("operationLock")
        return parse_operation_lock(lock) if lock else None

    def _raw_backup_status(self) -> dict[str, Any]:
        backup = self.raw_status().get("backup")
        return backup if isinstance(backup, dict) else {}

    def _header(self) -> _Header:
        return (
            self.api_version,
            self.namespace,
            self.name,
            self.uid,
            self.generation,
            self.hold,
            self.plain_http,
        )


def _parse_spec(header: _Header, spec: bytes) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
    """Parse the document without its status. Return it, or None and its problems."""
    try:
        document = parse_cluster(_build_document(header, spec), strict=False)
    except DocumentError as error:
        return None, error.problems
    problems = job_problems(document)
    return (None, problems) if problems else (document, ())


_parse_spec_cached = lru_cache(maxsize=DECODE_CACHE_SIZE)(_parse_spec)
_parse_small_spec_cached = lru_cache(maxsize=_SMALL_SPEC_CACHE_SIZE)(_parse_spec)


def _build_document(header: _Header, spec: bytes) -> dict[str, Any]:
    api_version, namespace, name, uid, generation, annotations, plain_http = header
    metadata = {"name": name, "namespace": namespace, "uid": uid, "generation": generation}
    return {
        "apiVersion": api_version,
        "kind": "OpenBaoCluster",
        "metadata": metadata | {"annotations": dict(annotations)},
        "spec": with_plain_http(msgspec.json.decode(spec), "backup", plain_http),
    }


def decode_object(encoded: bytes) -> dict[str, Any]:
    """Decode a JSON object such as `spec` or `status`. Return an empty dict for any other value."""
    value = msgspec.json.decode(encoded)
    return value if isinstance(value, dict) else {}


def is_newer_version(version: str, cached: str) -> bool:
    """Return whether a resourceVersion is newer than the cached one.

    Watch events may be older than the responses to our own writes. Versions are compared as numbers, which
    Kubernetes allows since 1.35, and which has always worked with etcd.
    """
    if version.isdigit() and cached.isdigit():
        return int(version) > int(cached)
    return version != cached


def read_backup_status(backup: Mapping[str, Any]) -> BackupStatus:
    """Parse `status.backup`, ignoring invalid fields."""
    present = bounded_fields(backup)
    try:
        return msgspec.convert(present, BackupStatus)
    except msgspec.ValidationError:
        valid = {}
        for field in _STATUS_FIELDS:
            name = field.encode_name
            if name in present and _is_valid_field(name, present[name]):
                valid[name] = present[name]
        return msgspec.convert(valid, BackupStatus)


def _is_valid_field(name: str, value: object) -> bool:
    try:
        msgspec.convert({name: value}, BackupStatus)
    except msgspec.ValidationError:
        return False
    return True


def merge_twins(documents: Collection[CachedCluster]) -> CachedCluster:
    """Return the document that takes effect among same-named documents of both API groups.

    It inherits its twin's restore hold. Until the manager has written its status, it also inherits the twin's
    status, so that no slot is backed up twice.
    """
    if len(documents) == 1:
        return next(iter(documents))
    twin, chosen = sorted(documents, key=_twin_priority)
    chosen = chosen._replace(twin=twin.api_version, hold=chosen.hold or twin.hold)
    if twin.has_manager_status and not chosen.has_manager_status:
        return chosen._replace(state_override=encode_saved_state(chosen.uid, twin.read_status()))
    return chosen


def _twin_priority(cached: CachedCluster) -> tuple[bool, bool, bool, int]:
    """Return the sort key for twins. The document with the greater key takes effect."""
    spec = decode_object(cached.spec)
    lock = cached.read_lock()
    has_active_run = lock is not None and (lock.holder == LOCK_HOLDER or bool(restore_name_from_lock(lock)))
    has_backup_spec = bool(spec.get("backup"))
    has_known_servers = bool(spec.get("connection") or cached.raw_status().get("phase"))
    group_index = API_VERSIONS.index(cached.api_version)  # the newer group is last
    return has_active_run, has_backup_spec, has_known_servers, group_index
