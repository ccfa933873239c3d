"""One cluster in the cache, kept small: ten thousand of them fit into memory.

Makes one cluster of the documents that have its namespace and name in both API groups.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Mapping
from datetime import datetime
from functools import lru_cache
from typing import Any, NamedTuple, Self

import msgspec

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, Kind
from bao_backup.adapters.kubernetes.api.objects import GATE, MEMORY
from bao_backup.adapters.kubernetes.api.status_patch import memory_of
from bao_backup.core.admission.allowlist import with_plain_http
from bao_backup.core.bounds import is_bounded
from bao_backup.core.documents.api_groups import API_VERSIONS, annotation_key
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster, read_lock, with_status
from bao_backup.core.documents.restore import OpenBaoRestore
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, OperationLock
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.reconcile.backup.preflight import RESTORE_HOLD, restore_holding
from bao_backup.core.resolve.job import job_problems
from bao_backup.core.resolve.restore_job import read_for_restore
from bao_backup.core.values import Value

#: How many decoded statuses, and specs of any size, are cached.
DECODED = 128
#: So many more specs of at most so many bytes are cached: the loop and the health board both read all.
_SMALL_SPECS, _SMALL = 16_384, 2048
#: A field of `status.backup` that is there with each schedule, and that the CRD of no other operator has.
_ONLY_OURS = "schedule"
#: Only our CRD has these. One of them is there once a manager has seen the document.
_OURS_ALONE = frozenset({_ONLY_OURS, "observedGeneration"})
_TRIGGER = "trigger-backup"
_FIELDS = msgspec.structs.fields(BackupStatus)
#: API version, namespace, name, uid, generation, the annotations that matter, and the hosts with plain HTTP.
_Head = tuple[str, str, str, str, int, tuple[tuple[str, str], ...], tuple[str, ...]]


class _Memory(Value, frozen=True, kw_only=True):
    """The annotation `MEMORY`."""

    uid: str
    status: dict[str, Any]


class CachedCluster(NamedTuple):
    """One OpenBaoCluster object. `spec` and `status` are JSON."""

    namespace: str
    name: str
    uid: str
    generation: int
    #: resourceVersion
    version: str
    spec: bytes
    status: bytes
    #: The annotation that asks for a manual run; empty when there is none.
    trigger: str
    #: The annotation with the status, where the installed CRD lacks fields of it; else empty.
    memory: str
    api_version: str
    #: The key of the annotation that asks for a manual run.
    trigger_key: str
    #: Key and value of the annotation that holds it after a restore; empty when there is none.
    hold: tuple[tuple[str, str], ...]
    #: The memory that counts in place of the annotation: that of its Lease, or of its twin.
    newer_memory: str | None = None
    #: The API version of a document with the same name that does not count; empty when there is none.
    twin: str = ""
    #: The request in the second group's annotation, where both groups have one.
    second_trigger: str = ""
    #: The annotation with the heartbeat of a gate; empty when there is none.
    gate: str = ""
    #: The hosts that its target may ask over plain HTTP.
    plain_http: tuple[str, ...] = ()

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Self:
        """Make it from the API server's object."""
        metadata = body["metadata"]
        annotations = metadata.get("annotations") or {}
        trigger, hold = (annotation_key(annotations, name) for name in (_TRIGGER, RESTORE_HOLD))
        second = annotation_key({**annotations, trigger: ""}, _TRIGGER)
        return cls(
            namespace=metadata["namespace"],
            name=metadata["name"],
            uid=metadata["uid"],
            generation=metadata.get("generation", 0),
            version=metadata["resourceVersion"],
            spec=msgspec.json.encode(body.get("spec")),
            status=msgspec.json.encode(body.get("status")),
            trigger=annotations.get(trigger, ""),
            memory=annotations.get(MEMORY, ""),
            api_version=sys.intern(body.get("apiVersion") or CLUSTERS[0]),
            trigger_key=trigger,
            hold=((hold, annotations[hold]),) if hold else (),
            second_trigger=annotations.get(second, ""),
            gate=annotations.get(GATE, ""),
        )

    @property
    def kind(self) -> Kind:
        """Its kind, in its group."""
        return self.api_version, CLUSTERS[1]

    @property
    def newest_memory(self) -> str:
        """The memory that counts; empty when there is none."""
        return self.memory if self.newer_memory is None else self.newer_memory

    @property
    def needs_memory(self) -> bool:
        """Whether `status.backup` may be incomplete, as with another operator's CRD."""
        backup = self._backup()
        return bool(backup) and not backup.keys() & _OURS_ALONE

    @property
    def is_remembered(self) -> bool:
        """Whether a manager has written its status."""
        return self.uid in self.newest_memory or bool(self._backup().keys() & _OURS_ALONE)

    def annotation_lacks_run(self, before: datetime) -> bool:
        """Whether `status.backup` shows a run from before this time that the annotation does not know."""
        shown = read_backup_status(self._backup()).last_attempt_time
        if shown is None or shown >= before:
            return False
        return self.uid not in self.memory or self.read_status().last_attempt_time != shown

    def raw_status(self) -> dict[str, Any]:
        """The decoded `status`. Empty if it is missing."""
        return decode_object(self.status)

    def read_document(self) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        """The document, or its problems, with those that it has only on Kubernetes."""
        small = len(self.spec) + sum(len(value) for _, value in self.hold) <= _SMALL
        read, problems = (_read_small_spec if small else _read_spec)(self._head(), self.spec)
        return with_status(read, self.raw_status()) if read else None, problems

    def read_for_restore(self, restore: OpenBaoRestore) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        """The document; where it is not valid, the parts that this restore needs, or their problems."""
        read, problems = self.read_document()
        if read is not None:
            return read, problems
        document = _document(self._head(), self.spec)
        try:
            return with_status(read_for_restore(document, restore), self.raw_status()), ()
        except DocumentError as error:
            return None, error.problems

    @lru_cache(maxsize=DECODED)  # noqa: B019 - bounded, and one round reads it several times
    def read_status(self) -> BackupStatus:
        """The status as the manager wrote it. The memory has the fields that the CRD has no room for."""
        backup = self._backup()
        if self.newest_memory:
            try:
                memory = msgspec.json.decode(self.newest_memory, type=_Memory)
                if memory.uid == self.uid:
                    # Where the CRD is ours, nobody can change by an annotation what the status has.
                    return read_backup_status(memory.status | (backup if _ONLY_OURS in backup else {}))
            except (msgspec.MsgspecError, RecursionError):
                pass  # somebody changed the annotation: use the status, which has most fields
        return read_backup_status(backup)

    def read_lock(self) -> OperationLock | None:
        """The operation lock. One that cannot be read still counts, with an unknown holder."""
        lock = self.raw_status().get("operationLock")
        return read_lock(lock) if lock else None

    def _backup(self) -> dict[str, Any]:
        backup = self.raw_status().get("backup")
        return backup if isinstance(backup, dict) else {}

    def _head(self) -> _Head:
        return (
            self.api_version,
            self.namespace,
            self.name,
            self.uid,
            self.generation,
            self.hold,
            self.plain_http,
        )


