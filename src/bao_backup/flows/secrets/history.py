"""Searches a cluster's backups for when the secrets below a path appeared, changed and vanished."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import NamedTuple, TypeVar

from bao_backup.core.attestations.opened import KeyCheck, describe_keys
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.barrier.keyring import Keyrings
from bao_backup.core.barrier.mounts import POLICIES, MountCollector
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import BREAK_GLASS_KIND, display_id
from bao_backup.core.catalog.unsigned import unsigned_keys
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import (
    ExtraMissingError,
    KeysRefusedError,
    KeysUnusableError,
    SecretNotInBackupError,
)
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.api_paths import has_named_items
from bao_backup.core.secrets.changes import BackupTimes, SecretChange, UnopenedBackup
from bao_backup.core.secrets.gaps import namespace_keys_hint
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.get import find_mount, is_below
from bao_backup.flows.secrets.path_tracker import PathTracker
from bao_backup.flows.secrets.timeline import Timeline
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.flows.targets.failover import FailoverCopies, read_with_failover
from bao_backup.flows.verify.source import DamageRecorder, SnapshotSource, open_source

T = TypeVar("T")

_OLD_KEYS_HINT = "to pass both the old and the current keys of one kind of seal, repeat the key option"


@dataclass(frozen=True)
class History:
    """The history of a path across a cluster's backups."""

    #: The keys of the backups that were opened and verified, oldest first.
    backups: tuple[str, ...]
    #: The other backups, oldest first.
    not_opened: tuple[UnopenedBackup, ...]
    #: Sorted by time and path. There may be millions, so each iteration rereads an encrypted file.
    changes: Iterable[SecretChange]
    #: What was skipped below the path.
    warnings: tuple[str, ...]
    #: The keys of those in `not_opened` whose missing signature is no failure, as before signing began.
    unsigned: frozenset[str] = frozenset()
    #: The full paths of the engines that were searched, in any of the backups.
    engines: tuple[str, ...] = ()


class _Opened(NamedTuple):
    source: SnapshotSource
    keyrings: Keyrings


@dataclass
class _Backup:
    """One backup of the history. It is either open, or has an error."""

    stored: StoredBackup
    times: BackupTimes
    #: Its Raft index, if its receipt is known. It orders backups of the same second.
    raft_index: int = 0
    #: Whether it needs a signature, and is not expected to have one.
    unsigned: bool = False
    opened: _Opened | None = None
    error: BaoBackupError | None = None


