"""Feeds the embedded manager's `HealthBoard`: its clusters, its saved state, and drill isolation."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from datetime import timedelta

from bao_backup.adapters.local.clusters import ClusterRow, ClusterTable
from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.documents import ClusterEntry
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Code, Finding, build_finding
from bao_backup.core.health.manager import writes_refused_finding
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, TimeoutCaller
from bao_backup.managers.health_board import HealthBoard, KnownCluster
from bao_backup.managers.logs import LineLog
from bao_backup.ports import Clock

#: How long `StateLost` remains a finding after the state was recreated.
STATE_LOST_DURATION = timedelta(hours=1)
#: How often a failed isolation check is retried, in seconds.
ISOLATION_RETRY_INTERVAL = 600.0


class LocalClusters:
    """The `ClusterSource` of the embedded manager. Thread-safe: each call opens its own connection."""

    complete = True

    def __init__(self, runtime: LocalRuntime) -> None:
        self._documents = runtime.documents
        self._file = runtime.database.file
        self._disk = TimeoutCaller()

    def versions(self) -> Mapping[str, object]:
        """Return each cluster's database version and document entry, by uid."""

        def read() -> dict[str, int]:
            with closing(Database(self._file, Access.READ)) as database:
                return ClusterTable(database).versions()

        entries = self._documents.entries
        try:
            versions = self._disk.call(SMALL_FILE_TIMEOUT, read)
        except TimeoutError as error:
            doing = f"read the manager's state {self._file}"
            hint = "check that its disk is responding"
            raise ConfigurationError(doing, str(error.strerror), hint=hint) from error
        return {uid: (versions.get(uid), entry) for uid, entry in entries.items()}

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """Yield (uid, cluster) for each of these clusters that still has a document."""
        entries = self._documents.entries
        with closing(Database(self._file, Access.READ)) as database:
            for uid in uids:
                if entry := entries.get(uid):
                    yield uid, _build_known_cluster(entry, ClusterTable(database).get(uid))

    def findings(self) -> tuple[Finding, ...]:
        """Return no findings: the manager reports file and state problems itself, as they occur."""
        return ()


def _build_known_cluster(entry: ClusterEntry, row: ClusterRow | None) -> KnownCluster:
    """Combine a cluster's document with its database row, which is missing while the state is unwritable."""
    generation = row.generation if row else 0
    status = row.status if row else BackupStatus()
    return KnownCluster(
        entry.namespace, entry.name, generation, status, entry.problems, lambda: entry.document
    )


class StateWatch:
    """Reports when the manager's state is not writable, and recreates it if it was deleted."""

    def __init__(self, runtime: LocalRuntime, health: HealthBoard, log: LineLog, clock: Clock) -> None:
        self._runtime = runtime
        self._health = health
        self._log = log
        self._clock = clock
        self._database = runtime.database
        self._writable = True
        self._in_place = True
        self._loss_findings: list[Finding] = []
        if self._database.was_empty:
            self._report_loss(
                "was empty, and has been recreated: the run history is lost, but no backups are"
            )

    def check(self) -> None:
        """Recreate a deleted state, and report whether it is writable. Call this in the manager's loop."""
        now = self._clock.now()
        database = self._database
        self._loss_findings = [
            finding for finding in self._loss_findings if abs(now - finding.since) < STATE_LOST_DURATION
        ]
        self._health.report("loss", self._loss_findings)
        was_in_place = self._in_place
        self._in_place = database.is_in_place()
        if was_in_place and not self._in_place:
            return  # the deletion may still be in progress
        self._recreate_state()
        writable = database.is_writable()
        findings = []
        message = f"the manager's state {database.file} is writable again"
        if not writable:
            doing = f"write the manager's state {database.file}"
            error = database.write_error or InternalError(doing, "the disk is full", hint="free some space")
            message = f"no run can start: the manager's state {database.file} cannot be written: {error.why}"
            findings = [writes_refused_finding(now, error)]
        self._health.report("state", findings)
        if writable is not self._writable:
            self._log.write(message, reason="StateNotWritable", warning=not writable)
        self._writable = writable

    def _recreate_state(self) -> None:
        try:
            was_lost = self._runtime.recreate_deleted_state()
        except BaoBackupError as error:
            self._database.displaced_error = InternalError(
                f"write the manager's state {self._database.file}",
                f"the file was deleted or replaced, and recreating it failed: {error.why}",
                hint="check the state directory, and restart the manager",
            )
            return
        self._database.displaced_error = None
        self._in_place = True
        if was_lost:
            self._report_loss("was deleted, and has been recreated: only the runs' logs and results are lost")

    def _report_loss(self, description: str) -> None:
        now = self._clock.now()
        message = f"the manager's state {self._database.file} {description}"
        self._log.write(message, reason="StateLost", warning=True)
        # The time serves as the cause, so that a second loss is notified too.
        self._loss_findings = [
            build_finding(Code.STATE_LOST, now, message, causes=(now.isoformat(timespec="seconds"),))
        ]


class IsolationWatch:
    """Reports that drills cannot start under this manager's restrictions, before the first one is due."""

    def __init__(self, health: HealthBoard, log: LineLog, clock: Clock) -> None:
        self._health = health
        self._log = log
        self._clock = clock
        self._has_drills = False
        self._isolation_works = False
        self._last_checked_at: float | None = None

    def update_documents(self, entries: Iterable[ClusterEntry]) -> None:
        """Record whether any document configures drills, and check the isolation if so."""
        backups = (entry.document.spec.backup for entry in entries if entry.document)
        self._has_drills = any(backup and backup.drills and backup.drills.server for backup in backups)
        if not self._has_drills:
            self._last_checked_at = None
            self._health.report("isolation", ())
        self.check()

    def check(self) -> None:
        """Test the drill isolation if a test is due. Call this in the manager's loop."""
        now = self._clock.monotonic()
        is_first_check = self._last_checked_at is None
        if (
            not self._has_drills
            or self._isolation_works
            or (self._last_checked_at is not None and now - self._last_checked_at < ISOLATION_RETRY_INTERVAL)
        ):
            return
        from bao_backup.adapters.drill.isolated_server import probe_isolation

        self._last_checked_at = now
        try:
            probe_isolation()
        except BaoBackupError as error:
            message = f"drills cannot start (backups are not affected): {error.why}"
            self._health.report(
                "isolation", [build_finding(Code.DRILLS_IMPOSSIBLE, self._clock.now(), message)]
            )
            if is_first_check:
                self._log.write(f"{message}; {error.hint}", reason=error.reason, warning=True)
        else:
            self._isolation_works = True
            self._health.report("isolation", ())
