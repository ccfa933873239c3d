"""Summarizes the records of a backup that are not items: its audit devices and areas."""

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import Mount, MountCollector, decompress
from bao_backup.core.barrier.record_forms import RecordForm, classify_record
from bao_backup.core.barrier.sealed import namespace_prefix
from bao_backup.core.secrets.areas import (
    BUILT_IN_RECORDS,
    Area,
    area_in_mount,
    area_in_namespace,
    parse_members,
)
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.flows.secrets.spill import Sorter

_AUDIT_TABLES = ("core/audit", "core/local-audit")
_AUDIT_AREA = Area("sys/audit/", "the audit devices")


class AuditDevice(msgspec.Struct):
    """An entry of the table of audit devices."""

    path: str
    type: str
    description: str = ""
    options: dict[str, Any] | None = None
    local: bool = False


class _AuditTable(msgspec.Struct):
    entries: list[AuditDevice] | None


class AreaKey(NamedTuple):
    """Identifies an area in every backup, also after its mount was moved."""

    #: The storage folder of its mount, or else of its namespace.
    folder: bytes
    path: str


@dataclass
class AreaSummary:
    """What one backup holds in an area."""

    namespace: str
    #: Relative to the namespace.
    path: str
    title: str
    mount: Mount | None
    #: The number of its records, or of the entities or groups in them. Built-in records do not count.
    count: int = 0
    #: The sum of the digests of its members, except those that logins created.
    digest: int = 0


class AreaReader:
    """Accepts records in any order, and keeps a summary for each area.

    Attributes:
        areas: the summaries.
        audit_devices: by their namespaces and their paths in the API.
        audit_table_unreadable: whether an audit table could not be parsed. It is then compared as an area.
    """

    def __init__(self, keyrings: Keyrings, mounts: MountCollector, gaps: Gaps) -> None:
        self._keyrings = keyrings
        self._gaps = gaps
        self._namespaces = {
            folder: path for path, folder in mounts.namespaces.items() if path not in gaps.closed
        }
        self._login_members = Sorter(keyrings.aes)
        self.areas: dict[AreaKey, AreaSummary] = {}
        self.audit_devices: dict[tuple[str, str], AuditDevice] = {}
        self.audit_table_unreadable = False

    def add_record(self, mount: Mount | None, path: bytes, value: bytes) -> None:
        """Add a record to the count and the digest of its area, or to `audit_devices`.

        Pass only records that are not compared individually. `mount` is the engine or auth method that stores
        the record, or None if the record belongs to the namespace itself.
        """
        folder = mount.engine_folder if mount else namespace_prefix(path)
        namespace = mount.namespace if mount else self._namespaces.get(folder)
        if namespace is None:  # sealed, or deleted
            return
        name = path.removeprefix(mount.folder if mount else folder).decode("utf-8", "replace")
        area = area_in_mount(mount, name) if mount else area_in_namespace(name)
        if mount is None and name in _AUDIT_TABLES:
            area = (
                None if self._add_audit_table(namespace, self._decrypt_or_raw(path, value)) else _AUDIT_AREA
            )
        if area is None:
            return
        key = AreaKey(folder, area.path)
        for member in parse_members(area, self._decrypt_or_raw(path, value)):
            summary = self.areas.setdefault(
                key, AreaSummary(namespace, (mount.path if mount else "") + area.path, area.title, mount)
            )
            if name not in BUILT_IN_RECORDS:
                summary.count += 1
            digest = hashlib.sha256(b"%b\0%b" % (name.encode(), member.content)).digest()
            if member.from_login:
                self._login_members.add(digest, msgspec.msgpack.encode(key))
            else:
                summary.digest += int.from_bytes(digest, "big")

    def changed_areas(self, newer: AreaReader) -> set[AreaKey]:
        """Return the areas that differ in a newer backup."""
        changed = {
            key for key in self.areas.keys() | newer.areas.keys() if self._digest(key) != newer._digest(key)
        }
        return changed | set(self._areas_with_lost_members(newer))

    def _digest(self, key: AreaKey) -> int:
        return self.areas[key].digest if key in self.areas else 0

    def _areas_with_lost_members(self, newer: AreaReader) -> Iterator[AreaKey]:
        """Yield the area of each entity or alias that a login created and that the newer backup lacks.

        The digests of both backups are sorted, so one pass over each is enough.
        """
        newer_digests = (digest for digest, _ in newer._login_members)
        candidate = next(newer_digests, None)
        for digest, key in self._login_members:
            while candidate is not None and candidate < digest:
                candidate = next(newer_digests, None)
            if candidate != digest:
                yield msgspec.msgpack.decode(key, type=AreaKey)

    def _add_audit_table(self, namespace: str, plaintext: bytes) -> bool:
        """Add the devices in an audit table. Return whether the table could be parsed."""
        try:
            devices = msgspec.json.decode(plaintext, type=_AuditTable).entries or []
        except ValueError, RecursionError:
            self.audit_table_unreadable = True
            return False
        self.audit_devices |= {(namespace, _AUDIT_AREA.path + device.path): device for device in devices}
        return True

    def _decrypt_or_raw(self, path: bytes, value: bytes) -> bytes:
        """Return a record's plaintext, or its encrypted bytes if it cannot be decrypted.

        The encrypted bytes can still be compared: if they are equal in two backups, so is the content.
        """
        plaintext = self._keyrings.decrypt(path, value)
        if plaintext is None and classify_record(path, value) is RecordForm.BARRIER:
            self._gaps.add(path, value)
        return value if plaintext is None else decompress(plaintext)
