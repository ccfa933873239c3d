"""The port `Runtime` on one machine: runs are child processes that outlive a crash of the manager."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from bao_backup.adapters.local.clusters import ClusterRow, Clusters, ClusterState
from bao_backup.adapters.local.database import DATABASE, Database
from bao_backup.adapters.local.documents import ClusterDocuments, ClusterEntry, Locate
from bao_backup.adapters.local.events import EventRow, Events
from bao_backup.adapters.local.executors import Executors
from bao_backup.adapters.local.locks import hold, hold_again
from bao_backup.adapters.local.requests import TriggerRequests
from bao_backup.adapters.local.restore_lock import is_abandoned
from bao_backup.adapters.local.runs import RunRow, RunTable
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task, is_upkeep, task_of_run
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND, Metadata, OpenBaoCluster
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, OperationLock, StartRun
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.concurrency_limit import ConcurrencyLimit
from bao_backup.core.reconcile.backup.observed import (
    ClearTrigger,
    DeleteRun,
    Health,
    Observed,
    RecordEvent,
    StartTask,
)
from bao_backup.core.reconcile.backup.preflight import restore_holding
from bao_backup.core.run.tasks import command_of, document_for
from bao_backup.ports import Clock

#: Returns the environment of a run's executor.
Environment = Callable[[OpenBaoCluster, StartRun], Mapping[str, str]]


class LocalRuntime:
    """Keeps status in SQLite and starts runs as processes of their own sessions.

    Args:
        folder: the state folder; created if it is missing.
        clock: the time.
        check: raises ConfigurationError for a document that no run can work with.
        environment: what an executor gets, besides this process's own environment.
        health: probes the server; blocking, called in a thread.
        report: called with each event and its cluster's name.
        most_runs: the limit on runs at once.

    Raises AnotherManagerError when another manager uses the folder, ConfigurationError when the folder
    cannot be used.
    """

    def __init__(
        self,
        folder: Path,
        *,
        clock: Clock,
        check: Callable[[OpenBaoCluster], object],
        environment: Environment,
        health: Callable[[OpenBaoCluster], Health],
        report: Callable[[str, RecordEvent], None],
        most_runs: int = 4,
    ) -> None:
        self._folder = folder
        self._clock = clock
        self._environment = environment
        self._health = health
        self._report = report
        #: Set when the manager is about to end: no run starts, and runs under way are followed.
        self.stopping = False
        self._folder_lock = hold(folder)
        try:
            self.database = Database(folder / DATABASE)
        except BaseException:
            os.close(self._folder_lock)
            raise
        self.clusters = Clusters(self.database)
        self.runs = RunTable(self.database)
        self.requests = TriggerRequests(self.database)
        self.events = Events(self.database)
        self.documents = ClusterDocuments(check, self._last_documents())
        self.executors = Executors(folder / "runs", self.runs, clock)
        self._limit = ConcurrencyLimit(most_runs)
        #: The clusters whose changed document is not in the database yet.
        self._unwritten: set[str] = set()
        self._reported_ends: set[tuple[str, str]] = set()
        self._abandoned: set[tuple[str, int, str]] = set()
        #: The clusters that a command was restoring at the last poll.
        self._restored: set[str] = set()
        self._data_version = self.database.data_version

    def close(self) -> None:
        """Release the folder. Runs under way continue."""
        self.executors.close()
        self.database.close()
        os.close(self._folder_lock)

    def put_state_back(self) -> bool:
        """Create the folder, its lock and its database again if they were deleted. True: the database was.

        Raises ConfigurationError.
        """
        hold_again(self._folder, self._folder_lock)
        if lost := not self.database.is_in_place():
            self.database.put_back()
        return lost

    # --- documents -----------------------------------------------------------------------------

    def take_documents(
        self, contents: list[dict[str, Any]], complaints: list[str], locate: Locate | None = None
    ) -> set[str]:
        """Manage the clusters of these documents from now on; returns those that changed."""
        before = set(self.documents.entries)
        self._unwritten |= self.documents.replace(contents, complaints, locate)
        for uid, entry in self.documents.entries.items():
            if uid in self._unwritten:
                content = json.dumps(entry.content or {}, sort_keys=True)
                self.clusters.put_document(uid, entry.namespace, entry.name, content)
        self.clusters.set_configured(self.documents.entries)
        self.database.put_complaints(self.documents.complaints)
        for uid in before - self.documents.entries.keys():
            self._limit.remove(uid)
            self._record_event(uid, _REMOVED)
        changed, self._unwritten = self._unwritten, set()
        return changed

    def managed(self) -> set[str]:
        """The clusters to reconcile: those with a document, and removed ones until their runs ended."""
        return self.documents.entries.keys() | self.clusters.leaving()

    def _last_documents(self) -> dict[str, tuple[str, str, Mapping[str, Any] | None]]:
        rows = (row for row in self.clusters.present() if row.state is ClusterState.CONFIGURED)
        return {row.uid: (row.namespace, row.name, json.loads(row.document) or None) for row in rows}

    # --- the port ------------------------------------------------------------------------------

    async def observe(self, uid: str) -> tuple[Observed, str]:
        row = self._row(uid)
        entry = self._entry(row)
        self._limit.update(uid, row.status)
        self._limit.running = self._running()
        runs, trigger = self.executors.of(uid), self.requests.oldest(uid)
        observed = Observed(
            namespace=entry.namespace,
            name=entry.name,
            uid=uid,
            secret=self.database.secret,
            generation=row.generation,
            document=entry.document,
            problems=entry.problems,
            status=row.status,
            lock=_foreign_lock(entry) or self._lock_in_force(row),
            runs=tuple(run for run in runs if task_of_run(run.name) is None),
            task_runs=tuple(run for run in runs if task_of_run(run.name) is not None),
            trigger=trigger,
            gate=self.requests.gate_of(uid, trigger),
            can_probe_health=True,
            room=self._limit.admits(uid),
            upkeep_room=not any(is_upkeep(row.name) for row in self._under_way()),
            stopping=self.stopping,
        )
        return observed, str(row.version)

    async def probe_health(self, uid: str) -> Health:
        document = self._entry(self._row(uid)).document
        if document is None:
            raise InternalError(f"probe the health of {uid}", "the cluster has no valid document")
        return await asyncio.to_thread(self._health, document)

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        if lock is not None and lock.holder != LOCK_HOLDER:
            # The lock belongs to the document or to a restore, so it is not written here. Our own lock stays
            # as long as its attempt is under way.
            row = self._row(uid)
            lock, attempt = self._lock_in_force(row), status.attempt
            if lock is not None and lock.holder == LOCK_HOLDER and not (attempt and attempt.under_way):
                lock = None
        saved = self.clusters.save(uid, int(version), status, lock)
        if saved:
            self._limit.update(uid, status)
        return saved

    async def start(self, uid: str, run: StartRun) -> None:
        document = self._entry(self._row(uid)).document
        if document is None or document.spec.backup is None:
            raise InternalError(f"start {run.name}", "the cluster has no valid document")
        limit = document.spec.backup.active_deadline_seconds
        self.executors.start(
            uid, run.name, limit, self._environment(document_for(None, document, run.target), run)
        )

    async def start_task(self, uid: str, run: StartTask) -> None:
        document = self._entry(self._row(uid)).document
        if document is None or document.spec.backup is None:
            raise InternalError(f"start {run.name}", "the cluster has no valid document")
        as_run = StartRun(
            name=run.name,
            key="",
            slot=self._clock.now(),
            trigger=Trigger.MANUAL,
            earlier=run.earlier,
            target=run.source,
        )
        task = task_of_run(run.name) or Task.CHECK
        document = document_for(task, document, run.target, run.source)
        assert document.spec.backup is not None  # noqa: S101 - as before
        command, environment = command_of(task, document.spec.backup), self._environment(document, as_run)
        self.executors.start(uid, run.name, command.seconds, environment, command.arguments)

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        row = next((row for row in self.runs.open(uid) if row.name == run.name), None)
        ended = self.executors.run(row) if row is not None else None
        if ended is None or ended.result is None:
            return
        document = self._entry(self._row(uid)).document
        backup = document.spec.backup if document else None
        keep = backup.history_limit if backup else 0
        counts = task_of_run(run.name) is None
        for dropped in self.runs.record_end(uid, run.name, ended.result, keep, counts=counts):
            self.executors.folder_of(uid, dropped).remove()
        self.executors.forget(uid, run.name)
        self._reported_ends.discard((uid, run.name))

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        self.requests.clear(uid, request.value)

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        self._record_event(uid, event)

    def _record_event(self, uid: str, event: RecordEvent) -> None:
        row = self._row(uid)
        self._report(f"{row.namespace}/{row.name}", event)
        time = self._clock.now().isoformat(timespec="seconds")
        self.events.add(uid, EventRow(time, event.reason, event.message, event.warning))

    # --- changes that nobody reports -----------------------------------------------------------

    def poll(self) -> set[str]:
        """The clusters that changed since the last poll: a run ended, a request came, their turn has come.

        It also kills runs long after their deadline, and drops removed clusters whose runs have ended.
        """
        changed = self._released_clusters() | self._end_with_gates()
        for row in self.runs.open():
            run = (row.uid, row.name)
            if self.executors.is_under_way(row):
                self.executors.kill_if_late(row)
            elif run not in self._reported_ends and self.executors.run(row) is not None:
                self._reported_ends.add(run)
                changed.add(row.uid)
        for folder in self.executors.remove_ended_orphans():
            changed |= {uid for uid in self.managed() if self.executors.cluster_folder(uid) == folder}
        version = self.database.data_version
        if version != self._data_version:
            self._data_version = version
            changed |= self.requests.waiting()
        self._drop_removed_clusters()
        self._limit.running = self._running()
        return changed | self._limit.call_next(self._clock.monotonic())

    def _end_with_gates(self) -> set[str]:
        """Interrupt the runs whose gates have ended, once. Returns the clusters of such requests."""
        abandoned = {
            (uid, number, run)
            for uid, number, run in self.requests.abandoned()
            if not run or self.executors.folder_of(uid, run).claimed_by()
        }
        new, self._abandoned = abandoned - self._abandoned, abandoned
        for uid, _, run in new:
            if run:
                self.executors.interrupt(uid, run)
        return {uid for uid, _, _ in new}

    def _running(self) -> set[str]:
        """The clusters that count against the limit: with an attempt under way, or a process.

        Other scheduled tasks do not count: they must never delay a backup.
        """
        processes = {row.uid for row in self._under_way() if not is_upkeep(row.name)}
        return self.clusters.locked(LOCK_HOLDER) | processes | self.executors.with_orphans(self.managed)

    def _under_way(self) -> list[RunRow]:
        """The runs of all clusters that have a process now."""
        return [row for row in self.runs.open() if self.executors.is_under_way(row)]

    def _lock_in_force(self, row: ClusterRow) -> OperationLock | None:
        """The lock in the database, unless the restore command that took it was killed."""
        return None if is_abandoned(self._folder, row.uid, row.lock) else row.lock

    def _released_clusters(self) -> set[str]:
        """The clusters that a restore command locked at the last poll, and does not lock any more.

        Locks of commands that were killed are removed here: `observe` does not show them.
        """
        rows = [self._row(uid) for uid in self.clusters.locked()]
        before, restored = self._restored, {row.uid for row in rows if restore_holding(row.lock)}
        abandoned = [row for row in rows if is_abandoned(self._folder, row.uid, row.lock)]
        for row in abandoned:
            self.clusters.save(row.uid, row.version, row.status, None)
        self._restored = restored - {row.uid for row in abandoned}
        return (before | restored) - self._restored

    def _drop_removed_clusters(self) -> None:
        for uid in self.clusters.leaving():
            row = self._row(uid)
            if row.lock is None and row.status.schedule is None and not self.runs.open(uid):
                self.clusters.set_gone(uid)

    def _entry(self, row: ClusterRow) -> ClusterEntry:
        """The cluster's document; for a removed cluster one without backups, so that its runs can end."""
        entry = self.documents.entries.get(row.uid)
        if entry is not None:
            return entry
        metadata = Metadata(name=row.name, namespace=row.namespace)
        document = OpenBaoCluster(api_version=API_VERSION, kind=CLUSTER_KIND, metadata=metadata)
        return ClusterEntry(row.namespace, row.name, document, None)

    def _row(self, uid: str) -> ClusterRow:
        row = self.clusters.get(uid)
        if row is None:
            raise InternalError(f"read the status of {uid}", "no status has been written")
        return row


_REMOVED = RecordEvent(
    reason="DocumentRemoved",
    message="the document was removed: no backups are scheduled until it is back",
    warning=True,
)


def _foreign_lock(entry: ClusterEntry) -> OperationLock | None:
    """The operation lock in the document, where another program holds it."""
    lock = entry.document.status.operation_lock if entry.document is not None else None
    return lock if lock is not None and lock.holder != LOCK_HOLDER else None
