"""Selects and opens a snapshot: a file on this machine, or a backup in the store."""

import functools
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.cluster import ClusterSelection, missing_configuration_error, selection_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.keys import KeySource, keys_options
from bao_backup.cli.selection.stored_file import is_local_file, resolve_stored_file
from bao_backup.cli.selection.target import SelectedBackups, find_copies, select_backups, select_in_target
from bao_backup.core.attestations.statement import AttestationKind, Predicate
from bao_backup.core.catalog.name_matching import is_id
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SealUnsupportedError, SecretNotInBackupError
from bao_backup.core.run.environment import SETTINGS_VARIABLE
from bao_backup.core.storage.objects import Stored
from bao_backup.executor.attestations import record_attestation
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.catalog.find import LATEST
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable
from bao_backup.flows.targets.failover import FailoverCopies, read_with_failover
from bao_backup.flows.verify.reader import verify_on_error, verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource, find_object, open_source
from bao_backup.host.paths import is_dir
from bao_backup.terminal.output import print_message, print_warnings, quiet_option
from bao_backup.terminal.progress import create_reporter
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.wiring import cancel_on_signals, load_identities


@dataclass(frozen=True)
class SelectedSnapshot:
    """A snapshot and its location."""

    store: Readable
    stored: Stored
    #: The backups of its cluster. None for a file.
    selected: SelectedBackups | None = None
    identities: tuple[object, ...] = ()

    @property
    def name(self) -> str:
        """The path, or the store's location with the key, for messages."""
        return f"{self.store.location}/{self.stored.key}" if self.store.location else self.stored.key

    def open_source(self, context: RunContext) -> SnapshotSource:
        """Open the snapshot for reading, together with its receipt."""
        recorder = None if self.selected is None else self.selected.recorder
        return open_source(self.store, self.stored, context._replace(identities=self.identities), recorder)


class SnapshotResolver:
    """Resolves each snapshot that a command reads once, and fails over to a copy if one is broken."""

    def __init__(self, source: ClusterSelection) -> None:
        self._source = source
        self._resolved: dict[str, tuple[SelectedBackups, FailoverCopies]] = {}
        self._copies: list[FailoverCopies] = []

    def with_failover[T](self, work: Callable[[], T]) -> T:
        """Return the result of `work`. If a backup that it opened fails, retry it with another copy."""
        return read_with_failover(self._copies, work)

    def open(
        self, name: str, context: RunContext, *, partial_read: bool = False
    ) -> tuple[SelectedSnapshot, SnapshotSource]:
        """Open the local file `name`, or else the backup with this key.

        Call it inside `with_failover`. `partial_read` is passed to the `open` method of the backup's copies.
        """
        context = context._replace(identities=self._identities)
        selection, key = resolve_stored_file(self._source, name)
        if file := _find_file(key, selection, self._identities):
            return file, file.open_source(context)
        if name not in self._resolved:
            selected, copies = find_copies(selection, key, context)
            self._resolved[name] = selected, copies
            self._copies.append(copies)
        selected, copies = self._resolved[name]
        source = copies.open(lambda copy: copy.open(context), partial_read=partial_read)
        if copies.current.target.name != selected.target_name:
            selected = select_in_target(selection, selected, copies.current.target)
        return SelectedSnapshot(source.store, source.stored, selected, self._identities), source

    def has_other_targets(self, name: str) -> bool:
        """Whether this opened snapshot can fail over to a copy in another target."""
        spec = self._resolved[name][0].spec if name in self._resolved else None
        return spec is not None and bool(spec.secondaries) and not self._source.target_name

    @functools.cached_property
    def _identities(self) -> tuple[object, ...]:
        return load_identities(self._source.identity_files)


@dataclass(frozen=True)
class OpenSnapshot:
    """A snapshot with a decrypted barrier."""

    snapshot: SelectedSnapshot
    source: SnapshotSource
    unsealed: Unsealed
    reporter: ScopedReporter


