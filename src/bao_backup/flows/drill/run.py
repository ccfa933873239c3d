"""Executes one restore drill: restores a stored backup into a server, and checks the server's data."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import cache
from typing import IO, TypeVar

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.documents.maintenance import Canary
from bao_backup.core.drill.canary import LocatedCanary
from bao_backup.core.drill.result import READ_STEP, DrillLevel, DrillResult, DrillStep, step_label
from bao_backup.core.drill.server_choice import Release, is_peer, release_of
from bao_backup.core.drill.survey import Survey
from bao_backup.core.errors.drill import DrillFailedError, DrillInconclusiveError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.text import count_in_words
from bao_backup.flows.drill.resealed_copy import DrillKeys, SnapshotCopy, prepare_copy, temporary_files
from bao_backup.flows.drill.scratch_server import RestoredServer
from bao_backup.flows.secrets.get import find_mount
from bao_backup.flows.verify.damage import clear_damage
from bao_backup.flows.verify.reader import read_chunks, read_contents
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.drill import IsolatedServer, ServerSetup

T = TypeVar("T")

#: Opens an isolated server for a backup of this release. Raises DrillServerMissingError.
OpenServer = Callable[[Release], tuple[IsolatedServer, ServerSetup]]
_SERVER = "the drill's server"
_UNKNOWN = Release(product="", version="")


class Drill:
    """One drill of one backup.

    It raises DrillFailedError only with evidence against the backup: a server of the backup's own release
    fails with it twice, and restores an empty snapshot in between.

    Args:
        source: the backup.
        open_server: opens a new server, when the backup's release is known.
        scratch: an empty temporary file, for the copy that is restored.

    Attributes:
        level: how far the drill came; None before a server has loaded the backup. Also after a failure.
        contents: the verified contents of the backup. None before it is verified.
    """

    def __init__(self, source: SnapshotSource, open_server: OpenServer, scratch: IO[bytes]) -> None:
        self.level: DrillLevel | None = None
        self.contents: Contents | None = None
        self._source = source
        self._context = source.context
        self._open_server = open_server
        self._scratch = scratch
        self._steps: list[DrillStep] = []
        self._warnings: list[str] = []
        self._backup = self._program = _UNKNOWN

    def without_keys(self) -> DrillResult:
        """Prove that a server loads the backup. Raises the errors of `with_keys`."""
        with self._step(READ_STEP):
            contents = read_contents(self._source)
        self._judge(contents, lambda server: self._load(server, read_chunks(self._source), contents.size))
        return replace(
            self._result(), not_checked=("records and mounts: without keys, the server stays sealed",)
        )

    def with_keys(self, keys: DrillKeys, canaries: Sequence[Canary]) -> DrillResult:
        """Prove that a server serves the backup's records and mounts, and returns the canaries.

        Raises ArchiveError and the errors of opening a backup, those of `core.errors.drill`, StorageError
        and InterruptedRunError.
        """
        with self._step(READ_STEP):
            prepared = prepare_copy(self._source, keys)
        survey = prepared.survey
        located = [_locate(canary, survey, self._source.stored.key) for canary in canaries]

        @cache
        def copy() -> SnapshotCopy:
            with self._step("copy it with a key of the drill", recovery=False):
                return SnapshotCopy(self._scratch, prepared.archive.chunks, self._context.cancellation)

        def restore(server: RestoredServer) -> DrillResult:
            self._load(server, copy().chunks(), copy().size)
            with self._step("start again, unseal, and wait for a leader", waits=True):
                server.unseal(prepared.key)
                server.log_in(prepared)
            return self._check(server, copy(), survey, located)

        records = prepared.archive.records
        needs = "external plugins" if survey.plugins else "its own seal" if records.seal_wrapped else ""
        done = self._judge(prepared.archive.original, restore, needs=needs)
        if not records.not_checked:
            return done
        unknown = f"{count_in_words(records.not_checked, 'record')} of unknown format, which no key opens"
        return replace(done, not_checked=(*done.not_checked, f"{unknown}: {records.not_checked_names}"))

    def statement(self, outcome: DrillResult | DrillFailedError) -> DrilledBackup:
        """The statement about the backup: that it passed, or that it failed with this error."""
        statement = DrilledBackup(
            time=self._context.clock.now(),
            passed=isinstance(outcome, DrillResult),
            level=self.level or "",
            seconds=round(sum(step.seconds for step in self._steps if step.recovery), 3),
            server_version=self._program.version,
            product=self._program.product,
            backup_product=self._backup.product,
            tool=f"bao-backup {__version__}",
        )
        if isinstance(outcome, DrillFailedError):
            return replace(statement, reason=outcome.reason, message=outcome.summary)
        return replace(
            statement,
            canaries=outcome.canaries,
            records=outcome.records,
            records_held=outcome.records_held,
            mounts=outcome.mounts,
            mounts_answered=outcome.mounts_answered,
            not_checked=outcome.not_checked,
        )

    def clear_damage(self) -> list[str]:
        """After a pass, take back an earlier failed drill, if this one came as far. Returns warnings."""
        ruled_out = () if self.level is DrillLevel.LOADED else (DrillFailedError,)
        try:
            damaged = clear_damage(self._source, *ruled_out)
        except StorageError as error:
            return [f"cannot update the record of damage: {error.message}"]
        return (
            [f"the backup is still recorded as damaged: {damaged.reason}: {damaged.message}"]
            if damaged
            else []
        )

    def _judge(self, contents: Contents, restore: Callable[[RestoredServer], T], *, needs: str = "") -> T:
        """Restore into a new server. If that fails, find out whether the backup is the cause.

        `needs`: what the backup may need, and a drill's server does not have.
        """
        self.contents, receipt = contents, self._source.receipt
        self._backup = release_of(contents.inventory, receipt.cluster.server_version if receipt else "")
        before = list(self._steps)
        try:
            return self._attempt(restore)
        except DrillFailedError as error:
            failure = error
        self._rule_out_other_causes(failure, needs=needs)
        self._context.reporter.report("the server works without the backup: retrying with the backup")
        self._warnings.append(f"the first attempt failed, but the second succeeded: {failure.why}")
        self._steps, self.level = before, None
        return self._attempt(restore)

    def _rule_out_other_causes(self, failure: DrillFailedError, *, needs: str) -> None:
        """Raise DrillInconclusiveError unless the server had every reason to accept the backup."""
        if not is_peer(self._program, self._backup):
            why = f"{failure.why}; the server is {self._program}, but the backup is from {self._backup}"
            hint = "to test the backup, select a server of the same release with --server-binary"
        elif needs:
            why = f"{failure.why}; the backup may need {needs}, which a drill's server does not have"
            hint = "to test the backup, restore it into a server that is configured like its cluster"
        else:
            self._context.reporter.report(f"{failure.why}: restoring an empty snapshot, as a control")
            try:
                return self._control()
            except DrillFailedError as error:
                why, hint = f"{failure.why}; the server also fails without the backup: {error.why}", None
        raise DrillInconclusiveError(failure.doing, why, hint=hint, details=failure.details) from failure

    def _control(self) -> None:
        """Take the same steps with the snapshot of an empty server."""
        with self._server() as server:
            key, empty = server.start_empty(), server.snapshot()
        with self._server() as server:
            server.start_empty()
            server.load(iter([empty]), len(empty))
            server.unseal(key)

    def _attempt(self, restore: Callable[[RestoredServer], T]) -> T:
        with self._server() as server:
            with self._step(f"start an empty server of version {self._program.version}", waits=True):
                server.start_empty()
            return restore(server)

    @contextmanager
    def _server(self) -> Iterator[RestoredServer]:
        with temporary_files():
            server, setup = self._open_server(self._backup)
        with closing(server):
            self._program = server.program
            yield RestoredServer(server, setup, self._context)

    def _load(self, server: RestoredServer, chunks: Iterator[bytes], size: int) -> None:
        with self._step("load the backup", waits=True):
            server.load(chunks, size)
        self.level = DrillLevel.LOADED

    def _check(
        self, server: RestoredServer, copy: SnapshotCopy, survey: Survey, canaries: Sequence[LocatedCanary]
    ) -> DrillResult:
        with self._step("compare its records with the backup's", recovery=False):
            compared = server.compare(copy)
        with self._step("ask each mount of the backup", recovery=False):
            refusals = server.ask_mounts(survey.mounts)
        not_served = survey.judge_mounts(refusals, str(self._program))
        self.level = DrillLevel.UNSEALED
        if canaries:
            with self._step("read the canaries", recovery=False):
                for canary in canaries:
                    server.check_canary(canary)
            self.level = DrillLevel.ANSWERED
        return replace(
            self._result(),
            records=compared.backup,
            records_held=compared.backup_held,
            mounts=len(survey.mounts),
            mounts_answered=len(survey.mounts) - len(refusals),
            canaries=tuple(each.canary.path for each in canaries),
            not_checked=(*not_served, *survey.not_checked()),
        )

    @contextmanager
    def _step(self, name: str, *, recovery: bool = True, waits: bool = False) -> Iterator[None]:
        """Report and time a step. `recovery`: whether a real restore needs it. `waits`: for the server."""
        clock, reporter = self._context.clock, self._context.reporter
        reporter.report(step_label(name))
        if waits:
            reporter.waiting(_SERVER)
        begun = clock.monotonic()
        yield
        seconds = round(clock.monotonic() - begun, 3)
        self._steps.append(DrillStep(name=name, seconds=seconds, recovery=recovery))

    def _result(self) -> DrillResult:
        assert self.level is not None  # noqa: S101 - a server has loaded the backup
        assert self.contents is not None  # noqa: S101
        warnings = list(self._warnings)
        if self._program.is_other_product(self._backup):
            warnings.append(f"the backup is from {self._backup}, but the server is a different product")
        return DrillResult(
            key=self._source.stored.key,
            size=self.contents.size,
            sha256=self.contents.sha256,
            level=self.level,
            server_version=self._program.version,
            product=self._program.product,
            backup_product=self._backup.product,
            steps=tuple(self._steps),
            warnings=tuple(warnings),
        )


def _locate(canary: Canary, survey: Survey, backup: str) -> LocatedCanary:
    """Find the engine of a canary, before a server is started. Raises SecretNotInBackupError."""
    doing, path = f"find the canary {canary.path}", canary.path.strip("/")
    namespace = max((each for each in survey.tables.namespaces if path.startswith(each)), key=len)
    if namespace in survey.sealed_namespaces:
        hint = f"pass --namespace-keys {namespace.rstrip('/')}=FILE"
        raise SecretNotInBackupError(
            doing, f"the keys of the namespace {namespace} were not provided", hint=hint
        )
    mount, name = find_mount(survey.tables, namespace, path.removeprefix(namespace))
    if not mount.is_kv or not name:
        why = "the path names an engine, not a secret" if mount.is_kv else f"{mount.path} is not a KV engine"
        raise SecretNotInBackupError(doing, why)
    return LocatedCanary(canary, mount, name, backup)
