"""The port `Runtime` on Kubernetes: documents and status are objects, runs are Jobs."""

import asyncio
import os
from collections import defaultdict
from collections.abc import Callable, Sequence
from datetime import datetime

from bao_backup.adapters.kubernetes.api.client import EVENTS, KubernetesApi
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.cache.admission import AllowedDocuments
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.jobs import (
    cluster_uid,
    finished_at,
    is_backup_job,
    is_recorded,
    is_restore_job,
    is_task_job,
)
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.job_outcome.outcome import is_finished, is_held
from bao_backup.adapters.kubernetes.manifests import run_objects, task_objects
from bao_backup.adapters.kubernetes.runtime.cluster_writer import ClusterWriter
from bao_backup.adapters.kubernetes.runtime.counters import RunCounts
from bao_backup.adapters.kubernetes.runtime.events import build_event, trigger_not_cleared_event
from bao_backup.adapters.kubernetes.runtime.gates import GateTracker
from bao_backup.adapters.kubernetes.runtime.jobs import JobRuns
from bao_backup.adapters.kubernetes.runtime.run_limit import RunLimit
from bao_backup.adapters.kubernetes.runtime.write_failures import WriteFailures
from bao_backup.core.catalog.names import task_of_run
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.encryption_requests import find_variable_request
from bao_backup.core.documents.status import BackupStatus, Condition, OperationLock, StartRun
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
    KubernetesTerminatingError,
)
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import (
    CompleteCommands,
    Severity,
    leave_commands_unchanged,
    with_completed_commands,
)
from bao_backup.core.health.state import ready_condition
from bao_backup.core.reconcile.backup.observed import (
    Blocked,
    ClearTrigger,
    DeleteRun,
    Health,
    Observed,
    RecordEvent,
    Run,
    RunState,
    StartTask,
)
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.ports import Clock


