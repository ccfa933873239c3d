"""Selects and opens a snapshot: a file on this machine, or a backup in the store."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.encryption import identity_option
from bao_backup.cli.selection.keys import KeySource, keys_options
from bao_backup.cli.selection.target import SelectedBackups, select_backups
from bao_backup.core.catalog.attestation import AttestationKind, Predicate
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SealUnsupportedError, SecretNotInBackupError
from bao_backup.core.storage.objects import Stored
from bao_backup.executor.statements import attest_beside
from bao_backup.flows.barrier.unseal import Unsealed
from bao_backup.flows.catalog.read import Readable
from bao_backup.flows.catalog.reading import unless_damaged
from bao_backup.flows.catalog.source import SnapshotSource, open_source
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.output import print_message, quiet_option
from bao_backup.terminal.progress import reporter_for
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.wiring import identities_in, stopped_by_signals


@dataclass(frozen=True)
class NamedSnapshot:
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

    def source(self, context: RunContext) -> SnapshotSource:
        """The snapshot with its receipt, ready to be read."""
        recorder = None if self.selected is None else self.selected.recorder
        return open_source(self.store, self.stored, context._replace(identities=self.identities), recorder)


@dataclass(frozen=True)
class OpenSnapshot:
    """A snapshot with a decrypted barrier."""

    named: NamedSnapshot
    source: SnapshotSource
    unsealed: Unsealed
    reporter: ScopedReporter


@dataclass(frozen=True)
class Opening:
    """How a command opens snapshots: the selected backups and keys."""

    backups: ClusterSelection
    keys: KeySource
    quiet: bool

    @contextmanager
    def open(self, what: str) -> Iterator[OpenSnapshot]:
        """Find a snapshot and open it with the keys. Signals cancel the work inside."""
        with self.open_all(what) as (opened,):
            yield opened

    @contextmanager
    def open_all(self, *names: str) -> Iterator[tuple[OpenSnapshot, ...]]:
        """Open several snapshots. Asks for keys again only if the previous ones do not open the next."""
        with stopped_by_signals() as stop, reporter_for(quiet=self.quiet) as reporter:
            context = RunContext(SystemClock(), stop, reporter)
            found = find_snapshots(names, self.backups)
            sources = [named.source(context) for named in found]
            unsealed = self.keys.unseal_all(sources, stop, reporter)
            with ExitStack() as stack:
                for source in sources:
                    stack.enter_context(unless_damaged(source, SecretNotInBackupError, SealUnsupportedError))
                yield tuple(
                    OpenSnapshot(*each, reporter) for each in zip(found, sources, unsealed, strict=True)
                )


def opening_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that select backups and keys, and --quiet, as the one argument `opening`."""

    @functools.wraps(command)
    def with_opening(*, source: ClusterSelection, keys: KeySource, quiet: bool, **options: Any) -> Any:
        return command(opening=Opening(source, keys, quiet), **options)

    return selection_options(identity_option(keys_options(quiet_option(with_opening))))


def find_snapshot(what: str, source: ClusterSelection) -> NamedSnapshot:
    """Find the file `what`, or else the backup with this key (or "latest") in the store."""
    return find_snapshots([what], source)[0]


def find_snapshots(names: Sequence[str], source: ClusterSelection) -> list[NamedSnapshot]:
    """Find several snapshots. The document is read and the store is opened once, and not at all for files."""
    found, selected, identities = [], None, identities_in(source.identity_files)
    for what in names:
        if os.path.isfile(what):
            file = SnapshotFile(Path(what))
            found.append(NamedSnapshot(file, file.head(str(Path(what))), None, identities))
            continue
        if source.config is None and source.target is None and "CLUSTER_NAME" not in os.environ:
            why = "it is a folder" if os.path.isdir(what) else "the file does not exist"
            hint = "give an existing file, or a key with the --config or --target of its cluster"
            raise ConfigurationError(f"find the snapshot {what}", why, hint=hint)
        if selected is None or (selected.listed and source.target is None):  # of several targets
            selected = select_backups(source, key=what)
        key = selected.find_readable(what).key
        found.append(NamedSnapshot(selected.store, selected.store.head(key), selected, identities))
    return found


def write_statement(
    snapshot: NamedSnapshot, kind: AttestationKind, sha256: str, predicate: Predicate
) -> None:
    """Write what a command found out beside the backup. Without the right to write, only print a warning."""
    if snapshot.selected is not None:
        for warning in attest_beside(snapshot.selected, snapshot.stored.key, kind, sha256, predicate):
            print_message(f"warning: {warning}")
