"""The port `Runtime` in memory."""

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime

from bao_backup.core.catalog.names import task_of_run
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus, OperationLock, StartRun
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.reconcile.backup.observed import (
    ClearTrigger,
    DeleteRun,
    Health,
    Observed,
    RecordEvent,
    Run,
    RunState,
    StartTask,
    UnfinishedRestore,
)
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.ports import Clock


@dataclass(slots=True)
class RestoreRun:
    """A restore's run, which belongs to the cluster."""

    #: The uid of the restore that owns the run.
    restore: str
    uid: str = ""
    #: Whether it is suspended.
    held: bool = True
    #: None while the run is in progress.
    result: Result | None = None
    forgotten: bool = False

    @property
    def state(self) -> RunState:
        """The state of the run."""
        return RunState.FINISHED if self.result is not None else RunState.UNFINISHED

    def seen(self, name: str) -> Run:
        """Return the run as a manager observes it."""
        return Run(name=name, state=self.state, result=self.result, uid=self.uid, held=self.held)


@dataclass(slots=True)
class _Cluster:
    document: OpenBaoCluster
    generation: int = 1
    status: BackupStatus = field(default_factory=BackupStatus)
    lock: OperationLock | None = None
    version: int = 1
    trigger: str = ""
    #: The results of backups and checks, by run name. None while a run is in progress.
    runs: dict[str, Result | None] = field(default_factory=dict)
    forgotten: set[str] = field(default_factory=set)
    #: The runs of restores, by run name.
    restore_runs: dict[str, RestoreRun] = field(default_factory=dict)
    events: list[RecordEvent] = field(default_factory=list)


