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
    """Implements `Runtime` with status in SQLite, and each run as a process in its own session.

    Args:
        folder: the state directory; created if it is missing.
        clock: the source of time.
        check: raises ConfigurationError for a document that no run can work with.
        environment: returns an executor's variables, which are added to this process's environment.
        health: probes the server; blocking, called in a thread.
        report: called with the cluster's "namespace/name" and each event.
        max_runs: the limit on concurrent runs.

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
        #: Set while the manager shuts down: no new run starts, but active runs are still tracked.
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
        """Close the database and unlock the state directory. Active runs continue."""
        self.executors.close()
        self.database.close()
        os.close(self._folder_lock)

    def put_state_back(self) -> bool:
        """Recreate the state directory, its lock and its database if they were deleted.

        Returns whether the database had to be recreated. Raises ConfigurationError.
        """
        hold_again(self._folder, self._folder_lock)
        if self.database.is_in_place():
            return False
        self.database.put_back()
        return True

    # --- documents -----------------------------------------------------------------------------

    def take_documents(
        self, contents: list[dict[str, Any]], complaints: list[str], locate: Locate | None = None
    ) -> set[str]:
        """Replace the managed documents with these, and return the uids of the clusters that changed."""
        previous_uids = set(self.documents.entries)
        self._unwritten |= self.documents.replace(contents, complaints, locate)
        for uid, entry in self.documents.entries.items():
            if uid in self._unwritten:
                content = json.dumps(entry.content or {}, sort_keys=True)
                self.clusters.put_document(uid, entry.namespace, entry.name, content)
        self.clusters.set_configured(self.documents.entries)
        self.database.put_complaints(self.documents.complaints)
        for uid in previous_uids - self.documents.entries.keys():
            self._limit.remove(uid)
            self._record_event(uid, _REMOVED)
        changed = self._unwritten
        self._unwritten = set()
        return changed

    def managed(self) -> set[str]:
        """Return the uids to reconcile: clusters with a document, and removed ones until their runs end."""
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
        runs = self.executors.of(uid)
        trigger = self.requests.oldest(uid)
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
            # as long as its attempt is in progress.
            row = self._row(uid)
            lock = self._lock_in_force(row)
            attempt = status.attempt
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
        deadline_seconds = document.spec.backup.active_deadline_seconds
        self.executors.start(
            uid, run.name, deadline_seconds, self._environment(document_for(None, document, run.target), run)
        )

    async def start_task(self, uid: str, run: StartTask) -> None:
        document = self._entry(self._row(uid)).document
        if document is None or document.spec.backup is None:
            raise InternalError(f"start {run.name}", "the cluster has no valid document")
        start_run = StartRun(
            name=run.name,
            key="",
            slot=self._clock.now(),
            trigger=Trigger.MANUAL,
            earlier=run.earlier,
            target=run.source,
        )
        task = task_of_run(run.name) or Task.CHECK
        document = document_for(task, document, run.target, run.source)
        assert document.spec.backup is not None  # noqa: S101 - `document_for` keeps it
        command = command_of(task, document.spec.backup)
        environment = self._environment(document, start_run)
        self.executors.start(uid, run.name, command.seconds, environment, command.arguments)

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        row = next((row for row in self.runs.open(uid) if row.name == run.name), None)
        observed_run = self.executors.run(row) if row is not None else None
        if observed_run is None or observed_run.result is None:
            return
        document = self._entry(self._row(uid)).document
        backup = document.spec.backup if document else None
        history_limit = backup.history_limit if backup else 0
        is_backup = task_of_run(run.name) is None
        for evicted in self.runs.record_end(
            uid, run.name, observed_run.result, history_limit, counts=is_backup
        ):
            self.executors.folder_of(uid, evicted).remove()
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

    # --- polling for changes -------------------------------------------------------------------

    def poll(self) -> set[str]:
        """Return the uids of the clusters to requeue because something changed since the last poll.

        For example, a run finished, a request arrived, or the concurrency limit has capacity for them. Also
        kills overdue runs, and drops removed clusters whose runs have finished.
        """
        changed = self._released_clusters() | self._end_with_gates()
        for row in self.runs.open():
            run_key = (row.uid, row.name)
            if self.executors.is_under_way(row):
                self.executors.kill_if_late(row)
            elif run_key not in self._reported_ends and self.executors.run(row) is not None:
                self._reported_ends.add(run_key)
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
        """Interrupt, once, each run whose gate has ended. Return the clusters of newly abandoned requests."""
        abandoned = {
            (uid, request_id, run)
            for uid, request_id, run in self.requests.abandoned()
            if not run or self.executors.folder_of(uid, run).claimed_by()
        }
        newly_abandoned = abandoned - self._abandoned
        self._abandoned = abandoned
        for uid, _, run in newly_abandoned:
            if run:
                self.executors.interrupt(uid, run)
        return {uid for uid, _, _ in newly_abandoned}

    def _running(self) -> set[str]:
        """Return the clusters that count against the concurrency limit: with an active attempt or process.

        Maintenance runs do not count, because they must never delay a backup.
        """
        with_process = {row.uid for row in self._under_way() if not is_upkeep(row.name)}
        return self.clusters.locked(LOCK_HOLDER) | with_process | self.executors.with_orphans(self.managed)

    def _under_way(self) -> list[RunRow]:
        """Return the runs of all clusters that have a live process."""
        return [row for row in self.runs.open() if self.executors.is_under_way(row)]

    def _lock_in_force(self, row: ClusterRow) -> OperationLock | None:
        """Return the lock in the database, or None if the restore command that took it was killed."""
        return None if is_abandoned(self._folder, row.uid, row.lock) else row.lock

    def _released_clusters(self) -> set[str]:
        """Return the clusters whose restore lock was released since the last poll.

        Also removes the stale locks of killed commands, which `observe` hides.
        """
        rows = [self._row(uid) for uid in self.clusters.locked()]
        previously_locked = self._restored
        locked = {row.uid for row in rows if restore_holding(row.lock)}
        abandoned = [row for row in rows if is_abandoned(self._folder, row.uid, row.lock)]
        for row in abandoned:
            self.clusters.save(row.uid, row.version, row.status, None)
        self._restored = locked - {row.uid for row in abandoned}
        return (previously_locked | locked) - self._restored

    def _drop_removed_clusters(self) -> None:
        for uid in self.clusters.leaving():
            row = self._row(uid)
            if row.lock is None and row.status.schedule is None and not self.runs.open(uid):
                self.clusters.set_gone(uid)

    def _entry(self, row: ClusterRow) -> ClusterEntry:
        """Return the cluster's entry. A removed cluster gets one without backups, so its runs can finish."""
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
    """Return the operation lock in the document if another program holds it."""
    lock = entry.document.status.operation_lock if entry.document is not None else None
    return lock if lock is not None and lock.holder != LOCK_HOLDER else None
