"""Turns the contents of a path in successive backups into a list of changes, in bounded memory."""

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
    PRESENT,
    BackupTimes,
    ChangeKind,
    SecretChange,
    SecretState,
    build_secret_state,
    choose_restore_source,
    find_change,
    find_newer_version,
)
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.secrets.listing import ListedSecret, sorted_secrets
from bao_backup.flows.secrets.path_tracker import PathContents
from bao_backup.flows.secrets.spill import Repeatable, Sorter


class _TrackedSecret(NamedTuple):
    """A secret as of the previous backup."""

    state: SecretState
    #: The JSON of its latest change, and the sort key for that. The change is pending, because its
    #: `restore_from` is known only at the next change.
    change: bytes
    sort_key: bytes
    #: For a deleted or destroyed secret: the key of the backup with its last value. See
    #: `choose_restore_source`.
    last_with_value: str | None
    #: The options that select that value in that backup, which may have a later, destroyed version.
    version_options: tuple[str, ...]


class _OpenedBackup(NamedTuple):
    """An opened backup."""

    number: int
    key: str
    times: BackupTimes
    #: The number of backups since the one before it that were not opened.
    not_opened: int


_TRACKED_DECODER = msgspec.msgpack.Decoder(_TrackedSecret)
#: Keeps fractions as they are written.
_CHANGE_DECODER = msgspec.json.Decoder(SecretChange, float_hook=msgspec.Raw)


