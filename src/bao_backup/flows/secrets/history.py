"""Finds in a cluster's backups when the secrets below a path appeared, changed and vanished."""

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
from bao_backup.core.catalog.names import BREAK_GLASS_KIND, short_name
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
from bao_backup.core.secrets.api_paths import has_names
from bao_backup.core.secrets.changes import BackupTimes, SecretChange, UnopenedBackup
from bao_backup.core.storage.objects import Stored
from bao_backup.core.text import count_in_words
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.get import find_mount, is_below
from bao_backup.flows.secrets.path_tracker import Follower
from bao_backup.flows.secrets.timeline import Timeline
from bao_backup.flows.storage.read import Readable, read_receipt
from bao_backup.flows.targets.failover import Copies, read_any
from bao_backup.flows.verify.source import Recorder, SnapshotSource, open_source

T = TypeVar("T")

_OTHER_KEYS = "for backups from before a rekey, also pass the old keys: the key options can be repeated"


@dataclass(frozen=True)
class History:
    """What a cluster's backups say about a path."""

    #: The keys of the backups that were opened and verified, oldest first.
    backups: tuple[str, ...]
    #: The other backups, oldest first.
    not_opened: tuple[UnopenedBackup, ...]
    #: By time and path. They may be millions: each iteration reads them anew from an encrypted file.
    changes: Iterable[SecretChange]
    #: What was left out below the path.
    warnings: tuple[str, ...]


class _Opened(NamedTuple):
    source: SnapshotSource
    keyrings: Keyrings


@dataclass
class _Backup:
    """One backup of the history. It is either open, or has an error."""

    stored: StoredBackup
    times: BackupTimes
    #: Its Raft index, if its receipt is known. It orders backups of the same second.
    index: int = 0
    opened: _Opened | None = None
    error: BaoBackupError | None = None


@dataclass(frozen=True)
class HistoryFlow:
    """Finds histories in a cluster's stores."""

    store: Readable
    recorder: Recorder
    #: With any key here, only backups that one of them signed are opened.
    trusted: Sequence[PublicKey]
    unseal: Callable[[SnapshotSource], Unsealed]
    context: RunContext
    #: Is told of each backup that is not opened, also if the search ends with an error.
    warn: Callable[[str], None]
    #: With several targets: by their keys, where the backups are, in place of `store`.
    copies: Mapping[str, Copies] = field(default_factory=dict)

    def find(self, backups: Sequence[StoredBackup], path: str, *, values: bool = False) -> History:
        """The history of a path, which begins with its namespace. `backups`: at least one, newest first.

        Raises SecretNotInBackupError if no opened backup has it, and the newest one's error if none opens.
        """
        every = self._open_all(backups)
        follower, newest = Follower(path), next((each for each in reversed(every) if each.opened), None)
        if newest is not None and newest.opened is not None:
            with _keeping_error(newest):
                self._read(newest, follower.look_at)  # so that a moved engine needs no second round
            self._warn_of(newest)
        while True:
            follower.start_again()
            if (history := self._walk(every, follower, path, values=values)) is not None:
                return history
            self.context.reporter.report("an engine was moved to this path: starting over to follow it")

    def _open_all(self, backups: Sequence[StoredBackup]) -> list[_Backup]:
        """Open the newest backup first, so that people are asked for today's keys, and at once."""
        every = [_Backup(each, BackupTimes.of(each, None)) for each in backups]
        checks: set[KeyCheck] = set()
        self.context.reporter.report(f"opening {count_in_words(len(every), 'backup')}")
        for backup in sorted(every, key=lambda each: each.stored.kind == BREAK_GLASS_KIND):
            self.context.cancellation.raise_if_cancelled()
            with _keeping_error(backup):
                checks.update(self._open(backup))
        errors = [each.error for each in every if each.error is not None]
        if len(errors) == len(every) and len({error.why for error in errors}) == 1:
            raise errors[0]  # such as wrong keys: once is enough
        every.reverse()
        every.sort(key=lambda each: (each.times.latest, each.index))
        for backup in every:
            error = backup.error
            if len(errors) < len(every) and isinstance(error, KeysRefusedError | KeysUnusableError):
                why = f"the backup needs different keys ({error.why})"
                backup.error = type(error)(error.doing, why, hint=_OTHER_KEYS)
            self._warn_of(backup)
        for warning in _unused_keys(checks):
            self.warn(warning)
        return every

    def _open(self, backup: _Backup) -> tuple[KeyCheck, ...]:
        """Date and open one backup. Returns the result for each key."""
        copies = self.copies.get(backup.stored.key)
        return read_any([copies] if copies else [], lambda: self._unseal(backup))

    def _read(self, backup: _Backup, read: Callable[[SnapshotSource, Keyrings], T]) -> T:
        """Read an open backup. If it fails, open and read its next copy."""
        copies = self.copies.get(backup.stored.key)
        first = copies and copies.current

        def attempt() -> T:
            if copies and copies.current is not first:
                self._unseal(backup)
            assert backup.opened is not None  # noqa: S101 - callers pass only open backups
            return read(*backup.opened)

        return read_any([copies] if copies else [], attempt)

    def _unseal(self, backup: _Backup) -> tuple[KeyCheck, ...]:
        if copies := self.copies.get(backup.stored.key):
            source = copies.open(
                lambda copy: self._source_of(backup, copy.backup, copy.target.store, copy.target.recorder)
            )
        else:
            source = self._source_of(backup, backup.stored, self.store, self.recorder)
        unsealed = self.unseal(source)
        backup.opened = _Opened(source, unsealed.keyrings)
        return unsealed.key_checks

    def _source_of(
        self, backup: _Backup, copy: StoredBackup, store: Readable, recorder: Recorder
    ) -> SnapshotSource:
        key = copy.key
        # The receipt first: it dates the backup even if that is lost.
        listed = Stored(key=key, size=copy.size, modified=copy.modified)
        source = open_source(store, listed, self.context, recorder)
        backup.times = BackupTimes.of(backup.stored, source.receipt)
        backup.index = source.receipt.snapshot.index if source.receipt else 0
        source = replace(source, stored=store.head(key))
        if copy.damaged:
            hint = "verify it again with bao-backup verify; secrets get may still read individual secrets"
            raise VerificationError(f"read {source.name}", "the backup is recorded as damaged", hint=hint)
        if self.trusted:
            signer_of(store, source.receipt or read_receipt(store, key), self.trusted)
        return source

    def _walk(self, every: list[_Backup], follower: Follower, path: str, *, values: bool) -> History | None:
        """Read the open backups, oldest first. None if that has to begin again."""
        timeline, mounts, skipped, warnings = None, MountCollector(), 0, set[str]()
        for number, backup in enumerate(every, 1):
            found = None
            if backup.opened is not None:
                name = short_name(backup.stored.key)
                self.context.reporter.report(f"reading backup {number} of {len(every)}: {name}")
                timeline = timeline or Timeline(
                    backup.opened.keyrings.aes, self.context.cancellation, values=values
                )
                with _keeping_error(backup):
                    found = self._read(backup, follower.read)
                self._warn_of(backup)
            if follower.late:
                return None
            if found is None or timeline is None:
                skipped += 1
                continue
            timeline.add(backup.stored.key, backup.times, found, skipped)
            mounts, skipped = found.mounts, 0
            warnings.update(_left_out(mounts, found.closed, path))
        errors = [each.error for each in every if each.error is not None]
        if timeline is None or len(errors) == len(every):
            raise errors[-1]
        changes = timeline.finish()
        if not changes:
            for warning in sorted(warnings):
                self.warn(warning)
            raise _not_found(path, mounts, len(every) - len(errors), len(errors))
        opened = tuple(each.stored.key for each in every if each.error is None)
        unopened = tuple(_unopened(each, each.error) for each in every if each.error is not None)
        return History(opened, unopened, changes, tuple(sorted(warnings)))

    def _warn_of(self, backup: _Backup) -> None:
        if backup.error is not None:
            self.warn(f"{backup.stored.key} was not opened: {backup.error.reason}: {backup.error.why}")


