"""Turns the contents of a path in successive backups into a list of changes, in bounded memory."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import merge
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from bao_backup.core.barrier.aes_gcm import AesGcm
from bao_backup.core.secrets.changes import (
    DELETED,
    BackupTimes,
    ChangeKind,
    SecretChange,
    SecretState,
    find_change,
    find_newer_value,
    find_source,
    state_of,
)
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.secrets.listing import ListedSecret, sorted_secrets
from bao_backup.flows.secrets.path_tracker import Followed
from bao_backup.flows.secrets.spill import Repeatable, Sorter


class _Known(NamedTuple):
    """A secret as of the previous backup."""

    state: SecretState
    #: The JSON of its latest change, and the sort key for that. The change is pending, because its
    #: `restore_from` is known only at the next change.
    change: bytes
    order: bytes
    #: The backup with its last value, where that is not simply the newest with this state.
    alive: str | None


class _Step(NamedTuple):
    """An opened backup."""

    number: int
    key: str
    times: BackupTimes
    #: The number of backups since the one before it that were not opened.
    not_opened: int


_KNOWN = msgspec.msgpack.Decoder(_Known)
#: Keeps fractions as they are written.
_CHANGE = msgspec.json.Decoder(SecretChange, float_hook=msgspec.Raw)


class Timeline:
    """Consumes the opened backups, oldest first. It remembers only the latest state of each secret."""

    def __init__(self, aes: AesGcm, cancellation: Cancellation, *, values: bool) -> None:
        self._aes = aes
        self._cancellation = cancellation
        self._values = values
        self._known = Sorter(aes)
        self._changes = Sorter(aes)
        self._last: _Step | None = None
        self._engines: frozenset[bytes] = frozenset()

    def add(self, key: str, times: BackupTimes, found: Followed, not_opened: int) -> None:
        """Compare the next backup with the one before it."""
        backup = _Step(self._last.number + 1 if self._last else 0, key, times, not_opened)
        tracked = Sorter(self._aes)
        for secret_key, encoded, new in _pairs(self._known, found.secrets):
            self._cancellation.raise_if_cancelled()
            old = _KNOWN.decode(encoded) if encoded else None
            if new is not None:
                folder = secret_key[: len(secret_key) - len(new.name.encode())]
                tracked.add(secret_key, self._compare(backup, old, new, found, folder) or encoded)
            elif old is not None:
                self._add_vanished(backup, old, secret_key, found)
        self._known = tracked
        self._last = backup
        self._engines = frozenset(found.engines)

    def finish(self) -> Repeatable[SecretChange]:
        """Return all changes, sorted by time and path."""
        for _, encoded in self._known:
            self._cancellation.raise_if_cancelled()
            self._close(_KNOWN.decode(encoded))
        changes = self._changes
        return Repeatable(lambda: _decoded(changes))

    def _compare(
        self, step: _Step, old: _Known | None, new: ListedSecret, found: Followed, folder: bytes
    ) -> bytes | None:
        """Compare a secret with its previous state. Return its encoded `_TrackedSecret` if it changed."""
        mount = found.engines[folder]
        location = mount.namespace, mount.path + new.name
        state = state_of(location, new.metadata, new.fields, step.times.judged)
        difference = find_change(old.state if old else None, state)
        if difference is None:
            return None
        kind, notes = difference
        last_with_value = None
        if self._last is None:
            kind = ChangeKind.FOUND
        elif old is not None:
            last_with_value = self._close(old)
            if remaining_version := find_newer_value(old.state, state, new.metadata):
                last_with_value = step.key if state.state != DELETED else None
                if remaining_version != state.version:
                    notes.append(f"version {remaining_version} remains")
        elif folder not in self._engines and not mount.is_policies:
            notes.append("new engine")
        change = self._change(step, kind, state, ", ".join(notes))
        if self._values and new.fields is not None and (mount.is_kv or mount.is_policies):
            change = replace(change, fields=new.fields)
        return msgspec.msgpack.encode(
            _Known(state, msgspec.json.encode(change), _order(step, change), last_with_value)
        )

    def _add_vanished(self, step: _Step, old: _Known, place: bytes, found: Followed) -> None:
        note = ""
        if old.state.namespace not in found.mounts.namespaces:
            note = "its namespace is gone"
        elif not place.startswith(tuple(found.engines)):
            note = "its engine is gone"
        change = self._change(step, ChangeKind.VANISHED, old.state, note)
        change = replace(change, state=None, restore_from=self._close(old))
        self._changes.add(_order(step, change), msgspec.json.encode(change))

    def _change(self, step: _Step, kind: ChangeKind, state: SecretState, note: str) -> SecretChange:
        return SecretChange(
            change=kind,
            namespace=state.namespace,
            path=state.path,
            version=state.version,
            state=state.state,
            after=self._last.times.earliest if self._last else None,
            by=step.times.latest,
            not_opened=step.not_opened,
            backup=step.key,
            note=note,
        )

    def _close(self, known: _Known) -> str | None:
        """Emit a change whose state lasted until the previous backup. Return the backup to restore from."""
        source = find_source(known.state, self._last.key if self._last else "", known.alive)
        change = replace(_CHANGE.decode(known.change), restore_from=source)
        self._changes.add(known.order, msgspec.json.encode(change))
        return source


def _pairs(known: Sorter, found: Sorter) -> Iterator[tuple[bytes, bytes, ListedSecret | None]]:
    """Yield (key, encoded `_TrackedSecret` or b"", the next backup's secret or None) for each key."""
    merged: Iterable[tuple[bytes, bytes | ListedSecret]] = merge(
        known, sorted_secrets(found), key=itemgetter(0)
    )
    for key, entries in groupby(merged, itemgetter(0)):
        encoded = b""
        new = None
        for _, side in entries:
            if isinstance(side, ListedSecret):
                new = side
            else:
                encoded = side
        yield key, encoded, new


def _order(step: _Step, change: SecretChange) -> bytes:
    """Return a change's sort key. In a replaced engine, a path vanishes before it appears."""
    exists = change.change is not ChangeKind.VANISHED
    return f"{step.number:09}{change.namespace}\0{change.path}\0{exists:d}".encode()


def _decoded(changes: Sorter) -> Iterator[SecretChange]:
    return (_CHANGE.decode(text) for _, text in changes)