class Timeline:
    """Consumes the opened backups, oldest first. It remembers only the latest state of each secret."""

    def __init__(self, aes: AesGcm, cancellation: Cancellation, *, values: bool) -> None:
        self._aes = aes
        self._cancellation = cancellation
        self._keep_values = values
        self._tracked = Sorter(aes)
        self._changes = Sorter(aes)
        self._previous: _OpenedBackup | None = None
        self._previous_engines: frozenset[bytes] = frozenset()

    def add(self, key: str, times: BackupTimes, contents: PathContents, not_opened: int) -> None:
        """Compare the next backup with the previous one, and record the changes.

        `key` is the backup's key in the store. `not_opened` is the number of backups between the two that
        could not be opened.
        """
        backup = _OpenedBackup(self._previous.number + 1 if self._previous else 0, key, times, not_opened)
        tracked = Sorter(self._aes)
        for secret_key, encoded, new in _join_by_key(self._tracked, contents.secrets):
            self._cancellation.raise_if_cancelled()
            old = _TRACKED_DECODER.decode(encoded) if encoded else None
            if new is not None:
                folder = secret_key[: len(secret_key) - len(new.name.encode())]
                tracked.add(secret_key, self._compare(backup, old, new, contents, folder) or encoded)
            elif old is not None:
                self._add_vanished(backup, old, secret_key, contents)
        self._tracked = tracked
        self._previous = backup
        self._previous_engines = frozenset(contents.engines)

    def finish(self) -> Repeatable[SecretChange]:
        """Return all changes, sorted by time and path."""
        for _, encoded in self._tracked:
            self._cancellation.raise_if_cancelled()
            self._emit_pending_change(_TRACKED_DECODER.decode(encoded))
        changes = self._changes
        return Repeatable(lambda: _decode_changes(changes))

    def _compare(
        self,
        backup: _OpenedBackup,
        old: _TrackedSecret | None,
        new: ListedSecret,
        contents: PathContents,
        folder: bytes,
    ) -> bytes | None:
        """Compare a secret with its state in the previous backup. Return None if it is unchanged.

        Otherwise, emit the secret's previous change, and return an encoded `_TrackedSecret` in which the new
        change is pending. `folder` is the storage folder of the secret's engine.
        """
        mount = contents.engines[folder]
        location = mount.namespace, mount.path + new.name
        state = build_secret_state(location, new.metadata, new.fields, backup.times.deletion_cutoff)
        difference = find_change(old.state if old else None, state)
        if difference is None:
            return None
        kind, notes = difference
        change = self._build_change(backup, kind, state, "")
        last_with_value = None
        version_options: tuple[str, ...] = ()
        if self._previous is None:
            change = replace(change, change=ChangeKind.FOUND)
        elif old is not None:
            last_with_value = self._emit_pending_change(old)
            version_options = old.version_options
            # Writing a wrong value again leaves nothing to undo: an earlier row has the accident.
            is_repeated = (old.state.value, old.state.settings) == (state.value, state.settings)
            if kind is ChangeKind.CHANGED and not is_repeated:
                # Metadata, and a password that the server does not return, come back only with --overwrite.
                change = replace(
                    change, undo_from=last_with_value, undo_options=(*version_options, "--overwrite")
                )
            if remaining_version := find_newer_version(old.state, state, new.metadata):
                last_with_value = backup.key if state.state != DELETED else None
                version_options = (f"--version={remaining_version}",)
                if remaining_version != state.version:
                    notes.append(f"version {remaining_version} remains")
        elif folder not in self._previous_engines and not mount.is_policies:
            notes.append("new engine")
        change = replace(change, note=", ".join(notes))
        if self._keep_values and new.fields is not None and (mount.is_kv or mount.is_policies):
            change = replace(change, fields=new.fields)
        tracked = _TrackedSecret(
            state,
            msgspec.json.encode(change),
            _sort_key(backup, change),
            last_with_value,
            () if state.state == PRESENT else version_options,
        )
        return msgspec.msgpack.encode(tracked)

    def _add_vanished(
        self, backup: _OpenedBackup, old: _TrackedSecret, secret_key: bytes, contents: PathContents
    ) -> None:
        note = ""
        if old.state.namespace not in contents.mounts.namespaces:
            note = "its namespace is gone"
        elif not secret_key.startswith(tuple(contents.engines)):
            note = "its engine is gone"
        change = self._build_change(backup, ChangeKind.VANISHED, old.state, note)
        source = self._emit_pending_change(old)
        options = (*old.version_options, "--enable") if note else old.version_options
        change = replace(change, state=None, restore_from=source, undo_from=source, undo_options=options)
        self._changes.add(_sort_key(backup, change), msgspec.json.encode(change))

    def _build_change(
        self, backup: _OpenedBackup, kind: ChangeKind, state: SecretState, note: str
    ) -> SecretChange:
        return SecretChange(
            change=kind,
            namespace=state.namespace,
            path=state.path,
            version=state.version,
            state=state.state,
            after=self._previous.times.earliest if self._previous else None,
            by=backup.times.latest,
            not_opened=backup.not_opened,
            backup=backup.key,
            note=note,
        )

    def _emit_pending_change(self, tracked: _TrackedSecret) -> str | None:
        """Complete a secret's pending change with its `restore_from`, and add it to the results.

        Call this when the secret changes again, or after the last backup: only then is it known that the
        previous backup was the newest with this state. Return `restore_from`, the key of the backup to
        restore from.
        """
        source = choose_restore_source(
            tracked.state, self._previous.key if self._previous else "", tracked.last_with_value
        )
        change = replace(_CHANGE_DECODER.decode(tracked.change), restore_from=source)
        if tracked.state.state != PRESENT and not change.undo_from:  # a loss is undone by the last value
            change = replace(change, undo_from=source, undo_options=tracked.version_options)
        self._changes.add(tracked.sort_key, msgspec.json.encode(change))
        return source


def _join_by_key(tracked: Sorter, secrets: Sorter) -> Iterator[tuple[bytes, bytes, ListedSecret | None]]:
    """Yield (key, encoded `_TrackedSecret` or b"", the next backup's secret or None) for each key."""
    merged: Iterable[tuple[bytes, bytes | ListedSecret]] = merge(
        tracked, sorted_secrets(secrets), key=itemgetter(0)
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


def _sort_key(backup: _OpenedBackup, change: SecretChange) -> bytes:
    """Return a change's sort key. In a replaced engine, a path vanishes before it appears."""
    exists = change.change is not ChangeKind.VANISHED
    return f"{backup.number:09}{change.namespace}\0{change.path}\0{exists:d}".encode()


def _decode_changes(changes: Sorter) -> Iterator[SecretChange]:
    return (_CHANGE_DECODER.decode(text) for _, text in changes)
