"""Detects how a secret changed between two backups, and which backup to restore it from."""

import hashlib
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.formatting import format_time
from bao_backup.core.secrets.kv import SecretMetadata, ValueStatus
from bao_backup.core.values import Value

PRESENT = "there"
DELETED = "deleted"
DESTROYED = "destroyed"


class ChangeKind(StrEnum):
    """How a secret differs from the previous opened backup."""

    #: It is in the first opened backup. When it appeared is not known.
    FOUND = "found"
    APPEARED = "appeared"
    CHANGED = "changed"
    #: Its current version was deleted or has expired. The engine keeps the value.
    DELETED = "deleted"
    UNDELETED = "undeleted"
    DESTROYED = "destroyed"
    #: No record of it is left.
    VANISHED = "vanished"
    #: Its engine was moved to another path.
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
    #: The key of the backup that undoes this change. None if no restore does, as for a new secret.
    undo_from: str | None = None
    #: The options that `secrets restore` needs for that, such as --overwrite.
    undo_options: tuple[str, ...] = ()
    note: str = ""
    #: The value, only if it was requested.
    fields: dict[str, Any] | msgspec.UnsetType = msgspec.UNSET

    def __repr__(self) -> str:
        return f"SecretChange({self.change} {self.namespace}{self.path}, restore_from={self.restore_from!r})"


class UnopenedBackup(Value, frozen=True, kw_only=True):
    """A backup that could not be searched for the path, with the reason."""

    key: str
    time: datetime
    reason: str
    why: str
    hint: str


class BackupTimes(NamedTuple):
    """The time range in which a backup's data was captured."""

    #: The data is not older than `earliest`, and not newer than `latest`.
    earliest: datetime
    latest: datetime
    #: A version counts as deleted if its time of deletion is not after this.
    deletion_cutoff: datetime

    @classmethod
    def from_backup(cls, backup: StoredBackup, receipt: Receipt | None) -> BackupTimes:
        """Return the times from the receipt, falling back to those of the stored object.

        The receipt is preferred because a key only has the slot, and a run may be hours late.
        """
        if receipt is None or receipt.started is None or receipt.finished is None:
            taken = backup.modified if backup.misdated else backup.taken
            return cls(taken, taken, max(taken, backup.modified) + timedelta(seconds=1))
        latest = receipt.stream_started or receipt.finished
        return cls(receipt.started, latest, receipt.finished + timedelta(seconds=1))  # times may be rounded


class SecretState(Value, frozen=True, kw_only=True, array_like=True):
    """The attributes of a secret that are compared between backups. The value is only a digest."""

    namespace: str
    path: str
    state: str
    version: int | None
    #: Timestamps in the server's format. Empty if not set.
    created: str
    deleted: str
    #: Digests of the value and of the user-defined metadata.
    value: bytes
    settings: bytes


def build_secret_state(
    location: tuple[str, str], metadata: SecretMetadata | None, fields: dict[str, Any] | None, now: datetime
) -> SecretState:
    """Return the state of the secret at `location` (namespace, path) in a backup taken at `now`."""
    current = metadata.find_version(0) if metadata else None
    presence = ValueStatus.MISSING if fields is None else ValueStatus.PRESENT
    return SecretState(
        namespace=location[0],
        path=location[1],
        state=presence.describe(current, now) if metadata else presence.value,
        version=metadata.current if metadata else None,
        created=current.created_time if current else "",
        deleted=current.deletion_time if current else "",
        value=_digest(fields),
        settings=_digest(metadata.settings if metadata else {}),
    )


def find_change(old: SecretState | None, new: SecretState) -> tuple[ChangeKind, list[str]] | None:
    """Return the kind of change from `old` to `new`, with notes, or None if nothing changed."""
    written = old is None or (old.version, old.created) != (new.version, new.created)
    notes = [f"written {_format_timestamp(new.created)}"] if written and new.created else []
    if new.state == DELETED and (written or old is None or old.state != DELETED):
        notes.append(f"deleted {_format_timestamp(new.deleted)}")
    if old is None:
        return ChangeKind.APPEARED, notes
    kind = _classify_change(old, new, written=written)
    if kind is ChangeKind.CHANGED and old.value == new.value and written:
        notes.append("same value")
    if old.settings != new.settings:
        kind = kind or ChangeKind.CHANGED
        notes.append("metadata changed")
    if (old.namespace, old.path) != (new.namespace, new.path):
        kind = kind or ChangeKind.MOVED
        notes.append(f"was {old.namespace}{old.path}")
    return None if kind is None else (kind, notes)


def find_newer_version(old: SecretState, new: SecretState, metadata: SecretMetadata | None) -> int:
    """Return the version that holds the last value of a deleted or destroyed secret, if `old` predates it.

    `old` and `new` are the secret's states in two successive backups, and `metadata` comes from the newer
    backup. For example, if version 3 was written and deleted between the backups, the result is 3. It is 0 if
    the newer backup has no newer value, or if the secret is neither deleted nor destroyed.
    """
    if new.state == DELETED:
        return (new.version or 0) if new.value != old.value else 0
    versions = metadata.versions if metadata else ()
    surviving = [version for version in versions if not version.destroyed]
    if new.state != DESTROYED or not surviving:
        return 0
    newest = surviving[-1]
    if not old.created or datetime.fromisoformat(newest.created_time) > datetime.fromisoformat(old.created):
        return newest.version
    return 0


def choose_restore_source(state: SecretState, last_backup: str, last_with_value: str | None) -> str | None:
    """Return the key of the backup to restore a secret from, or None if no backup has a value.

    `last_backup` is the key of the newest backup in which the secret has `state`. For a secret that is no
    longer readable, `last_with_value` is preferred: the key of the backup with its last value. A deleted
    version can also be restored from `last_backup`, because the engine keeps its value.
    """
    if state.state == PRESENT:
        return last_backup
    return last_with_value or (last_backup if state.state == DELETED else None)


def _classify_change(old: SecretState, new: SecretState, *, written: bool) -> ChangeKind | None:
    """Return how a secret's value or state changed, or None. `written` means that it has a new version."""
    if old.state == new.state and old.value == new.value and not written:
        return None
    if new.state in {DELETED, DESTROYED}:
        return ChangeKind(new.state)
    undeleted = old.state == DELETED and new.state == PRESENT and not written
    return ChangeKind.UNDELETED if undeleted else ChangeKind.CHANGED


def _digest(fields: dict[str, Any] | None) -> bytes:
    return hashlib.sha256(msgspec.json.encode(fields, order="deterministic")).digest()


def _format_timestamp(text: str) -> str:
    return format_time(datetime.fromisoformat(text))
