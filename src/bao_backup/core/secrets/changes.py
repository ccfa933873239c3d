"""What happened to a secret between two backups, and which backup brings it back."""

from __future__ import annotations

import hashlib
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.secrets.kv import SecretMetadata, Stock
from bao_backup.core.text import time_in_words
from bao_backup.core.values import Value

THERE, DELETED, DESTROYED = "there", "deleted", "destroyed"


class ChangeKind(StrEnum):
    """What a backup shows of a secret, compared with the opened backup before it."""

    #: It is in the first opened backup. When it appeared is not known.
    FOUND = "found"
    APPEARED = "appeared"
    CHANGED = "changed"
    #: Its current version was deleted or has expired. The engine keeps the value.
    DELETED = "deleted"
    UNDELETED = "undeleted"
    DESTROYED = "destroyed"
    #: Nothing of it is left.
    VANISHED = "vanished"
    #: Its engine has another path.
    MOVED = "moved"


class SecretChange(Value, frozen=True, kw_only=True, omit_defaults=False):
    """One change of a secret or a policy. Printing it shows no value."""

    change: ChangeKind
    #: "" for the root namespace, otherwise such as "team/".
    namespace: str
    path: str
    #: None for an engine without versions.
    version: int | None
    #: "there", "deleted", "destroyed" or "no value". None after it has vanished.
    state: str | None
    #: It happened between these times: those of two opened backups. `after` is None for the first one.
    after: datetime | None
    by: datetime
    #: The number of backups between the two that were not opened. They may hold further changes.
    not_opened: int
    #: The key of the first backup that shows it.
    backup: str
    #: The key of the newest backup with this value. After a loss: with the last value.
    restore_from: str | None = None
    note: str = ""
    #: The value, only if it was asked for.
    fields: dict[str, Any] | msgspec.UnsetType = msgspec.UNSET

    def __repr__(self) -> str:
        return f"SecretChange({self.change} {self.namespace}{self.path}, restore_from={self.restore_from!r})"


class UnopenedBackup(Value, frozen=True, kw_only=True):
    """A backup that says nothing about the path, and why."""

    key: str
    time: datetime
    reason: str
    why: str
    hint: str


class BackupTimes(NamedTuple):
    """When a backup's data is from."""

    #: The data is not older than `earliest`, and not newer than `latest`.
    earliest: datetime
    latest: datetime
    #: A version counts as deleted if its time of deletion is not after this.
    judged: datetime

    @classmethod
    def of(cls, backup: StoredBackup, receipt: Receipt | None) -> BackupTimes:
        """The times of the run. A key only has the slot, and a run may be hours late."""
        if receipt is None or receipt.started is None or receipt.finished is None:
            taken = backup.modified if backup.misdated else backup.taken
            return cls(taken, taken, max(taken, backup.modified) + timedelta(seconds=1))
        latest = receipt.stream_started or receipt.finished
        return cls(receipt.started, latest, receipt.finished + timedelta(seconds=1))  # times may be rounded


class SecretState(Value, frozen=True, kw_only=True, array_like=True):
    """What is compared of a secret. It holds no value."""

    namespace: str
    path: str
    state: str
    version: int | None
    #: As the server prints them. Empty for none.
    created: str
    deleted: str
    #: Digests of the value and of the metadata that people set.
    value: bytes
    settings: bytes


def state_of(
    place: tuple[str, str], metadata: SecretMetadata | None, fields: dict[str, Any] | None, now: datetime
) -> SecretState:
    """The state of the secret at a namespace and path, in a backup of this time."""
    current = metadata.find(0) if metadata else None
    stock = Stock.MISSING if fields is None else Stock.THERE
    return SecretState(
        namespace=place[0],
        path=place[1],
        state=stock.describe(current, now) if metadata else stock.value,
        version=metadata.current if metadata else None,
        created=current.created_time if current else "",
        deleted=current.deletion_time if current else "",
        value=_digest(fields),
        settings=_digest(metadata.settings if metadata else {}),
    )


def find_change(old: SecretState | None, new: SecretState) -> tuple[ChangeKind, list[str]] | None:
    """The change from one state to the next, with remarks. None if there is none."""
    written = old is None or (old.version, old.created) != (new.version, new.created)
    notes = [f"written {_time(new.created)}"] if written and new.created else []
    if new.state == DELETED and (written or old is None or old.state != DELETED):
        notes.append(f"deleted {_time(new.deleted)}")
    if old is None:
        return ChangeKind.APPEARED, notes
    kind = _kind(old, new, written=written)
    if kind is ChangeKind.CHANGED and old.value == new.value and written:
        notes.append("same value")
    if old.settings != new.settings:
        kind = kind or ChangeKind.CHANGED
        notes.append("metadata changed")
    if (old.namespace, old.path) != (new.namespace, new.path):
        kind = kind or ChangeKind.MOVED
        notes.append(f"was {old.namespace}{old.path}")
    return None if kind is None else (kind, notes)


def find_newer_value(old: SecretState, new: SecretState, metadata: SecretMetadata | None) -> int:
    """The version with the last value of a lost secret, if only the `new` state's backup has it. Else 0."""
    if new.state == DELETED:
        return (new.version or 0) if new.value != old.value else 0
    kept = [each for each in (metadata.versions if metadata else ()) if not each.destroyed]
    if new.state != DESTROYED or not kept:
        return 0
    newer = not old.created or datetime.fromisoformat(kept[-1].created_time) > datetime.fromisoformat(
        old.created
    )
    return kept[-1].version if newer else 0


def find_source(state: SecretState, last: str, alive: str | None) -> str | None:
    """The backup to restore from. `last` is the newest with this state, `alive` has an earlier value."""
    if state.state == THERE:
        return last
    return alive or (last if state.state == DELETED else None)


def _kind(old: SecretState, new: SecretState, *, written: bool) -> ChangeKind | None:
    if old.state == new.state and old.value == new.value and not written:
        return None
    if new.state in {DELETED, DESTROYED}:
        return ChangeKind(new.state)
    undeleted = old.state == DELETED and new.state == THERE and not written
    return ChangeKind.UNDELETED if undeleted else ChangeKind.CHANGED


def _digest(fields: dict[str, Any] | None) -> bytes:
    return hashlib.sha256(msgspec.json.encode(fields, order="deterministic")).digest()


def _time(text: str) -> str:
    return time_in_words(datetime.fromisoformat(text))
