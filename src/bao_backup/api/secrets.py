"""`OpenBackup`: lists, reads, compares and restores the secrets and policies of a decrypted backup."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import wraps
from itertools import chain
from pathlib import Path
from typing import Any, Concatenate

import msgspec

from bao_backup.adapters.snapshot_file import SnapshotFile
from bao_backup.api.drills import Keys, build_key_source
from bao_backup.api.operation import OnProgress, as_paths, operation
from bao_backup.api.server_access import Server, build_server_access
from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.keys import SealUnsupportedError, SecretNotInBackupError
from bao_backup.core.secrets.gaps import Gaps
from bao_backup.executor.browse import BackupServer, serve_backup
from bao_backup.executor.secrets.restore import (
    RestorePlan,
    SecretsRestore,
    SecretsRestoreRequest,
    to_restore_plan,
)
from bao_backup.flows.barrier.entries import raise_if_damaged
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.secrets.bulk_restore import BulkRestore
from bao_backup.flows.secrets.diff import ComparedBackup, compare_secrets
from bao_backup.flows.secrets.diff_structure import compare_structure, has_path
from bao_backup.flows.secrets.get import locate_mount, read_secret, require_named_items
from bao_backup.flows.secrets.listing import ListedSecret, list_secrets
from bao_backup.flows.secrets.single_restore import SingleRestore
from bao_backup.flows.secrets.spill import Repeatable
from bao_backup.flows.targets.failover import FailoverCopies, read_with_failover
from bao_backup.flows.verify.reader import verify_on_error, verify_whole_snapshot
from bao_backup.flows.verify.source import SnapshotSource, open_source
from bao_backup.flows.verify.trust import require_trusted
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import load_identities

_UNTRUSTED_HINT = (
    "choose another backup, and find out who else writes to the store; if you are sure that this one is "
    "yours, download it, and open the file with open_snapshot"
)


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


def _with_failover[**P, T](
    method: Callable[Concatenate[OpenBackup, P], T],
) -> Callable[Concatenate[OpenBackup, P], T]:
    """Decorate a method to retry with another copy if the backup turns out to be damaged or lost."""

    @wraps(method)
    def wrapper(self: OpenBackup, /, *arguments: P.args, **options: P.kwargs) -> T:
        return read_with_failover(self._copies, lambda: method(self, *arguments, **options))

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
        find: Callable[[RunContext, Callable[[str], None]], FailoverCopies | SnapshotSource],
        keys: Keys,
        progress: OnProgress | None,
        identities: tuple[object, ...] = (),
        trusted: Sequence[PublicKey] = (),
    ) -> None:
        self.warnings: list[str] = []
        self._progress = progress
        self._keys = keys
        self._identities = identities
        self._trusted = trusted
        with operation(progress) as context:
            self._backup = find(context, self._warn)
            self._copies = [self._backup] if isinstance(self._backup, FailoverCopies) else []
            read_with_failover(self._copies, lambda: self._open(context))

    @_with_failover
    def secrets(self, path: str) -> Iterable[SecretEntry]:
        """List the secrets below a path, sorted. Verifies the backup. The list need not fit into memory."""
        with self._read_operation() as source:
            mount, subpath = self._locate(source, path, values=False)
            gaps = Gaps()
            listing = list_secrets(source, self._keyrings, mount, subpath, gaps)
            self._finish_read(source, gaps)
            now = source.context.clock.now()

        def to_entry(secret: ListedSecret) -> SecretEntry:
            state = secret.metadata.find_version(0) if secret.metadata else None
            version = secret.metadata.current if secret.metadata else None
            return SecretEntry(mount.full_path + secret.name, version, secret.status.describe(state, now))

        return Repeatable(lambda: map(to_entry, listing))

    @_with_failover
    def get(self, path: str, *, version: int = 0) -> SecretValue:
        """Read one secret or policy. `version` 0 is the current one."""
        with self._read_operation() as source:
            secret = read_secret(source, self._keyrings, *self._locate(source, path), version)
            state = secret.state
            now = source.context.clock.now()
        data = msgspec.json.decode(msgspec.json.encode(secret.data))  # fractions become floats
        deleted = state is not None and state.is_deleted(now)
        return SecretValue(data, secret.settings, state.version if state else None, deleted)

    def diff(self, newer: OpenBackup, path: str = "") -> Iterable[SecretDifference]:
        """Return the differences below a path between this backup and a newer one."""
        return read_with_failover([*self._copies, *newer._copies], lambda: self._diff(newer, path))

    def _diff(self, newer: OpenBackup, path: str) -> Iterable[SecretDifference]:
        with self._read_operation() as source, newer._read_operation() as newer_source:
            old = ComparedBackup(source, self._keyrings)
            new = ComparedBackup(newer_source, newer._keyrings)
            differences, compared = compare_secrets(old, new, path.lstrip("/"))
            self._finish_read(source, old.gaps)
            self._finish_read(newer_source, new.gaps)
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

    @_with_failover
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
        request = SecretsRestoreRequest(
            path, recursive, overwrite, into, version, "", enable, allow_lost_restrictions
        )
        with self._restore_session(request, server, server_binary) as restore:
            return to_restore_plan(restore)

    @_with_failover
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
        """Restore secrets into a running server. The options are those of the command `secrets restore`.

        Nothing is written unless `confirm` returns True for the plan. Returns the plan once all of it is
        done, and raises BaoBackupError otherwise. Repeating the call then resumes the restore.
        """
        request = SecretsRestoreRequest(
            path, recursive, overwrite, into, version, "", enable, allow_lost_restrictions
        )
        with self._restore_session(request, server, server_binary) as restore:
            restore.check_capabilities()
            plan = to_restore_plan(restore)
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
                with self._read_operation() as source:
                    return stack.enter_context(serve_backup(source, self._unsealed, server_binary))

            yield read_with_failover(self._copies, serve)

    @contextmanager
    def _restore_session(
        self, request: SecretsRestoreRequest, server: Server, binary: Path | None
    ) -> Iterator[SingleRestore | BulkRestore]:
        """Plan a restore, and yield it while the session with the server is open."""
        with (
            self._read_operation() as source,
            closing(SecretsRestore(request, build_server_access(server))) as session,
        ):
            require_trusted(source, self._trusted, _UNTRUSTED_HINT)
            yield session.plan(source, self._unsealed, binary, self._warn)

    @contextmanager
    def _read_operation(self) -> Iterator[SnapshotSource]:
        """Start an operation, and yield the snapshot to read. Reopens the backup after a failover."""
        with operation(self._progress) as context:
            if self._opened_copies != [copies.current for copies in self._copies]:
                self._open(context)
            source = replace(self._source, context=context._replace(identities=self._identities))
            with verify_on_error(source, SecretNotInBackupError, SealUnsupportedError):
                yield source

    def _open(self, context: RunContext) -> None:
        """Open and unseal the snapshot file, or the currently selected copy of the stored backup."""
        read_context = context._replace(identities=self._identities)
        if isinstance(self._backup, FailoverCopies):
            source = self._backup.open(lambda copy: copy.open(read_context), partial_read=True)
        else:
            source = self._backup
        (self._unsealed,) = build_key_source(self._keys).unseal_all(
            [source], context.cancellation, LogReporter(), self._warn
        )
        self._source = source
        self._keyrings = self._unsealed.keyrings
        self._opened_copies = [copies.current for copies in self._copies]

    def _locate(self, source: SnapshotSource, path: str, *, values: bool = True) -> tuple[Mount, str]:
        """Split a secret's path into its mount and its name there.

        `values` says whether values will be read.
        """
        mount, name = locate_mount(source, self._keyrings, "", path, self._warn)
        require_named_items(mount, values=values)
        return mount, name

    def _finish_read(self, source: SnapshotSource, gaps: Gaps) -> None:
        """Warn of the `gaps` that a read skipped, and verify the backup. Raises if the backup is damaged."""
        for warning in gaps.warnings:
            self._warn(f"{source.name}: {warning}")
        raise_if_damaged(source, gaps)
        verify_whole_snapshot(source)

    def _warn(self, message: str) -> None:
        self.warnings.append(message.removeprefix("warning: "))


def open_snapshot(
    file: Path, keys: Keys, *, identities: Sequence[Path] = (), progress: OnProgress | None = None
) -> OpenBackup:
    """Open a snapshot in a file with its keys. `progress` is for this and all later operations.

    `identities` are files with the private keys that decrypt an encrypted backup.
    """
    snapshot = SnapshotFile(file)
    loaded_identities = load_identities(as_paths(identities))

    def find(context: RunContext, _warn: Callable[[str], None]) -> SnapshotSource:
        return open_source(snapshot, snapshot.head(str(file)), context._replace(identities=loaded_identities))

    return OpenBackup(find, keys, progress, loaded_identities)
