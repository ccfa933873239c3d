"""Executes one restore drill: restores a stored backup into a server, and checks the server's data."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import cache
from typing import IO

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core.attestations.predicates import DrilledBackup
from bao_backup.core.documents.maintenance import Canary
from bao_backup.core.drill.canary import LocatedCanary
from bao_backup.core.drill.result import READ_STEP, DrillLevel, DrillResult, DrillStep, step_label
from bao_backup.core.drill.server_choice import Release, detect_release, is_same_series
from bao_backup.core.drill.survey import Survey
from bao_backup.core.errors.drill import DrillFailedError, DrillInconclusiveError
from bao_backup.core.errors.keys import SecretNotInBackupError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_count
from bao_backup.core.secrets.gaps import namespace_keys_hint
from bao_backup.core.snapshot.contents import Contents
from bao_backup.flows.drill.resealed_copy import DrillKeys, SnapshotCopy, prepare_copy, translate_file_errors
from bao_backup.flows.drill.scratch_server import ScratchServer
from bao_backup.flows.secrets.get import find_mount
from bao_backup.flows.verify.damage import clear_damage
from bao_backup.flows.verify.reader import read_chunks, read_contents
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports.drill import IsolatedServer, ServerSetup

#: Opens an isolated server for a backup of this release. Raises DrillServerMissingError.
OpenServer = Callable[[Release], tuple[IsolatedServer, ServerSetup]]
_SERVER = "the drill's server"
_UNKNOWN_RELEASE = Release(product="", version="")


class Drill:
    """One drill of one backup.

    It raises DrillFailedError only with evidence against the backup: a server of the backup's own release
    fails with it twice, and restores an empty snapshot in between.

    Args:
        source: the backup.
        open_server: opens a new server, when the backup's release is known.
        scratch: an empty temporary file, for the copy that is restored.

    Attributes:
        level: how far the drill got; None before a server has loaded the backup. Also after a failure.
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
        self._backup_release = self._server_release = _UNKNOWN_RELEASE

    def run_without_keys(self) -> DrillResult:
        """Verify that a server loads the backup. Raises the errors of `run_with_keys`."""
        with self._step(READ_STEP):
            contents = read_contents(self._source)
        self._restore_with_retry(
            contents, lambda server: self._load(server, read_chunks(self._source), contents.size)
        )
        return replace(
            self._build_result(), not_checked=("records and mounts: without keys, the server stays sealed",)
        )

    def run_with_keys(self, keys: DrillKeys, canaries: Sequence[Canary]) -> DrillResult:
        """Verify that a server serves the backup's records and mounts, and returns the canaries.

        Raises ArchiveError and the errors of opening a backup, those of `core.errors.drill`, StorageError
        and InterruptedRunError.
        """
        with self._step(READ_STEP):
            prepared = prepare_copy(self._source, keys)
        survey = prepared.survey
        located = [_locate_canary(canary, survey, self._source.stored.key) for canary in canaries]

        @cache
        def copy() -> SnapshotCopy:
            with self._step("copy it with a key of the drill", recovery=False):
                return SnapshotCopy(self._scratch, prepared.archive.chunks, self._context.cancellation)

        def restore(server: ScratchServer) -> DrillResult:
            self._load(server, copy().chunks(), copy().size)
            with self._step("start again, unseal, and wait for a leader", waits=True):
                server.unseal(prepared.key)
                server.log_in(prepared)
            return self._check_restored_data(server, copy(), survey, located)

        records = prepared.archive.records
        if survey.plugins:
            missing_feature = "external plugins"
        elif records.seal_wrapped:
            missing_feature = "its own seal"
        else:
            missing_feature = ""
        result = self._restore_with_retry(prepared.archive.original, restore, missing_feature=missing_feature)
        if not records.not_checked:
            return result
        unknown = f"{format_count(records.not_checked, 'record')} of unknown format, which no key opens"
        return replace(result, not_checked=(*result.not_checked, f"{unknown}: {records.not_checked_names}"))

    def build_attestation(self, outcome: DrillResult | DrillFailedError) -> DrilledBackup:
        """Return the attestation that the backup passed the drill, or failed it with this error."""
        attestation = DrilledBackup(
            time=self._context.clock.now(),
            passed=isinstance(outcome, DrillResult),
            level=self.level or "",
            seconds=round(sum(step.seconds for step in self._steps if step.recovery), 3),
            server_version=self._server_release.version,
            product=self._server_release.product,
            backup_product=self._backup_release.product,
            tool=f"bao-backup {__version__}",
        )
        if isinstance(outcome, DrillFailedError):
            return replace(attestation, reason=outcome.reason, message=outcome.summary)
        return replace(
            attestation,
            canaries=outcome.canaries,
            records=outcome.records,
            records_held=outcome.records_held,
            mounts=outcome.mounts,
            mounts_answered=outcome.mounts_answered,
            not_checked=outcome.not_checked,
        )

    def clear_damage(self) -> list[str]:
        """Clear a "damaged" mark that this successful drill disproves, and return warnings.

        The mark of a failed drill is only cleared if this drill got beyond the level Loaded.
        """
        ruled_out = () if self.level is DrillLevel.LOADED else (DrillFailedError,)
        try:
            damaged = clear_damage(self._source, *ruled_out)
        except StorageError as error:
            return [f"cannot update the record of damage: {error.message}"]
        if damaged:
            return [f"the backup is still recorded as damaged: {damaged.reason}: {damaged.message}"]
        return []

    def _restore_with_retry[T](
        self, contents: Contents, restore: Callable[[ScratchServer], T], *, missing_feature: str = ""
    ) -> T:
        """Call `restore` with a new server, and try once more if the backup may have caused a failure.

        If anything but the backup could explain the first failure, raises DrillInconclusiveError instead of
        retrying. `missing_feature` is one such explanation: something that the backup may need, and that a
        drill's server does not have.
        """
        self.contents = contents
        receipt = self._source.receipt
        self._backup_release = detect_release(
            contents.inventory, receipt.cluster.server_version if receipt else ""
        )
        earlier_steps = list(self._steps)
        try:
            return self._attempt(restore)
        except DrillFailedError as error:
            failure = error
        self._rule_out_other_causes(failure, missing_feature=missing_feature)
        self._context.reporter.report("the server works without the backup: retrying with the backup")
        # This warning only reaches the result if the second attempt succeeds.
        self._warnings.append(f"the first attempt failed, but the second succeeded: {failure.why}")
        self._steps = earlier_steps
        self.level = None
        return self._attempt(restore)

    def _rule_out_other_causes(self, failure: DrillFailedError, *, missing_feature: str) -> None:
        """Raise DrillInconclusiveError if anything but the backup could explain the failure."""
        if not is_same_series(self._server_release, self._backup_release):
            why = (
                f"{failure.why}; the server is {self._server_release}, "
                f"but the backup is from {self._backup_release}"
            )
            hint = "to test the backup, select a server of the same release with --server-binary"
        elif missing_feature:
            why = (
                f"{failure.why}; the backup may need {missing_feature}, which a drill's server does not have"
            )
            hint = "to test the backup, restore it into a server that is configured like its cluster"
        else:
            self._context.reporter.report(f"{failure.why}: restoring an empty snapshot, as a control")
            try:
                return self._run_control()
            except DrillFailedError as error:
                why = f"{failure.why}; the server also fails without the backup: {error.why}"
                hint = None
        raise DrillInconclusiveError(failure.doing, why, hint=hint, details=failure.details) from failure

    def _run_control(self) -> None:
        """Restore the snapshot of an empty server, to show that restores work on this machine."""
        with self._new_server() as server:
            key = server.start_empty()
            empty_snapshot = server.snapshot()
        with self._new_server() as server:
            server.start_empty()
            server.load(iter([empty_snapshot]), len(empty_snapshot))
            server.unseal(key)

    def _attempt[T](self, restore: Callable[[ScratchServer], T]) -> T:
        """Start a new, empty server, call `restore` with it, and delete the server afterwards."""
        with self._new_server() as server:
            with self._step(f"start an empty server of version {self._server_release.version}", waits=True):
                server.start_empty()
            return restore(server)

    @contextmanager
    def _new_server(self) -> Iterator[ScratchServer]:
        with translate_file_errors():
            server, setup = self._open_server(self._backup_release)
        with closing(server):
            self._server_release = server.program
            yield ScratchServer(server, setup, self._context)

    def _load(self, server: ScratchServer, chunks: Iterator[bytes], size: int) -> None:
        with self._step("load the backup", waits=True):
            server.load(chunks, size)
        self.level = DrillLevel.LOADED

    def _check_restored_data(
        self, server: ScratchServer, copy: SnapshotCopy, survey: Survey, canaries: Sequence[LocatedCanary]
    ) -> DrillResult:
        """Compare the records, query the mounts, and read the canaries."""
        with self._step("compare its records with the backup's", recovery=False):
            comparison = server.compare(copy)
        with self._step("ask each mount of the backup", recovery=False):
            mount_errors = server.probe_mounts(survey.mounts)
        not_served = survey.classify_mount_errors(mount_errors, str(self._server_release))
        self.level = DrillLevel.UNSEALED
        if canaries:
            with self._step("read the canaries", recovery=False):
                for canary in canaries:
                    server.check_canary(canary)
            self.level = DrillLevel.ANSWERED
        return replace(
            self._build_result(),
            records=comparison.backup,
            records_held=comparison.backup_held,
            mounts=len(survey.mounts),
            mounts_answered=len(survey.mounts) - len(mount_errors),
            canaries=tuple(located.canary.path for located in canaries),
            not_checked=(*not_served, *survey.not_checked()),
        )

    @contextmanager
    def _step(self, name: str, *, recovery: bool = True, waits: bool = False) -> Iterator[None]:
        """Report and time a step.

        `recovery` says whether a real restore needs the step, and `waits` whether it waits for the server.
        """
        clock = self._context.clock
        reporter = self._context.reporter
        reporter.report(step_label(name))
        if waits:
            reporter.waiting(_SERVER)
        started = clock.monotonic()
        yield
        seconds = round(clock.monotonic() - started, 3)
        self._steps.append(DrillStep(name=name, seconds=seconds, recovery=recovery))

    def _build_result(self) -> DrillResult:
        assert self.level is not None  # noqa: S101 - a server has loaded the backup
        assert self.contents is not None  # noqa: S101
        warnings = list(self._warnings)
        if self._server_release.is_other_product(self._backup_release):
            warnings.append(
                f"the backup is from {self._backup_release}, but the server is a different product"
            )
        return DrillResult(
            key=self._source.stored.key,
            size=self.contents.size,
            sha256=self.contents.sha256,
            level=self.level,
            server_version=self._server_release.version,
            product=self._server_release.product,
            backup_product=self._backup_release.product,
            steps=tuple(self._steps),
            warnings=tuple(warnings),
        )


def _locate_canary(canary: Canary, survey: Survey, backup: str) -> LocatedCanary:
    """Find the mount of a canary secret in the backup. Raises SecretNotInBackupError."""
    doing = f"find the canary {canary.path}"
    path = canary.path.strip("/")
    namespace = max((prefix for prefix in survey.tables.namespaces if path.startswith(prefix)), key=len)
    if namespace in survey.sealed_namespaces:
        hint = namespace_keys_hint(namespace)
        raise SecretNotInBackupError(
            doing, f"the keys of the namespace {namespace} were not provided", hint=hint
        )
    mount, name = find_mount(survey.tables, namespace, path.removeprefix(namespace))
    if not mount.is_kv or not name:
        why = "the path names an engine, not a secret" if mount.is_kv else f"{mount.path} is not a KV engine"
        raise SecretNotInBackupError(doing, why)
    return LocatedCanary(canary, mount, name, backup)
