"""`OpenBackup`: lists, reads, compares and restores the secrets and policies of a decrypted backup."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import wraps
from itertools import chain
from pathlib import Path
from typing import Any, Concatenate, ParamSpec, TypeVar

import msgspec

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.api.drills import Keys, source_of
from bao_backup.api.operation import OnProgress, operation, paths_of
from bao_backup.api.server_access import Server, access_of
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SealUnsupportedError, SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.executor.browse import BackupServer, serve_backup
from bao_backup.executor.secrets.restore import ItemRequest, ItemRestore, RestorePlan, plan_of
from bao_backup.flows.barrier.entries import raise_if_damaged
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.bulk_restore import ManyRestore
from bao_backup.flows.secrets.diff import ComparedBackup, compare_secrets
from bao_backup.flows.secrets.diff_structure import compare_structure, has_path
from bao_backup.flows.secrets.get import check_named, locate, read_secret
from bao_backup.flows.secrets.listing import ListedSecret, list_secrets
from bao_backup.flows.secrets.single_restore import OneRestore
from bao_backup.flows.secrets.spill import Repeatable
from bao_backup.flows.targets.failover import Copies, read_any
from bao_backup.flows.verify.reader import unless_damaged, verify_listed
from bao_backup.flows.verify.source import SnapshotSource, open_source
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import identities_in

P = ParamSpec("P")
T = TypeVar("T")


@dataclass(frozen=True)
class SecretEntry:
    """A secret or a policy, without its value."""

    #: The full path, including namespace and mount.
    path: str
    #: The current version. None in an unversioned engine.
    version: int | None
    #: As `secrets list` prints it, such as "there" or "deleted".
    state: str


@dataclass(frozen=True)
class SecretValue:
    """A version of a secret, or a policy. Printing it shows no value."""

    #: A policy has its rules in the field "policy".
    data: dict[str, Any] = field(repr=False)
    #: What is set of `custom_metadata`, `cas_required`, `max_versions`, `delete_version_after` (seconds).
    metadata: dict[str, Any] = field(repr=False)
    version: int | None
    deleted: bool


@dataclass(frozen=True)
class SecretDifference:
    """An item, mount, namespace, audit device or area that differs between two backups."""

    #: "added", "removed", "changed" or "moved".
    change: str
    path: str
    #: "item", "engine", "auth method", "namespace", "audit device", or "area": records that differ, and that
    #: are not compared one by one, such as the groups.
    kind: str = "item"
    #: A human-readable description. Empty for an item.
    note: str = ""


def _with_any_copy(
    method: Callable[Concatenate[OpenBackup, P], T],
) -> Callable[Concatenate[OpenBackup, P], T]:
    """Decorate a method to retry with another copy if the backup turns out to be damaged or lost."""

    @wraps(method)
    def wrapper(self: OpenBackup, /, *arguments: P.args, **options: P.kwargs) -> T:
        return read_any(self._copies, lambda: method(self, *arguments, **options))

    return wrapper


class OpenBackup:
    """A backup that was opened with its keys, which it holds until it is freed.

    Use `Catalogue.open_backup` or `open_snapshot` to get one.

    A path is written as for `kv get`, and may begin with a namespace. A policy is sys/policies/acl/NAME.

    Attributes:
        warnings: what its operations have left out so far, such as sealed namespaces.
    """

    def __init__(
        self,
        find: Callable[[RunContext, Callable[[str], None]], Copies | SnapshotSource],
        keys: Keys,
        progress: OnProgress | None,
        identities: tuple[object, ...] = (),
    ) -> None:
        self.warnings: list[str] = []
        self._progress = progress
        self._keys = keys
        self._identities = identities
        with operation(progress) as context:
            self._found = find(context, self._warn)
            self._copies = [self._found] if isinstance(self._found, Copies) else []
            read_any(self._copies, lambda: self._open(context))

    @_with_any_copy
    def secrets(self, path: str) -> Iterable[SecretEntry]:
        """List the secrets below a path, sorted. Verifies the backup. The list need not fit into memory."""
        with self._reading() as source:
            mount, subpath = self._locate(source, path, values=False)
            gaps = Gaps()
            listing = list_secrets(source, self._keyrings, mount, subpath, gaps)
            self._finish(source, gaps)
            now = source.context.clock.now()

        def to_entry(secret: ListedSecret) -> SecretEntry:
            state = secret.metadata.find(0) if secret.metadata else None
            version = secret.metadata.current if secret.metadata else None
            return SecretEntry(mount.full_path + secret.name, version, secret.stock.describe(state, now))

        return Repeatable(lambda: map(to_entry, listing))

    @_with_any_copy
    def get(self, path: str, *, version: int = 0) -> SecretValue:
        """Read one secret or policy. `version` 0 is the current one."""
        with self._reading() as source:
            secret = read_secret(source, self._keyrings, *self._locate(source, path), version)
            state = secret.state
            now = source.context.clock.now()
        data = msgspec.json.decode(msgspec.json.encode(secret.data))  # fractions become floats
        deleted = state is not None and state.is_deleted(now)
        return SecretValue(data, secret.settings, state.version if state else None, deleted)

    def diff(self, newer: OpenBackup, path: str = "") -> Iterable[SecretDifference]:
        """Return the differences below a path between this backup and a newer one."""
        return read_any([*self._copies, *newer._copies], lambda: self._diff(newer, path))

    def _diff(self, newer: OpenBackup, path: str) -> Iterable[SecretDifference]:
        with self._reading() as source, newer._reading() as newer_source:
            old = ComparedBackup(source, self._keyrings)
            new = ComparedBackup(newer_source, newer._keyrings)
            differences, compared = compare_secrets(old, new, path.lstrip("/"))
            self._finish(source, old.gaps)
            self._finish(newer_source, new.gaps)
            prefix = path.lstrip("/")
            if prefix and not (compared or has_path(old, prefix) or has_path(new, prefix)):
                raise SecretNotInBackupError(f"compare {path}", "neither backup has a secret at this path")
            structure = [
                SecretDifference(change.change.value, str(change.location), change.subject.value, change.note)
                for change in compare_structure(old, new, prefix)
            ]
        return Repeatable(
            lambda: chain(
                (SecretDifference(item.change.value, item.secret.path) for item in differences), structure
            )
        )

    @_with_any_copy
    def plan_restore(  # noqa: PLR0913 - the command's options
        self,
        path: str,
        server: Server,
        *,
        recursive: bool = False,
        overwrite: bool = False,
        into: str = "",
        version: int = 0,
        server_binary: Path | None = None,
        enable: bool = False,
        allow_lost_restrictions: bool = False,
    ) -> RestorePlan:
        """Return the plan of what `restore` would write. Writes nothing."""
        request = ItemRequest(path, recursive, overwrite, into, version, "", enable, allow_lost_restrictions)
        with self._planned(request, server, server_binary) as restore:
            return plan_of(restore)

    @_with_any_copy
    def restore(  # noqa: PLR0913 - the command's options
        self,
        path: str,
        server: Server,
        *,
        confirm: Callable[[RestorePlan], bool],
        recursive: bool = False,
        overwrite: bool = False,
        into: str = "",
        version: int = 0,
        server_binary: Path | None = None,
        enable: bool = False,
        allow_lost_restrictions: bool = False,
    ) -> RestorePlan:
        """Restore secrets into a running server, like `secrets restore` with the options of these names.

        Nothing is written unless `confirm` returns True for the plan. Returns the plan once all of it is
        done, and raises BaoBackupError otherwise. Repeating the call then resumes the restore.
        """
        request = ItemRequest(path, recursive, overwrite, into, version, "", enable, allow_lost_restrictions)
        with self._planned(request, server, server_binary) as restore:
            restore.check_rights()
            plan = plan_of(restore)
            if confirm(plan) is not True:
                raise ConfigurationError(
                    f"restore {path}", "confirm did not return True", hint="nothing was written"
                )
            restore.write()
            return plan

    @contextmanager
    def browse(self, *, server_binary: Path | None = None) -> Iterator[BackupServer]:
        """Serve the backup from a network-isolated throwaway server, until the block ends."""
        with ExitStack() as stack:

            def serve() -> BackupServer:
                with self._reading() as source:
                    return stack.enter_context(serve_backup(source, self._unsealed, server_binary))

            yield read_any(self._copies, serve)

    @contextmanager
    def _planned(
        self, request: ItemRequest, server: Server, binary: Path | None
    ) -> Iterator[OneRestore | ManyRestore]:
        """Plan a restore, and yield it while the session with the server is open."""
        with self._reading() as source, closing(ItemRestore(request, access_of(server))) as items:
            yield items.plan(source, self._unsealed, binary, self._warn)

    @contextmanager
    def _reading(self) -> Iterator[SnapshotSource]:
        """Start an operation, and yield the snapshot to read. Reopens the backup after a failover."""
        with operation(self._progress) as context:
            if self._read_from != [copies.current for copies in self._copies]:
                self._open(context)
            source = replace(self._source, context=context._replace(identities=self._identities))
            with unless_damaged(source, SecretNotInBackupError, SealUnsupportedError):
                yield source

    def _open(self, context: RunContext) -> None:
        """Open the file, or the current copy of the backup."""
        read_context = context._replace(identities=self._identities)
        if isinstance(self._found, Copies):
            source = self._found.open(lambda copy: copy.source(read_context), partly=True)
        else:
            source = self._found
        (self._unsealed,) = source_of(self._keys).unseal_all(
            [source], context.cancellation, LogReporter(), self._warn
        )
        self._source = source
        self._keyrings = self._unsealed.keyrings
        self._read_from = [copies.current for copies in self._copies]

    def _locate(self, source: SnapshotSource, path: str, *, values: bool = True) -> tuple[Mount, str]:
        mount, name = locate(source, self._keyrings, "", path, self._warn)
        check_named(mount, values=values)
        return mount, name

    def _finish(self, source: SnapshotSource, gaps: Gaps) -> None:
        """Warn of what a read skipped, and verify the backup. Raises if it is damaged."""
        for warning in gaps.warnings:
            self._warn(f"{source.name}: {warning}")
        raise_if_damaged(source, gaps)
        verify_listed(source)

    def _warn(self, message: str) -> None:
        self.warnings.append(message.removeprefix("warning: "))


def open_snapshot(
    file: Path, keys: Keys, *, identities: Sequence[Path] = (), progress: OnProgress | None = None
) -> OpenBackup:
    """Open a snapshot in a file with its keys. `progress` is for this and all later operations.

    `identities` are files with the private keys that decrypt an encrypted backup.
    """
    snapshot = SnapshotFile(file)
    loaded_identities = identities_in(paths_of(identities))

    def find(context: RunContext, _warn: Callable[[str], None]) -> SnapshotSource:
        return open_source(snapshot, snapshot.head(str(file)), context._replace(identities=loaded_identities))

    return OpenBackup(find, keys, progress, loaded_identities)