def _parse_spec(head: _Head, spec: bytes) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
    """The document without its status."""
    try:
        read = parse_cluster(_document(head, spec), strict=False)
    except DocumentError as error:
        return None, error.problems
    problems = job_problems(read)
    return (None, problems) if problems else (read, ())


_read_spec = lru_cache(maxsize=DECODED)(_parse_spec)
_read_small_spec = lru_cache(maxsize=_SMALL_SPECS)(_parse_spec)


def _document(head: _Head, spec: bytes) -> dict[str, Any]:
    api_version, namespace, name, uid, generation, annotations, plain_http = head
    metadata = {"name": name, "namespace": namespace, "uid": uid, "generation": generation}
    return {
        "apiVersion": api_version,
        "kind": "OpenBaoCluster",
        "metadata": metadata | {"annotations": dict(annotations)},
        "spec": with_plain_http(msgspec.json.decode(spec), "backup", plain_http),
    }


def decode_object(encoded: bytes) -> dict[str, Any]:
    """Decode a part of an object. Empty if it is missing."""
    part = msgspec.json.decode(encoded)
    return part if isinstance(part, dict) else {}


def is_newer(version: str, cached: str) -> bool:
    """Whether a resourceVersion is newer than the one in the cache.

    Events may be older than the answers to our own writes. Versions are compared as numbers, which Kubernetes
    allows since 1.35, and which always worked with etcd.
    """
    if version.isdigit() and cached.isdigit():
        return int(version) > int(cached)
    return version != cached


def read_backup_status(backup: Mapping[str, Any]) -> BackupStatus:
    """Read `status.backup`. Fields that are not valid are ignored."""
    present = {name: value for name, value in backup.items() if value is not None and is_bounded(value)}
    try:
        return msgspec.convert(present, BackupStatus)
    except msgspec.ValidationError:
        right = {}
        for field in _FIELDS:
            name = field.encode_name
            if name in present and _fits(name, present[name]):
                right[name] = present[name]
        return msgspec.convert(right, BackupStatus)


def _fits(name: str, value: object) -> bool:
    try:
        msgspec.convert({name: value}, BackupStatus)
    except msgspec.ValidationError:
        return False
    return True


def in_force(documents: Collection[CachedCluster]) -> CachedCluster:
    """The document that counts.

    It has the other one's restore hold. Until it has a status of the manager, it has the other one's, so that
    no slot is backed up twice.
    """
    if len(documents) == 1:
        return next(iter(documents))
    other, chosen = sorted(documents, key=_rank)
    chosen = chosen._replace(twin=other.api_version, hold=chosen.hold or other.hold)
    if other.is_remembered and not chosen.is_remembered:
        return chosen._replace(newer_memory=memory_of(chosen.uid, other.read_status()))
    return chosen


def _rank(cached: CachedCluster) -> tuple[bool, bool, bool, int]:
    """In this order: a run is under way; it asks for backups; its servers are known; the newer group."""
    spec, lock = decode_object(cached.spec), cached.read_lock()
    return (
        lock is not None and (lock.holder == LOCK_HOLDER or bool(restore_holding(lock))),
        bool(spec.get("backup")),
        bool(spec.get("connection") or cached.raw_status().get("phase")),
        API_VERSIONS.index(cached.api_version),
    )