@dataclass(frozen=True)
class HistoryFlow:
    """Builds the history of a path from the backups in a cluster's stores."""

    store: Readable
    recorder: DamageRecorder
    #: If not empty, only backups signed by one of these keys are opened.
    trusted: Sequence[PublicKey]
    unseal: Callable[[SnapshotSource], Unsealed]
    context: RunContext
    #: Called for each backup that unexpectedly is not opened, even if the search ends with an error.
    warn: Callable[[str], None]
    #: With several targets: backup key -> its copies, which are read instead of `store`.
    copies: Mapping[str, FailoverCopies] = field(default_factory=dict)

    def find(self, backups: Sequence[StoredBackup], path: str, *, values: bool = False) -> History:
        """Return the history of `path`, which includes its namespace.

        `backups` must not be empty, and is ordered newest first. Raises SecretNotInBackupError if no opened
        backup has the path, and the newest backup's error if none can be opened.
        """
        oldest_first = self._open_all(backups)
        tracker = PathTracker(path)
        newest = next((backup for backup in reversed(oldest_first) if backup.opened), None)
        if newest is not None:
            # Start from the newest mounts, so that a moved engine needs no second round.
            with _record_error(newest):
                self._read(newest, tracker.track_root_mounts)
            self._warn_if_failed(newest)
        while True:
            tracker.restart()
            history = self._build_history(oldest_first, tracker, path, values=values)
            if history is not None:
                return history
            self.context.reporter.report("an engine was moved to this path: starting over to follow it")

    def _open_all(self, backups: Sequence[StoredBackup]) -> list[_Backup]:
        """Try to open all backups, and return them oldest first.

        The newest is opened first, so that the user is prompted immediately, and for the current keys.
        """
        unsigned = unsigned_keys(backups) if self.trusted else frozenset()
        entries = [
            _Backup(stored, BackupTimes.from_backup(stored, None), unsigned=stored.key in unsigned)
            for stored in backups
        ]
        checks: set[KeyCheck] = set()
        self.context.reporter.report(f"opening {format_count(len(entries), 'backup')}")
        for backup in sorted(entries, key=lambda backup: backup.stored.kind == BREAK_GLASS_KIND):
            self.context.cancellation.raise_if_cancelled()
            with _record_error(backup):
                checks.update(self._open(backup))
        errors = [backup.error for backup in entries if backup.error is not None]
        if len(errors) == len(entries) and len({error.why for error in errors}) == 1:
            raise errors[0]  # such as wrong keys: report that only once
        entries.reverse()
        entries.sort(key=lambda backup: (backup.times.latest, backup.raft_index))
        for backup in entries:
            error = backup.error
            if len(errors) < len(entries) and isinstance(error, KeysRefusedError | KeysUnusableError):
                why = f"the backup needs different keys ({error.why})"
                backup.error = type(error)(error.doing, why, hint=f"{error.hint}; {_OLD_KEYS_HINT}")
            self._warn_if_failed(backup)
        for warning in _wrong_key_warnings(checks):
            self.warn(warning)
        return entries

    def _open(self, backup: _Backup) -> tuple[KeyCheck, ...]:
        """Open one backup, trying each of its copies. Return the results of checking the keys."""
        copies = self.copies.get(backup.stored.key)
        return read_with_failover([copies] if copies else [], lambda: self._unseal(backup))

    def _read(self, backup: _Backup, read: Callable[[SnapshotSource, Keyrings], T]) -> T:
        """Call `read` on an open backup, and return its result.

        If reading fails and another target has a copy of the backup, unseal that copy and try again.
        """
        copies = self.copies.get(backup.stored.key)
        opened_copy = copies.current if copies else None

        def attempt() -> T:
            if copies and copies.current is not opened_copy:
                self._unseal(backup)
            assert backup.opened is not None  # noqa: S101 - callers pass only open backups
            return read(*backup.opened)

        return read_with_failover([copies] if copies else [], attempt)

    def _unseal(self, backup: _Backup) -> tuple[KeyCheck, ...]:
        """Unseal the current copy of a backup, and set `backup.opened`. Return the key checks."""
        if copies := self.copies.get(backup.stored.key):
            source = copies.open(
                lambda copy: self._open_source(backup, copy.backup, copy.target.store, copy.target.recorder)
            )
        else:
            source = self._open_source(backup, backup.stored, self.store, self.recorder)
        unsealed = self.unseal(source)
        backup.opened = _Opened(source, unsealed.keyrings)
        return unsealed.key_checks

    def _open_source(
        self, backup: _Backup, copy: StoredBackup, store: Readable, recorder: DamageRecorder
    ) -> SnapshotSource:
        """Open one copy of a backup, and set the backup's times and Raft index from its receipt.

        Raises an error if the copy is marked as damaged, or is missing a required signature.
        """
        key = copy.key
        # Read the receipt first: it dates the backup even if the snapshot is lost.
        listed = Stored(key=key, size=copy.size, modified=copy.modified)
        source = open_source(store, listed, self.context, recorder)
        backup.times = BackupTimes.from_backup(backup.stored, source.receipt)
        backup.raft_index = source.receipt.snapshot.index if source.receipt else 0
        source = replace(source, stored=store.head(key))
        if copy.damaged:
            hint = "verify it again with bao-backup verify; secrets get may still read individual secrets"
            raise VerificationError(f"read {source.name}", "the backup is recorded as damaged", hint=hint)
        if self.trusted:
            verify_receipt_signature(store, source.receipt or read_receipt(store, key), self.trusted)
        return source

    def _build_history(
        self, backups: list[_Backup], tracker: PathTracker, path: str, *, values: bool
    ) -> History | None:
        """Read the open backups, oldest first, and return the history.

        Return None if the tracker discovers an engine that it skipped earlier. The caller must start over.
        """
        timeline: Timeline | None = None
        newest_mounts = MountCollector()
        skipped = 0  # backups since the last readable one
        warnings: set[str] = set()
        engines: set[str] = set()

        for number, backup in enumerate(backups, 1):
            contents = None
            if backup.opened is not None:
                name = display_id(backup.stored.key)
                self.context.reporter.report(f"reading backup {number} of {len(backups)}: {name}")
                if timeline is None:
                    timeline = Timeline(backup.opened.keyrings.aes, self.context.cancellation, values=values)
                with _record_error(backup):
                    contents = self._read(backup, tracker.read)
                self._warn_if_failed(backup)
            if tracker.needs_restart:
                return None
            if contents is None or timeline is None:
                skipped += 1
                continue
            timeline.add(backup.stored.key, backup.times, contents, skipped)
            skipped = 0
            newest_mounts = contents.mounts
            engines.update(mount.full_path for mount in contents.engines.values())
            warnings.update(_skipped_warnings(newest_mounts, contents.closed, path))

        errors = [backup.error for backup in backups if backup.error is not None]
        opened_keys = tuple(backup.stored.key for backup in backups if backup.error is None)
        if timeline is None or not opened_keys:
            raise errors[-1]

        changes = timeline.finish()
        if not changes:
            for warning in sorted(warnings):
                self.warn(warning)
            raise _not_found_error(path, newest_mounts, len(opened_keys), len(errors))

        not_opened = tuple(
            _as_unopened(backup, backup.error) for backup in backups if backup.error is not None
        )
        unsigned = frozenset(backup.stored.key for backup in backups if backup.unsigned)
        return History(
            opened_keys, not_opened, changes, tuple(sorted(warnings)), unsigned, tuple(sorted(engines))
        )

    def _warn_if_failed(self, backup: _Backup) -> None:
        if backup.error is not None and not backup.unsigned:
            self.warn(f"{backup.stored.key} was not opened: {backup.error.reason}: {backup.error.why}")