class MemoryRuntime:
    """An in-memory runtime that holds clusters, their status and their runs.

    Args:
        clock: the source of the current time.
        health: returns the server's health. None if the manager cannot probe it.
    """

    def __init__(self, clock: Clock, health: Callable[[str], Health] | None = None) -> None:
        self._clock = clock
        self._health = health
        self._clusters: dict[str, _Cluster] = {}
        #: Returns a cluster's unfinished restores, by namespace and name. None if the runtime has no restore
        #: documents.
        self._restores_of: Callable[[str, str], tuple[UnfinishedRestore, ...]] | None = None
        #: Every started run, in order, as (cluster uid, run).
        self.started: list[tuple[str, StartRun]] = []
        #: The same for checks.
        self.checks: list[tuple[str, StartTask]] = []

    # --- events from outside ------------------------------------------------------------------

    def put_document(self, document: OpenBaoCluster) -> str:
        """Configure a cluster, or change its document. Returns its uid."""
        known = self._clusters.get(document.identity)
        if known is None:
            self._clusters[document.identity] = _Cluster(document)
        elif known.document != document:
            known.document = document
            known.generation += 1
        return document.identity

    def remove_document(self, uid: str) -> None:
        """Remove the document of a cluster."""
        del self._clusters[uid]

    def trigger_backup(self, uid: str, value: str) -> None:
        """Request a manual run."""
        self._cluster(uid).trigger = value

    def end(self, uid: str, name: str, result: Result | None) -> None:
        """End a run, with a result or (None) without one."""
        runs = self._cluster(uid).runs
        if name not in runs:
            raise InternalError(f"end {name}", "there is no such run")
        runs[name] = result if result is not None else _no_result(name, self._clock.now())

    def end_restore(self, uid: str, name: str, result: Result | None) -> None:
        """End a restore's run, with a result or (None) without one. Its document may be deleted."""
        run = self._cluster(uid).restore_runs.get(name)
        if run is None or run.held:
            raise InternalError(f"end {name}", "no such run has begun")
        unknown = RestoreUnknownError.exit_code
        run.result = result if result is not None else _no_result(name, self._clock.now(), unknown)

    def under_way(self) -> list[tuple[str, str]]:
        """Return (cluster uid, run name) for each run that is in progress."""
        return [
            (uid, name)
            for uid, cluster in self._clusters.items()
            for name, result in cluster.runs.items()
            if result is None
        ]

    def status(self, uid: str) -> BackupStatus:
        """The last saved status."""
        return self._cluster(uid).status

    def lock(self, uid: str) -> OperationLock | None:
        """The last saved lock."""
        return self._cluster(uid).lock

    def events(self, uid: str) -> list[RecordEvent]:
        """The recorded events, oldest first."""
        return list(self._cluster(uid).events)

    # --- for restores -----------------------------------------------------------------------------

    def show_restores(self, of: Callable[[str, str], tuple[UnfinishedRestore, ...]]) -> None:
        """Set the function that returns a cluster's unfinished restores, by namespace and name."""
        self._restores_of = of

    def find(self, namespace: str, name: str) -> str | None:
        """The uid of the cluster with this name. None if there is none."""
        for uid, cluster in self._clusters.items():
            metadata = cluster.document.metadata
            if (metadata.namespace, metadata.name) == (namespace, name):
                return uid
        return None

    def restore_runs(self, namespace: str, name: str) -> dict[str, RestoreRun]:
        """The runs of a cluster's restores, by name, including those in the history."""
        uid = self.find(namespace, name)
        return self._cluster(uid).restore_runs if uid is not None else {}

    async def save_lock(self, uid: str, version: str, lock: OperationLock | None) -> bool:
        """Write the lock. Returns False if the version is outdated."""
        return await self.save(uid, version, self._cluster(uid).status, lock)

    # --- the port ------------------------------------------------------------------------------

    async def observe(self, uid: str) -> tuple[Observed, str]:
        cluster = self._cluster(uid)
        runs = [
            Run(name=name, state=RunState.FINISHED if result else RunState.UNFINISHED, result=result)
            for name, result in cluster.runs.items()
            if name not in cluster.forgotten
        ]
        namespace, name = cluster.document.metadata.namespace, cluster.document.metadata.name
        observed = Observed(
            namespace=namespace,
            name=name,
            uid=uid,
            generation=cluster.generation,
            document=cluster.document,
            status=cluster.status,
            lock=cluster.lock,
            restores=self._restores_of(namespace, name) if self._restores_of is not None else None,
            runs=tuple(run for run in runs if task_of_run(run.name) is None),
            task_runs=tuple(run for run in runs if task_of_run(run.name) is not None),
            restore_runs=tuple(
                run.seen(name) for name, run in cluster.restore_runs.items() if not run.forgotten
            ),
            trigger=cluster.trigger,
            can_probe_health=self._health is not None,
        )
        return observed, str(cluster.version)

    async def probe_health(self, uid: str) -> Health:
        if self._health is None:
            raise InternalError(f"ask the health of {uid}", "this runtime cannot")
        return self._health(uid)

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        cluster = self._cluster(uid)
        if version != str(cluster.version):
            return False
        cluster.status, cluster.lock, cluster.version = status, lock, cluster.version + 1
        return True

    async def start(self, uid: str, run: StartRun) -> None:
        runs = self._cluster(uid).runs
        if run.name not in runs:
            runs[run.name] = None
            self.started.append((uid, run))

    async def start_task(self, uid: str, run: StartTask) -> None:
        runs = self._cluster(uid).runs
        if run.name not in runs:
            runs[run.name] = None
            self.checks.append((uid, run))

    def queue_maintenance(self, uid: str, *, waiting: bool) -> None:
        """No other cluster's maintenance is in the way."""

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        cluster = self._cluster(uid)
        if cluster.runs.get(run.name) is not None:
            cluster.forgotten.add(run.name)
        restore_run = cluster.restore_runs.get(run.name)
        if restore_run is not None and restore_run.held:
            del cluster.restore_runs[run.name]
        elif restore_run is not None and restore_run.result is not None:
            restore_run.forgotten = True

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        cluster = self._cluster(uid)
        if cluster.trigger == request.value:
            cluster.trigger = ""

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        self._cluster(uid).events.append(event)

    def _cluster(self, uid: str) -> _Cluster:
        cluster = self._clusters.get(uid)
        if cluster is None:
            raise InternalError(f"find the cluster {uid}", "it is not configured")
        return cluster


def _no_result(name: str, now: datetime, exit_code: int = InternalError.exit_code) -> Result:
    return Result(
        outcome=Outcome.FAILED,
        reason="NoResult",
        message=f"the run {name} ended without a result",
        exit_code=exit_code,
        started=now,
        finished=now,
    )
