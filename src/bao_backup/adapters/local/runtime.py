"""The port `Runtime` on one machine: runs are child processes that outlive a crash of the manager."""

import asyncio
import json
import os
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from bao_backup.adapters.local.clusters import ClusterRow, ClusterState, ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.adapters.local.documents import ClusterDocuments, ClusterEntry, Locate
from bao_backup.adapters.local.events import EventRow, EventTable
from bao_backup.adapters.local.executors import Executors
from bao_backup.adapters.local.locks import lock_state_directory, relock_if_deleted
from bao_backup.adapters.local.requests import TriggerRequests
from bao_backup.adapters.local.restore_lock import is_lock_abandoned
from bao_backup.adapters.local.runs import RunRow, RunTable
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task, is_maintenance_run, task_of_run
from bao_backup.core.documents.cluster import API_VERSION, CLUSTER_KIND, Metadata, OpenBaoCluster
from bao_backup.core.documents.encryption_requests import find_variable_request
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
from bao_backup.core.reconcile.backup.preflight import restore_name_from_lock
from bao_backup.core.run.tasks import build_task_command, document_for_run
from bao_backup.ports import Clock

#: Returns the environment of a run's executor. The last argument is `StartTask.cluster_id`.
EnvironmentFactory = Callable[[OpenBaoCluster, StartRun, str], Mapping[str, str]]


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
        environment: EnvironmentFactory,
        health: Callable[[OpenBaoCluster], Health],
        report: Callable[[str, RecordEvent], None],
        max_runs: int = 4,
    ) -> None:
        self._folder = folder
        self._clock = clock
        self._build_environment = environment
        self._probe = health
        self._report = report
        #: Set while the manager shuts down: no new run starts, but active runs are still tracked.
        self.stopping = False
        self._folder_lock = lock_state_directory(folder)
        try:
            self.database = Database(folder / DATABASE_FILE)
        except BaseException:
            os.close(self._folder_lock)
            raise
        self.clusters = ClusterTable(self.database)
        self.runs = RunTable(self.database)
        self.requests = TriggerRequests(self.database)
        self.events = EventTable(self.database)
        self.documents = ClusterDocuments(check, self._load_stored_documents())
        self.executors = Executors(folder / "runs", self.runs, clock)
        self._limit = ConcurrencyLimit(max_runs)
        self._maintenance_limit = ConcurrencyLimit(1)
        #: The clusters whose changed document is not in the database yet.
        self._unsaved_uids: set[str] = set()
        self._reported_finished: set[tuple[str, str]] = set()
        self._abandoned_requests: set[tuple[str, int, str]] = set()
        #: The clusters that a command was restoring at the last poll.
        self._restoring_uids: set[str] = set()
        self._data_version = self.database.data_version

    def close(self) -> None:
        """Close the database and unlock the state directory. Active runs continue."""
        self.executors.close()
        self.database.close()
        os.close(self._folder_lock)

    def recreate_deleted_state(self) -> bool:
        """Recreate the state directory, its lock and its database if they were deleted.

        Returns whether the database had to be recreated. Raises ConfigurationError.
        """
        relock_if_deleted(self._folder, self._folder_lock)
        if self.database.is_in_place():
            return False
        self.database.recreate_file()
        return True

    # --- documents -----------------------------------------------------------------------------

    def apply_documents(
        self,
        contents: list[dict[str, Any]],
        file_problems: list[str],
        locate: Locate | None = None,
        unparsed: Iterable[str] = (),
    ) -> set[str]:
        """Replace the managed documents with these, and return the uids of the clusters that changed."""
        previous_uids = set(self.documents.entries)
        self._unsaved_uids |= self.documents.replace(contents, file_problems, locate, unparsed)
        for uid, entry in self.documents.entries.items():
            if uid in self._unsaved_uids:
                content = json.dumps(entry.content or {}, sort_keys=True)
                self.clusters.put_document(uid, entry.namespace, entry.name, content)
        self.clusters.set_configured(self.documents.entries)
        self.database.set_file_problems(self.documents.file_problems)
        for uid in previous_uids - self.documents.entries.keys():
            self._limit.remove(uid)
            self._maintenance_limit.remove(uid)
            self._record_event(uid, _DOCUMENT_REMOVED_EVENT)
        changed = self._unsaved_uids
        self._unsaved_uids = set()
        return changed

    def managed_uids(self) -> set[str]:
        """Return the uids to reconcile: clusters with a document, and removed ones until their runs end."""
        return self.documents.entries.keys() | self.clusters.leaving_uids()

    def _load_stored_documents(self) -> dict[str, tuple[str, str, Mapping[str, Any] | None]]:
        rows = (row for row in self.clusters.list_present() if row.state is ClusterState.CONFIGURED)
        return {row.uid: (row.namespace, row.name, json.loads(row.document) or None) for row in rows}

    # --- the port ------------------------------------------------------------------------------

    async def observe(self, uid: str) -> tuple[Observed, str]:
        row = self._get_row(uid)
        entry = self._get_entry(row)
        self._limit.try_track(uid, row.status)
        self._count_running()
        runs = self.executors.observe_runs(uid)
        trigger = self.requests.oldest_pending(uid)
        observed = Observed(
            namespace=entry.namespace,
            name=entry.name,
            uid=uid,
            secret=self.database.secret,
            generation=row.generation,
            document=entry.document,
            problems=entry.problems,
            stray_encryption=(*entry.stray_encryption, *find_variable_request(os.environ)),
            status=row.status,
            lock=_foreign_lock(entry) or self._effective_lock(row),
            runs=tuple(run for run in runs if task_of_run(run.name) is None),
            task_runs=tuple(run for run in runs if task_of_run(run.name) is not None),
            trigger=trigger,
            gate=self.requests.gate_state(uid, trigger),
            can_probe_health=True,
            has_capacity=self._limit.admits(uid),
            has_maintenance_capacity=not self._maintenance_limit.running
            and self._maintenance_limit.admits(uid),
            stopping=self.stopping,
        )
        return observed, str(row.version)

    async def probe_health(self, uid: str) -> Health:
        document = self._get_entry(self._get_row(uid)).document
        if document is None:
            raise InternalError(f"probe the health of {uid}", "the cluster has no valid document")
        return await asyncio.to_thread(self._probe, document)

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        if lock is not None and lock.holder != LOCK_HOLDER:
            # The lock belongs to the document or to a restore, so it is not written here. Our own lock stays
            # as long as its attempt is in progress.
            row = self._get_row(uid)
            lock = self._effective_lock(row)
            attempt = status.attempt
            if lock is not None and lock.holder == LOCK_HOLDER and not (attempt and attempt.under_way):
                lock = None
        saved = self.clusters.save(uid, int(version), status, lock)
        if saved:
            self._limit.try_track(uid, status)
        return saved

    async def start(self, uid: str, run: StartRun) -> None:
        document = self._get_entry(self._get_row(uid)).document
        if document is None or document.spec.backup is None:
            raise InternalError(f"start {run.name}", "the cluster has no valid document")
        deadline_seconds = document.spec.backup.active_deadline_seconds
        self.executors.start(
            uid,
            run.name,
            deadline_seconds,
            self._build_environment(document_for_run(None, document, run.target), run, ""),
        )

    async def start_task(self, uid: str, run: StartTask) -> None:
        document = self._get_entry(self._get_row(uid)).document
        if document is None or document.spec.backup is None:
            raise InternalError(f"start {run.name}", "the cluster has no valid document")
        if is_maintenance_run(run.name):  # the cluster's other maintenance goes to the back of the queue
            self._maintenance_limit.set_waiting(uid, waiting=False)
        start_run = StartRun(
            name=run.name,
            key="",
            slot=self._clock.now(),
            trigger=Trigger.MANUAL,
            earlier=run.earlier,
            target=run.source,
        )
        task = task_of_run(run.name) or Task.CHECK
        document = document_for_run(task, document, run.target, run.source)
        assert document.spec.backup is not None  # noqa: S101 - `document_for_run` keeps it
        command = build_task_command(task, document.spec.backup)
        environment = self._build_environment(document, start_run, run.cluster_id)
        self.executors.start(uid, run.name, command.deadline_seconds, environment, command.arguments)

    def queue_maintenance(self, uid: str, *, waiting: bool) -> None:
        self._maintenance_limit.set_waiting(uid, waiting=waiting)

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        row = next((row for row in self.runs.list_open(uid) if row.name == run.name), None)
        observed_run = self.executors.observe_run(row) if row is not None else None
        if observed_run is None or observed_run.result is None:
            return
        document = self._get_entry(self._get_row(uid)).document
        backup = document.spec.backup if document else None
        history_limit = backup.history_limit if backup else 0
        is_backup = task_of_run(run.name) is None
        for evicted in self.runs.move_to_history(
            uid, run.name, observed_run.result, history_limit, update_counters=is_backup
        ):
            self.executors.run_folder(uid, evicted).remove()
        self.executors.forget(uid, run.name)
        self._reported_finished.discard((uid, run.name))

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        self.requests.clear(uid, request.value)

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        self._record_event(uid, event)

    def _record_event(self, uid: str, event: RecordEvent) -> None:
        row = self._get_row(uid)
        self._report(f"{row.namespace}/{row.name}", event)
        time = self._clock.now().isoformat(timespec="seconds")
        self.events.add(uid, EventRow(time, event.reason, event.message, event.warning))

    # --- polling for changes -------------------------------------------------------------------

    def poll(self) -> set[str]:
        """Return the uids of the clusters to requeue because something changed since the last poll.

        For example, a run finished, a request arrived, or a concurrency limit has capacity for them. Also
        kills overdue runs, and drops removed clusters whose runs have finished.
        """
        changed = self._poll_restore_locks() | self._interrupt_abandoned_runs()
        for row in self.runs.list_open():
            run_key = (row.uid, row.name)
            if self.executors.is_running(row):
                self.executors.kill_if_overdue(row)
            elif run_key not in self._reported_finished and self.executors.observe_run(row) is not None:
                self._reported_finished.add(run_key)
                changed.add(row.uid)
        for folder in self.executors.remove_ended_orphans():
            changed |= {uid for uid in self.managed_uids() if self.executors.cluster_folder(uid) == folder}
        version = self.database.data_version
        if version != self._data_version:
            self._data_version = version
            changed |= self.requests.pending_uids()
        self._drop_removed_clusters()
        self._count_running()
        now = self._clock.monotonic()
        return changed | self._limit.wake_next(now) | self._maintenance_limit.wake_next(now)

    def _interrupt_abandoned_runs(self) -> set[str]:
        """Interrupt, once, each run whose upgrade gate (the command that waits for it) has exited.

        Returns the uids of the newly affected clusters, including those whose abandoned request has no run
        yet.
        """
        abandoned = {
            (uid, request_id, run)
            for uid, request_id, run in self.requests.list_abandoned()
            if not run or self.executors.run_folder(uid, run).holder_pid()
        }
        newly_abandoned = abandoned - self._abandoned_requests
        self._abandoned_requests = abandoned
        for uid, _, run in newly_abandoned:
            if run:
                self.executors.interrupt(uid, run)
        return {uid for uid, _, _ in newly_abandoned}

    def _count_running(self) -> None:
        """Tell the limits which clusters count against them: those with an active attempt or process.

        Maintenance runs have a limit of their own, because they must never delay a backup.
        """
        active = self._active_runs()
        self._maintenance_limit.running = {row.uid for row in active if is_maintenance_run(row.name)}
        with_process = {row.uid for row in active if not is_maintenance_run(row.name)}
        self._limit.running = (
            self.clusters.locked_uids(LOCK_HOLDER)
            | with_process
            | self.executors.clusters_with_orphans(self.managed_uids)
        )

    def _active_runs(self) -> list[RunRow]:
        """Return the runs of all clusters that have a live process."""
        return [row for row in self.runs.list_open() if self.executors.is_running(row)]

    def _effective_lock(self, row: ClusterRow) -> OperationLock | None:
        """Return the lock in the database, or None if the restore command that took it was killed."""
        return None if is_lock_abandoned(self._folder, row.uid, row.lock) else row.lock

    def _poll_restore_locks(self) -> set[str]:
        """Return the clusters whose restore lock was released since the last poll.

        Also removes the stale locks of killed commands, which `observe` hides.
        """
        rows = [self._get_row(uid) for uid in self.clusters.locked_uids()]
        previously_locked = self._restoring_uids
        locked = {row.uid for row in rows if restore_name_from_lock(row.lock)}
        abandoned = [row for row in rows if is_lock_abandoned(self._folder, row.uid, row.lock)]
        for row in abandoned:
            self.clusters.save(row.uid, row.version, row.status, None)
        self._restoring_uids = locked - {row.uid for row in abandoned}
        return (previously_locked | locked) - self._restoring_uids

    def _drop_removed_clusters(self) -> None:
        for uid in self.clusters.leaving_uids():
            row = self._get_row(uid)
            if row.lock is None and row.status.schedule is None and not self.runs.list_open(uid):
                self.clusters.set_gone(uid)

    def _get_entry(self, row: ClusterRow) -> ClusterEntry:
        """Return the entry with the cluster's document.

        If the document was removed, returns a placeholder without `spec.backup`, so that the cluster's active
        runs are still tracked and no new one starts.
        """
        entry = self.documents.entries.get(row.uid)
        if entry is not None:
            return entry
        metadata = Metadata(name=row.name, namespace=row.namespace)
        document = OpenBaoCluster(api_version=API_VERSION, kind=CLUSTER_KIND, metadata=metadata)
        return ClusterEntry(row.namespace, row.name, document, None)

    def _get_row(self, uid: str) -> ClusterRow:
        row = self.clusters.get(uid)
        if row is None:
            raise InternalError(f"read the status of {uid}", "no status has been written")
        return row


_DOCUMENT_REMOVED_EVENT = RecordEvent(
    reason="DocumentRemoved",
    message="the document was removed: no backups are scheduled until it is back",
    warning=True,
)


def _foreign_lock(entry: ClusterEntry) -> OperationLock | None:
    """Return the operation lock in the document if another program holds it."""
    lock = entry.document.status.operation_lock if entry.document is not None else None
    return lock if lock is not None and lock.holder != LOCK_HOLDER else None
