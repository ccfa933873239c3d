"""The clusters of the embedded manager and the condition of its state, for its board of findings."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from datetime import timedelta

from bao_backup.adapters.local.clusters import ClusterRow, Clusters
from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.documents import ClusterEntry
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.blocking import FILE_SECONDS, OneAtATime
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Code, Finding, found
from bao_backup.core.health.manager import writes_refused
from bao_backup.managers.health import HealthBoard, KnownCluster
from bao_backup.managers.logs import LineLog
from bao_backup.ports import Clock

#: How long a loss of the state stays a finding after its repair.
LOSS_SHOWN_FOR = timedelta(hours=1)
#: How often an isolation that failed is tried again, in seconds.
RETRY_EVERY = 600.0


class LocalClusters:
    """The `ClusterSource` of the embedded manager. Each call has its own connection, for any thread."""

    complete = True

    def __init__(self, runtime: LocalRuntime) -> None:
        self._documents = runtime.documents
        self._file = runtime.database.file
        self._disk = OneAtATime()

    def versions(self) -> Mapping[str, object]:
        """As `ClusterSource.versions`."""

        def read() -> dict[str, int]:
            with closing(Database(self._file, Access.READ)) as database:
                return Clusters(database).versions()

        entries = self._documents.entries
        try:
            versions = self._disk.within(FILE_SECONDS, read)
        except TimeoutError as error:
            doing, hint = f"read the manager's state {self._file}", "check that its disk is responding"
            raise ConfigurationError(doing, str(error.strerror), hint=hint) from error
        return {uid: (versions.get(uid), entry) for uid, entry in entries.items()}

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """As `ClusterSource.read`."""
        entries = self._documents.entries
        with closing(Database(self._file, Access.READ)) as database:
            for uid in uids:
                if entry := entries.get(uid):
                    yield uid, _known(entry, Clusters(database).get(uid))

    def findings(self) -> tuple[Finding, ...]:
        """None: the manager reports the problems of its files and its state when it meets them."""
        return ()


def _known(entry: ClusterEntry, row: ClusterRow | None) -> KnownCluster:
    """The cluster. It has no row while the state cannot be written."""
    generation, status = (row.generation, row.status) if row else (0, BackupStatus())
    return KnownCluster(
        entry.namespace, entry.name, generation, status, entry.problems, lambda: entry.document
    )


class StateWatch:
    """Reports a state that cannot be written, and puts back one that was deleted."""

    def __init__(self, runtime: LocalRuntime, health: HealthBoard, log: LineLog, clock: Clock) -> None:
        self._runtime, self._health, self._log, self._clock = runtime, health, log, clock
        self._database = runtime.database
        self._writable = self._in_place = True
        self._lost: list[Finding] = []
        if self._database.was_empty:
            self._report_loss(
                "was empty, and has been recreated: the run history is lost, but no backups are"
            )

    def check(self) -> None:
        """Check the state. Call it in the manager's loop."""
        now, database = self._clock.now(), self._database
        self._lost = [each for each in self._lost if abs(now - each.since) < LOSS_SHOWN_FOR]
        self._health.report("loss", self._lost)
        before, self._in_place = self._in_place, database.is_in_place()
        if before and not self._in_place:
            return  # whoever deletes it may not be done yet
        self._put_back()
        writable, refusals = database.is_writable(), []
        message = f"the manager's state {database.file} is writable again"
        if not writable:
            doing = f"write the manager's state {database.file}"
            error = database.write_error or InternalError(doing, "the disk is full", hint="free some space")
            message = f"no run can start: the manager's state {database.file} cannot be written: {error.why}"
            refusals = [writes_refused(now, error)]
        self._health.report("state", refusals)
        if writable is not self._writable:
            self._log.write(message, reason="StateNotWritable", warning=not writable)
        self._writable = writable

    def _put_back(self) -> None:
        try:
            lost = self._runtime.put_state_back()
        except BaoBackupError as error:
            self._database.displaced = InternalError(
                f"write the manager's state {self._database.file}",
                f"the file was deleted or replaced, and recreating it failed: {error.why}",
                hint="check the state directory, and restart the manager",
            )
            return
        self._database.displaced, self._in_place = None, True
        if lost:
            self._report_loss("was deleted, and has been recreated: only the runs' logs and results are lost")

    def _report_loss(self, what: str) -> None:
        now, message = self._clock.now(), f"the manager's state {self._database.file} {what}"
        self._log.write(message, reason="StateLost", warning=True)
        # With its time as the cause, a second loss is told, too.
        self._lost = [found(Code.STATE_LOST, now, message, causes=(now.isoformat(timespec="seconds"),))]


class IsolationWatch:
    """Reports that drills cannot start under this manager's restrictions, before the first one is due."""

    def __init__(self, health: HealthBoard, log: LineLog, clock: Clock) -> None:
        self._health, self._log, self._clock = health, log, clock
        self._wanted = self._works = False
        self._tried: float | None = None

    def follow(self, entries: Iterable[ClusterEntry]) -> None:
        """Take note of whether any document has drills."""
        backups = (each.document.spec.backup for each in entries if each.document)
        self._wanted = any(each and each.drills and each.drills.server for each in backups)
        if not self._wanted:
            self._tried = None
            self._health.report("isolation", ())
        self.check()

    def check(self) -> None:
        """Try the isolation if that is due. Call it in the manager's loop."""
        now, first = self._clock.monotonic(), self._tried is None
        if not self._wanted or self._works or (self._tried is not None and now - self._tried < RETRY_EVERY):
            return
        from bao_backup.adapters.drill.isolated_server import try_isolation

        self._tried = now
        try:
            try_isolation()
        except BaoBackupError as error:
            message = f"drills cannot start (backups are not affected): {error.why}"
            self._health.report("isolation", [found(Code.DRILLS_IMPOSSIBLE, self._clock.now(), message)])
            if first:
                self._log.write(f"{message}; {error.hint}", reason=error.reason, warning=True)
        else:
            self._works = True
            self._health.report("isolation", ())