class SnapshotOpener:
    """Opens and unseals snapshots with the backup selection and the keys of a command."""

    def __init__(self, backups: ClusterSelection, keys: KeySource, *, quiet: bool) -> None:
        self.backups = backups
        self.keys = keys
        self.quiet = quiet
        self.snapshots = SnapshotResolver(backups)
        #: Holds the keys for a failover, because standard input can be read only once.
        self._opener: Callable[[SnapshotSource], Unsealed] | None = None

    @contextmanager
    def open(self, what: str, *, listing: bool = False) -> Iterator[OpenSnapshot]:
        """Find a snapshot and open it with the keys. Within the context, a signal cancels the work."""
        with self.open_all(what, listing=listing) as (opened,):
            yield opened

    @contextmanager
    def open_all(self, *names: str, listing: bool = False) -> Iterator[tuple[OpenSnapshot, ...]]:
        """Open and unseal several snapshots. Within the context, a signal cancels the work.

        The user is prompted for more keys only if those entered so far do not open the next snapshot.

        Set `listing` if the caller prints data after reading only a part of a snapshot. Each snapshot is then
        also verified in full. Normally the verification follows the caller's block, so that the user sees
        what a damaged backup still has. If another target has copies, it precedes the block, because a
        failover would repeat the output.
        """
        with cancel_on_signals() as cancellation, create_reporter(quiet=self.quiet) as reporter:
            context = RunContext(SystemClock(), cancellation, reporter)

            def unseal() -> tuple[OpenSnapshot, ...]:
                resolved = [self.snapshots.open(name, context, partial_read=True) for name in names]
                sources = [source for _, source in resolved]
                self._opener = self._opener or self.keys.create_opener(cancellation, reporter)
                unsealed = self.keys.unseal_all(sources, cancellation, reporter, opener=self._opener)
                return tuple(
                    OpenSnapshot(snapshot, source, keys, reporter)
                    for (snapshot, source), keys in zip(resolved, unsealed, strict=True)
                )

            opened = self.snapshots.with_failover(unseal)
            verify_first = any(map(self.snapshots.has_other_targets, names))
            sources = [snapshot.source for snapshot in opened]
            if listing and verify_first:
                for source in sources:
                    verify_whole_snapshot(source)
            with ExitStack() as stack:
                for source in sources:
                    stack.enter_context(verify_on_error(source, SecretNotInBackupError, SealUnsupportedError))
                yield opened
            if listing and not verify_first:
                for source in sources:
                    verify_whole_snapshot(source)


def opening_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that select backups and keys, and --quiet, as the one argument `opening`.

    The command runs again if a backup fails while it is read, and another target has a copy.
    """

    @functools.wraps(command)
    def with_opening(*, source: ClusterSelection, keys: KeySource, quiet: bool, **options: Any) -> Any:
        opening = SnapshotOpener(source, keys, quiet=quiet)
        return opening.snapshots.with_failover(lambda: command(opening=opening, **options))

    return selection_options(identity_option(keys_options(quiet_option(with_opening))))


def find_snapshot(name: str, source: ClusterSelection) -> SelectedSnapshot:
    """Find the local file `name`, or else the backup with this key (or "latest"), without failover."""
    identities = load_identities(source.identity_files)
    source, name = resolve_stored_file(source, name)
    if file := _find_file(name, source, identities):
        return file
    selected = select_backups(source, key=name, failover=False)
    stored = find_object(selected.store, selected.find_backup_or_foreign(name).key, selected.recorder)
    return SelectedSnapshot(selected.store, stored, selected, identities)


def _find_file(
    name: str, source: ClusterSelection, identities: tuple[object, ...]
) -> SelectedSnapshot | None:
    """Return the local file `name` as a snapshot, or None if there is no such file.

    Raises ConfigurationError if there is neither such a file nor a store in which to look for the name.
    """
    if is_local_file(name):
        if has_store(source) and (is_id(name) or name == LATEST):
            print_message(f"warning: reading the file ./{name}, not a stored backup; for that, give its key")
        file = SnapshotFile(Path(name))
        return SelectedSnapshot(file, file.head(str(Path(name))), None, identities)
    require_store(name, source)
    return None


def has_store(source: ClusterSelection) -> bool:
    """Whether the options or a Job's environment specify a store."""
    return source.config is not None or source.target is not None or SETTINGS_VARIABLE in os.environ


def require_store(name: str, source: ClusterSelection) -> None:
    """Raise ConfigurationError for a name that is not a file, if there is no store to look in."""
    if not has_store(source):
        if name == "latest":
            raise missing_configuration_error()
        why = "it is a folder" if is_dir(name) else "the file does not exist"
        hint = "give an existing file, or name a stored backup together with --config or --target"
        raise ConfigurationError(f"find the snapshot {name}", why, hint=hint)


def attest_snapshot(opened: OpenSnapshot, kind: AttestationKind, sha256: str, predicate: Predicate) -> None:
    """Write an attestation next to a stored backup. If the store rejects it, only print a warning."""
    if (selected := opened.snapshot.selected) is not None:
        print_warnings(record_attestation(selected, opened.source, kind, sha256, predicate))