class KubernetesRuntime:
    """Implements `Runtime` with cached OpenBaoCluster objects, and a Job for each run.

    Args:
        api: the Kubernetes API client.
        clock: the source of time.
        options: the options shared by all Jobs.
        report: called with the cluster's "namespace/name" and each event.
        on_change: called with the uid of each cluster that changed.
        on_delete: called with the uid of each cluster that was deleted.
        max_runs: the limit on concurrent runs; 0 means no limit.
        complete: completes the commands that findings suggest in the `Ready` condition.
    """

    def __init__(
        self,
        api: KubernetesApi,
        *,
        clock: Clock,
        options: JobOptions,
        report: Callable[[str, RecordEvent], None],
        on_change: Callable[[str], None],
        on_delete: Callable[[str], None],
        max_runs: int = 0,
        complete: CompleteCommands = leave_commands_unchanged,
    ) -> None:
        self._api = api
        self._complete_commands = complete
        self._clock = clock
        self._options = options
        self._documents = AllowedDocuments(options.allowlist)
        self._report = report
        self._on_change = on_change
        self._on_delete = on_delete
        self.cache = ObjectCache(on_change, self._handle_cluster_deleted, options.allowlist.plain_http)
        self._limit = RunLimit(max_runs, self.cache.clusters, clock)
        self.gates = GateTracker(clock)
        self.runs = JobRuns(api, self.cache, clock)
        self.writer = ClusterWriter(api, self.cache, clock)
        self.write_failures = WriteFailures(clock)
        #: cluster's uid -> its runs that the API server refused to create
        self._rejected_runs: dict[str, dict[str, Run]] = {}
        #: cluster's uid -> why its run could not be created the last time
        self._start_errors: dict[str, Blocked] = {}
        #: clusters in namespaces that are being deleted
        self._terminating: set[str] = set()
        self.counts: defaultdict[str, RunCounts] = defaultdict(RunCounts)

    async def initial_sync(self, namespaces: Sequence[str]) -> dict[str, KubernetesError]:
        """Fill the cache and initialise the concurrency limit. Return the errors of `ObjectCache.relist`."""
        preload = asyncio.create_task(self._documents.preload(self.cache.clusters))
        try:
            errors = await self.cache.relist(self._api, namespaces)
        finally:
            preload.cancel()
        self._limit.sync_all()
        return errors

    def requeue_waiting(self) -> None:
        """Requeue the waiting clusters that the concurrency limit now has capacity for."""
        for uid in self._limit.wake_next(self._clock.monotonic()):
            self._on_change(uid)

    # --- the port ------------------------------------------------------------------------------

    async def observe(self, uid: str) -> tuple[Observed, str]:
        cached = self.cache.get_cluster(uid)
        self._limit.sync_from_cache(uid)  # a write may have succeeded without a response
        document, problems = self.read_document(cached)
        jobs = [
            job for job in self.cache.jobs.for_cluster(cached.namespace, cached.name) if not is_recorded(job)
        ]
        runs = [await self.runs.observe(job, uid) for job in jobs if is_backup_job(job)]
        rejected = self._rejected_runs.get(uid, {}).values()
        observed = Observed(
            namespace=cached.namespace,
            name=cached.name,
            uid=uid,
            generation=cached.generation,
            document=document,
            problems=problems,
            stray_encryption=(*cached.stray_encryption, *find_variable_request(os.environ)),
            disallowed_fields=self._documents.disallowed_fields(document),
            status=cached.read_status(),
            lock=cached.read_lock(),
            restores=self.cache.unfinished_restores(cached),
            runs=(*runs, *(run for run in rejected if task_of_run(run.name) is None)),
            restore_runs=tuple([await self.runs.observe(job, uid) for job in jobs if is_restore_job(job)]),
            task_runs=(
                *[await self.runs.observe(job, uid) for job in jobs if is_task_job(job)],
                *(run for run in rejected if task_of_run(run.name) is not None),
            ),
            trigger=cached.trigger,
            gate=self.gates.poll_pending_request(cached),
            second_trigger=cached.second_trigger,
            applied_trigger=cached.applied_trigger,
            trigger_is_read_only=self.writer.is_trigger_read_only(cached),
            has_capacity=self._limit.admits(uid),
            terminating=uid in self._terminating,
            start_error=self._start_errors.get(uid),
        )
        return observed, cached.resource_version

    async def probe_health(self, uid: str) -> Health:
        raise InternalError(f"probe the health of {uid}", "on Kubernetes the executor finds the leader")

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        cached = self.cache.get_cluster(uid)
        if (
            uid not in self.cache.clusters
            or version != cached.resource_version
            or not self._limit.try_track(uid, status)
        ):
            return False
        try:
            async with self._limit.guard_write(cached, status, self.writer.refresh):
                ready, _ = self.compute_ready(cached, status)
                await self.writer.write_status(cached, status, lock, ready)
        except KubernetesMissingError:
            self.writer.evict(uid)
            return False
        except KubernetesError as error:
            self._limit.sync_from_cache(uid)
            if not isinstance(error, KubernetesConflictError):
                is_first_failure = uid not in self.write_failures
                self.write_failures.record_failure(uid, error)
                if is_first_failure and not error.transient:
                    await self.record_event(
                        uid, RecordEvent(reason=error.reason, message=error.message, warning=True)
                    )
                raise
            await self.writer.refresh(cached)
            return False
        self.write_failures.record_success(uid)
        self.requeue_waiting()
        return True

    async def start(self, uid: str, run: StartRun) -> None:
        cached = self.cache.get_cluster(uid)
        if self.cache.jobs.get(cached.namespace, cached.name, run.name) is not None:
            return
        document, problems = cached.read_document()
        if document is None:
            raise DocumentError(f"start {run.name}", problems)
        try:
            objects = run_objects(document, run, self._options)
            await self.runs.create(uid, cached.namespace, objects)
        except (DocumentError, KubernetesDeniedError, KubernetesRefusedError) as error:
            if isinstance(error, KubernetesTerminatingError):
                self._terminating.add(uid)
            self._record_rejected_backup(uid, run, error)
        except KubernetesError as error:
            self._start_errors[uid] = Blocked(reason=error.reason, message=error.why)
            raise
        self._start_errors.pop(uid, None)

    async def start_task(self, uid: str, run: StartTask) -> None:
        cached = self.cache.get_cluster(uid)
        document, _ = cached.read_document()
        job_exists = self.cache.jobs.get(cached.namespace, cached.name, run.name) is not None
        if job_exists or document is None or run.name in self._rejected_runs.get(uid, {}):
            return
        try:
            objects = task_objects(
                document, run.name, self._options, run.earlier, run.target, run.source, run.cluster_id
            )
            await self.runs.create(uid, cached.namespace, objects)
        except (DocumentError, KubernetesDeniedError, KubernetesRefusedError) as error:
            now = self._clock.now()
            self._record_rejected_run(uid, run.name, build_failure_result(error, started=now, finished=now))

    def queue_maintenance(self, uid: str, *, waiting: bool) -> None:
        """Do nothing: on Kubernetes, no cluster's maintenance waits for another's."""

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        rejected = self._rejected_runs.get(uid, {}).pop(run.name, None)
        if rejected is not None and task_of_run(run.name) is None:
            self._count_run(uid, rejected)
        cached = self.cache.get_cluster(uid)
        job = self.cache.jobs.get(cached.namespace, cached.name, run.name)
        if job is None or cluster_uid(job) != uid:
            return
        if is_held(job):
            await self.runs.delete(job)
            return
        if not is_finished(job):
            return
        finished_run = await self.runs.mark_recorded(job)
        if is_backup_job(job):
            self._count_run(uid, finished_run)
            await self._trim_history(cached)

    async def save_lock(self, uid: str, version: str, lock: OperationLock | None) -> bool:
        """Write only the lock, for `RestoreRuntime.save_lock`, and then requeue the cluster."""
        cached = self.cache.clusters.get(uid)
        if cached is None or version != cached.resource_version:
            return False
        try:
            await self.writer.write_lock(cached, lock)
        except KubernetesMissingError:
            self.writer.evict(uid)
            return False
        except KubernetesConflictError:
            await self.writer.refresh(cached)
            return False
        self._on_change(uid)
        return True

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        cached = self.cache.get_cluster(uid)
        if cached.trigger != request.value:
            return
        try:
            if (error := await self.writer.clear_trigger(cached)) is not None:
                await self.record_event(uid, trigger_not_cleared_event(cached, error.why))
        except KubernetesConflictError:
            await self.writer.refresh(cached)  # the next reconcile decides from the fresh state

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        cached = self.cache.get_cluster(uid)
        self._report(f"{cached.namespace}/{cached.name}", event)
        try:
            body = build_event("OpenBaoCluster", cached, event, self._clock.now())
            await self._api.create(EVENTS, cached.namespace, body)
        except KubernetesError as error:
            # The event is in the log, and the status has all important facts.
            self._report(
                f"{cached.namespace}/{cached.name}",
                RecordEvent(reason="EventNotWritten", message=error.message, warning=True),
            )

    def read_document(self, cached: CachedCluster) -> tuple[OpenBaoCluster | None, tuple[Problem, ...]]:
        """Return the document, or None and its problems, including allowlist violations."""
        return self._documents.read(cached)

    def compute_ready(
        self, cached: CachedCluster, status: BackupStatus
    ) -> tuple[Condition | None, datetime | None]:
        """Return the `Ready` condition for this status, and when the passing of time will change it."""
        document, problems = self.read_document(cached)
        now = self._clock.now()
        assessment = assess(document, status, now, problems=problems)
        cluster_name = f"{cached.namespace}/{cached.name}"
        findings = [
            with_completed_commands(finding, cluster_name, self._complete_commands)
            for finding in assessment.findings
        ]
        critical_only = cached.ready_severity == Severity.CRITICAL
        return ready_condition(findings, status, now, critical_only=critical_only), assessment.changes_at

    # --- runs ----------------------------------------------------------------------------------

    def _record_rejected_backup(self, uid: str, run: StartRun, error: BaoBackupError) -> None:
        """Record a backup whose Job was rejected, so that it is observed as failed."""
        now = self._clock.now()
        result = build_failure_result(
            error, started=now, finished=now, key=run.key, slot=run.slot, trigger=run.trigger
        )
        self._record_rejected_run(uid, run.name, result)

    def _record_rejected_run(self, uid: str, name: str, result: Result) -> None:
        self._rejected_runs.setdefault(uid, {})[name] = Run(name=name, state=RunState.FINISHED, result=result)
        self._on_change(uid)

    async def _trim_history(self, cached: CachedCluster) -> None:
        """Expire the recorded backup Jobs beyond `historyLimit`, keeping the newest."""
        document, _ = cached.read_document()
        if document is None or document.spec.backup is None:
            return  # the history limit is unknown: the Jobs' TTL removes them
        limit = document.spec.backup.history_limit
        jobs = self.cache.jobs.for_cluster(cached.namespace, cached.name)
        history = [job for job in jobs if is_recorded(job) and is_backup_job(job)]
        history.sort(key=finished_at, reverse=True)
        for job in history[limit:]:
            if job["spec"]["ttlSecondsAfterFinished"] != 0:
                await self.runs.expire(job, 0)

    def _count_run(self, uid: str, run: Run | None) -> None:
        if run is not None and run.result is not None:
            self.counts[uid].record(run.result)

    def _handle_cluster_deleted(self, uid: str) -> None:
        self._rejected_runs.pop(uid, None)
        self._documents.forget(uid)
        self.write_failures.forget(uid)
        self.writer.forget_cluster(uid)
        self._limit.remove(uid)
        self.gates.forget(uid)
        self._start_errors.pop(uid, None)
        self._terminating.discard(uid)
        self.counts.pop(uid, None)
        self.runs.forget_cluster(uid)
        self._on_delete(uid)
