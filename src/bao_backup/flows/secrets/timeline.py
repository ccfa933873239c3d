"""Turns what successive backups hold below a path into changes, in bounded memory."""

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
    """A secret as the last backup had it."""

    state: SecretState
    #: The JSON of its last change, whose `restore_from` is known only at the next one, and its sort key.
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
    """Takes the opened backups, oldest first. It remembers only the last state of each secret."""

    def __init__(self, aes: AesGcm, cancellation: Cancellation, *, values: bool) -> None:
        self._aes, self._cancellation, self._values = aes, cancellation, values
        self._known, self._changes = Sorter(aes), Sorter(aes)
        self._last: _Step | None = None
        self._engines: frozenset[bytes] = frozenset()

    def add(self, key: str, times: BackupTimes, found: Followed, not_opened: int) -> None:
        """Compare the next backup with the one before it."""
        step = _Step(self._last.number + 1 if self._last else 0, key, times, not_opened)
        known = Sorter(self._aes)
        for place, stored, new in _pairs(self._known, found.secrets):
            self._cancellation.raise_if_cancelled()
            old = _KNOWN.decode(stored) if stored else None
            if new is not None:
                folder = place[: len(place) - len(new.name.encode())]
                known.add(place, self._compare(step, old, new, found, folder) or stored)
            elif old is not None:
                self._add_vanished(step, old, place, found)
        self._known, self._last, self._engines = known, step, frozenset(found.engines)

    def finish(self) -> Repeatable[SecretChange]:
        """All changes, by time and path."""
        for _, stored in self._known:
            self._cancellation.raise_if_cancelled()
            self._close(_KNOWN.decode(stored))
        changes = self._changes
        return Repeatable(lambda: _decoded(changes))

    def _compare(
        self, step: _Step, old: _Known | None, new: ListedSecret, found: Followed, folder: bytes
    ) -> bytes | None:
        """The encoded `_Known` after a change. None without one."""
        mount = found.engines[folder]
        place = mount.namespace, mount.path + new.name
        state = state_of(place, new.metadata, new.fields, step.times.judged)
        difference = find_change(old.state if old else None, state)
        if difference is None:
            return None
        kind, notes = difference
        alive = None
        if self._last is None:
            kind = ChangeKind.FOUND
        elif old is not None:
            alive = self._close(old)
            if left := find_newer_value(old.state, state, new.metadata):
                alive = step.key if state.state != DELETED else None
                notes += [f"version {left} remains"] if left != state.version else []
        elif folder not in self._engines and not mount.is_policies:
            notes.append("new engine")
        change = self._change(step, kind, state, ", ".join(notes))
        if self._values and new.fields is not None and (mount.is_kv or mount.is_policies):
            change = replace(change, fields=new.fields)
        return msgspec.msgpack.encode(_Known(state, msgspec.json.encode(change), _order(step, change), alive))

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
        """Add a change whose state ends with the last backup. Returns the backup to restore it from."""
        source = find_source(known.state, self._last.key if self._last else "", known.alive)
        change = replace(_CHANGE.decode(known.change), restore_from=source)
        self._changes.add(known.order, msgspec.json.encode(change))
        return source


def _pairs(known: Sorter, found: Sorter) -> Iterator[tuple[bytes, bytes, ListedSecret | None]]:
    """Each key with its encoded `_Known`, which is empty for none, and its secret in the next backup."""
    both: Iterable[tuple[bytes, bytes | ListedSecret]] = merge(
        known, sorted_secrets(found), key=itemgetter(0)
    )
    for place, same in groupby(both, itemgetter(0)):
        stored, new = b"", None
        for _, side in same:
            if isinstance(side, ListedSecret):
                new = side
            else:
                stored = side
        yield place, stored, new


def _order(step: _Step, change: SecretChange) -> bytes:
    """In a replaced engine, a path vanishes before it appears."""
    stays = change.change is not ChangeKind.VANISHED
    return f"{step.number:09}{change.namespace}\0{change.path}\0{stays:d}".encode()


def _decoded(changes: Sorter) -> Iterator[SecretChange]:
    return (_CHANGE.decode(text) for _, text in changes)