@contextmanager
def _record_error(backup: _Backup) -> Iterator[None]:
    """Store an error on `backup` instead of raising it, which makes the backup a gap in the history."""
    try:
        yield
    except ExtraMissingError:
        raise
    except (StorageError, VerificationError, ConfigurationError) as error:
        # Store a copy, because the traceback would keep the frames alive, with their buffers.
        backup.error = type(error)(error.doing, error.why, hint=error.hint, details=error.details)
        backup.opened = None


def _as_unopened(backup: _Backup, error: BaoBackupError) -> UnopenedBackup:
    key = backup.stored.key
    time = backup.times.latest
    return UnopenedBackup(key=key, time=time, reason=error.reason, why=error.why, hint=error.hint)


def _wrong_key_warnings(checks: set[KeyCheck]) -> Iterator[str]:
    """Yield warnings about the keys that are wrong for every opened backup.

    After a rekey, it is normal for a key to be wrong for some backups.
    """
    for namespace in sorted({check.namespace for check in checks}):
        wrong = set.intersection(*(set(check.wrong) for check in checks if check.namespace == namespace))
        if wrong:
            scope = f" of the namespace {namespace}" if namespace else ""
            yield f"{describe_keys(sorted(wrong), 'wrong')} for every opened backup{scope}"


def _skipped_warnings(mounts: MountCollector, closed: Iterable[str], path: str) -> Iterator[str]:
    """Yield a warning for each sealed namespace, and each mount below `path` that has no history."""
    for name in closed:
        yield f"the sealed namespace {name} is skipped; to open it, {namespace_keys_hint(name)}"
    for mount in (*mounts.mounts, *mounts.auth_mounts):
        if has_named_items(mount) or not is_below(mount.full_path, path):
            continue
        if mount.type == "identity":
            yield (
                f"the entities, groups, MFA rules, quotas and other settings of {mount.namespace or '/'} "
                "have no history; bao-backup secrets diff shows whether they differ between two backups"
            )
        elif not (mount.is_built_in or mount.type == "token"):
            yield f"{mount.full_path} is skipped: history is not available for the type {mount.type}"


def _not_found_error(
    path: str, mounts: MountCollector, opened_count: int, unopened_count: int
) -> BaoBackupError:
    """Return the error for a path without a history. `mounts` are those of the newest opened backup."""
    doing = f"find the history of {path}"
    why = f"the path is not in the {format_count(opened_count, 'opened backup')}"
    if unopened_count:
        why += f", but may be in the {format_count(unopened_count, 'backup')} that could not be opened"
    hint = "check the path and the namespace with bao-backup secrets list, and check --since and --until"
    try:
        mount, name = find_mount(mounts, "", path)
    except SecretNotInBackupError as error:
        return SecretNotInBackupError(doing, f"{why}; in the newest, {error.why}", hint=hint)
    if not has_named_items(mount):
        why = f"the engine at {mount.full_path} is of type {mount.type}, which has no history"
        return ConfigurationError(doing, why, hint=f"policies are under {POLICIES}")
    if mount.version == 2 and name.startswith(("data/", "metadata/")):
        hint = f"use the same path as for kv get: {mount.full_path}{name.partition('/')[2]}"
    return SecretNotInBackupError(doing, why, hint=hint)