@contextmanager
def _keeping_error(backup: _Backup) -> Iterator[None]:
    """An error of one backup makes it a gap in the history."""
    try:
        yield
    except ExtraMissingError:
        raise
    except (StorageError, VerificationError, ConfigurationError) as error:
        # A copy: the traceback would keep the frames alive, with their buffers.
        backup.error = type(error)(error.doing, error.why, hint=error.hint, details=error.details)
        backup.opened = None


def _unopened(backup: _Backup, error: BaoBackupError) -> UnopenedBackup:
    key, time = backup.stored.key, backup.times.latest
    return UnopenedBackup(key=key, time=time, reason=error.reason, why=error.why, hint=error.hint)


def _unused_keys(checks: set[KeyCheck]) -> Iterator[str]:
    """Warnings about keys that are wrong for every opened backup. After a rekey, each is wrong for some."""
    for namespace in sorted({check.namespace for check in checks}):
        wrong = set.intersection(*(set(check.wrong) for check in checks if check.namespace == namespace))
        if wrong:
            of = f" of the namespace {namespace}" if namespace else ""
            yield f"{describe_keys(sorted(wrong), 'wrong')} for every opened backup{of}"


def _left_out(mounts: MountCollector, closed: Iterable[str], path: str) -> Iterator[str]:
    for name in closed:
        yield f"the sealed namespace {name} is skipped; to open it, pass --namespace-keys {name[:-1]}=FILE"
    for mount in (*mounts.mounts, *mounts.auth_mounts):
        if has_names(mount) or not is_below(mount.full_path, path):
            continue
        if mount.type == "identity":
            yield (
                f"the entities, groups, MFA rules, quotas and other settings of {mount.namespace or '/'} "
                "have no history; bao-backup secrets diff shows whether they differ between two backups"
            )
        elif not (mount.is_built_in or mount.type == "token"):
            yield f"{mount.full_path} is skipped: history is not available for the type {mount.type}"


def _not_found(path: str, mounts: MountCollector, opened: int, others: int) -> BaoBackupError:
    """The error for a path without a history. `mounts` are those of the newest opened backup."""
    doing = f"find the history of {path}"
    why = f"the path is not in the {count_in_words(opened, 'opened backup')}"
    why += (
        f", but may be in the {count_in_words(others, 'backup')} that could not be opened" if others else ""
    )
    hint = "check the path and the namespace with bao-backup secrets list, and check --since and --until"
    try:
        mount, name = find_mount(mounts, "", path)
    except SecretNotInBackupError as error:
        return SecretNotInBackupError(doing, f"{why}; in the newest, {error.why}", hint=hint)
    if not has_names(mount):
        why = f"the engine at {mount.full_path} is of type {mount.type}, which has no history"
        return ConfigurationError(doing, why, hint=f"policies are under {POLICIES}")
    if mount.version == 2 and name.startswith(("data/", "metadata/")):
        hint = f"use the same path as for kv get: {mount.full_path}{name.partition('/')[2]}"
    return SecretNotInBackupError(doing, why, hint=hint)
