"""The port `RestoreRuntime` on Kubernetes: restores are objects, their runs are Jobs of their clusters."""

from collections import defaultdict
from collections.abc import Callable

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api.client import EVENTS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.api.status_patch import pruned_restore_fields, restore_patch
from bao_backup.adapters.kubernetes.cache.jobs import cluster_uid, is_recorded, is_watched, restore_uid
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore, ClusterKey
from bao_backup.adapters.kubernetes.job_outcome.outcome import is_finished, is_held
from bao_backup.adapters.kubernetes.manifests import restore_objects
from bao_backup.adapters.kubernetes.runtime.counters import RestoreCounts
from bao_backup.adapters.kubernetes.runtime.events import build_event
from bao_backup.adapters.kubernetes.runtime.jobs import run_without_result
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.core.admission.violations import restore_violations
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.restore import OpenBaoRestore, RestorePhase, RestoreStatus
from bao_backup.core.documents.status import OperationLock
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
)
from bao_backup.core.reconcile.backup.observed import DeleteRun, RecordEvent, Run, RunState
from bao_backup.core.reconcile.restore.observed import (
    DiscardRun,
    ObservedRestore,
    ReleaseRun,
    RestoreVersions,
    StartRestore,
)
from bao_backup.core.run.result import build_failure_result
from bao_backup.ports import Clock


class KubernetesRestoreRuntime:
    """Implements `RestoreRuntime` on top of a `KubernetesRuntime`.

    Args:
        api: the Kubernetes API client.
        clusters: the cluster runtime, which owns the cache of clusters, restores and Jobs.
        clock: the source of time.
        options: the options shared by all Jobs.
        report: called with the restore's "namespace/name" and each event.
        on_change: called with the uid of each restore that changed.
        on_delete: called with the uid of each restore that was deleted.
    """

    def __init__(
        self,
        api: KubernetesApi,
        clusters: KubernetesRuntime,
        *,
        clock: Clock,
        options: JobOptions,
        report: Callable[[str, RecordEvent], None],
        on_change: Callable[[str], None],
        on_delete: Callable[[str], None],
    ) -> None:
        self._api = api
        self._clusters = clusters
        self._cache = clusters.cache
        self._runs = clusters.runs
        self._clock = clock
        self._options = options
        self._report = report
        self._on_change = on_change
        self._on_delete = on_delete
        #: uid of a restore -> its run, which the API server refused to create
        self._rejected_runs: dict[str, Run] = {}
        #: uids of restores whose transient start failure was reported
        self._reported_failures: set[str] = set()
        #: API version -> the status fields that its installed CRD does not have
        self._unsupported_fields: defaultdict[str, frozenset[str]] = defaultdict(frozenset)
        #: uid of a restore -> the status last passed to `save`, which has the values of those fields
        self._desired_statuses: dict[str, RestoreStatus] = {}
        #: Namespace and name of a cluster -> counts of its finished restores
        self.counts: defaultdict[ClusterKey, RestoreCounts] = defaultdict(RestoreCounts)
        self._cache.subscribe_to_restores(on_change, self._handle_restore_deleted)

    # --- the port ------------------------------------------------------------------------------

    async def observe(self, uid: str) -> tuple[ObservedRestore, RestoreVersions]:
        cached = self._cache.get_restore(uid)
        document, problems = self._read_document(cached)
        status = self._read_status(cached)
        cluster = None
        cluster_version = ""
        cluster_document: OpenBaoCluster | None = None
        cluster_problems: tuple[Problem, ...] = ()
        # The lock and the Job are named after the restore, so a duplicate must not touch them.
        is_duplicate = self._cache.is_duplicate_restore(cached)
        cached_cluster = (
            None if is_duplicate else self._cache.find_cluster_by_name(cached.namespace, cached.cluster)
        )
        if cached_cluster is not None:
            cluster, cluster_version = await self._clusters.observe(cached_cluster.uid)
            if document is not None:
                cluster_document, cluster_problems = cached_cluster.read_for_restore(document)
        job = self._find_job(cached)
        run = self._rejected_runs.get(uid)
        conflicting_run = None
        if job is None and not is_duplicate and status.phase is RestorePhase.RUNNING:
            # Fetch the Job before treating it as lost: the cached Jobs may be older than the cached restore.
            await self._runs.fetch_into_cache(cached.namespace, restore_run_name(cached.name))
            job = self._find_job(cached)
        if job is not None and not is_watched(job):
            await self._runs.refresh(job)
            job = self._find_job(cached)
        if job is not None and restore_uid(job) != uid:
            conflicting_run = run_without_result(job)
        elif job is not None and not is_recorded(job):
            run = await self._runs.observe(job, cluster_uid(job))
        observed = ObservedRestore(
            namespace=cached.namespace,
            name=cached.name,
            uid=uid,
            generation=cached.generation,
            document=replace(document, status=status) if document is not None else None,
            problems=problems,
            status=status,
            created=cached.created,
            is_deleting=cached.is_deleting,
            copied=cached.is_copy or is_duplicate,
            initialize_pruned=cached.initialize_pruned,
            cluster=cluster,
            cluster_document=cluster_document,
            cluster_problems=cluster_problems,
            run=run,
            conflicting_run=conflicting_run,
        )
        return observed, RestoreVersions(cached.resource_version, cluster_version)

    async def save(self, uid: str, versions: RestoreVersions, status: RestoreStatus) -> bool:
        cached = self._cache.find_restore(uid)
        if cached is None or versions.restore != cached.resource_version:
            return False
        self._desired_statuses[uid] = status
        patch = restore_patch(cached.raw_status(), status, self._unsupported_fields[cached.api_version])
        if not patch:
            return True
        body = {"metadata": {"resourceVersion": cached.resource_version}, "status": patch}
        try:
            response = await self._api.patch(
                cached.kind, cached.namespace, cached.name, body, subresource="status"
            )
        except KubernetesMissingError:
            self._cache.remove_restore({"metadata": {"uid": uid}})
            return False
        except KubernetesConflictError:
            await self._refresh(cached)
            return False
        self.counts[cached.namespace, cached.cluster].record(cached.read_status().phase, status)
        self._cache.store_restore(response, own_write=True)
        self._unsupported_fields[cached.api_version] |= pruned_restore_fields(
            response.get("status") or {}, status
        )
        return True

    async def save_lock(self, uid: str, versions: RestoreVersions, lock: OperationLock | None) -> bool:
        cached = self._cache.find_restore(uid)
        cached_cluster = (
            self._cache.find_cluster_by_name(cached.namespace, cached.cluster) if cached is not None else None
        )
        return cached_cluster is not None and await self._clusters.save_lock(
            cached_cluster.uid, versions.cluster, lock
        )

    async def start(self, uid: str, run: StartRestore) -> None:
        cached = self._cache.get_restore(uid)
        if self._find_job(cached) is not None or uid in self._rejected_runs:
            return
        cached_cluster = self._cache.find_cluster_by_name(cached.namespace, cached.cluster)
        document, problems = cached.read_document()
        if cached_cluster is None:
            raise InternalError(f"start {run.name}", f"the cluster {cached.cluster} does not exist")
        try:
            if document is None:
                raise DocumentError(f"start {run.name}", problems)
            cluster, cluster_problems = cached_cluster.read_for_restore(document)
            if cluster is None:
                raise DocumentError(f"start {run.name}", cluster_problems)
            objects = restore_objects(document, cluster, run.name, self._options)
            await self._runs.create(cached_cluster.uid, cached.namespace, objects)
        except (DocumentError, KubernetesDeniedError, KubernetesRefusedError) as error:
            self._record_rejection(uid, run, error)
        except KubernetesError as error:
            await self._report_start_failure(uid, error)
            raise
        self._reported_failures.discard(uid)

    async def release(self, uid: str, run: ReleaseRun) -> None:
        job = self._find_job(self._cache.get_restore(uid))
        if job is not None and job["metadata"]["uid"] == run.uid and is_held(job):
            try:
                await self._runs.release(job)
            except KubernetesError as error:
                await self._report_start_failure(uid, error)
                raise

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        self._rejected_runs.pop(uid, None)
        job = self._find_job(self._cache.get_restore(uid))
        if job is not None and restore_uid(job) == uid and job["metadata"]["name"] == run.name:
            await self._runs.mark_recorded(job)

    async def discard(self, uid: str, run: DiscardRun) -> None:
        job = self._find_job(self._cache.get_restore(uid))
        if job is None or job["metadata"]["name"] != run.name:
            return
        if is_held(job) or (is_finished(job) and restore_uid(job) != uid):
            await self._runs.delete(job)

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        cached = self._cache.get_restore(uid)
        name = f"{cached.namespace}/{cached.name}"
        self._report(name, event)
        try:
            body = build_event("OpenBaoRestore", cached, event, self._clock.now())
            await self._api.create(EVENTS, cached.namespace, body)
        except KubernetesError as error:
            # The event is in the log, and the status has all important facts.
            self._report(name, RecordEvent(reason="EventNotWritten", message=error.message, warning=True))

    def _read_document(self, cached: CachedRestore) -> tuple[OpenBaoRestore | None, tuple[Problem, ...]]:
        """Return the document, or None and its problems, including allowlist violations."""
        document, problems = cached.read_document()
        violations = restore_violations(document, self._options.allowlist) if document else ()
        return (None, violations) if violations else (document, problems)

    # --- helpers -------------------------------------------------------------------------------

    def _find_job(self, cached: CachedRestore) -> Json | None:
        """Return the cached Job that has the name of the restore's run, whoever created it."""
        if self._cache.is_duplicate_restore(cached):
            return None
        return self._cache.jobs.find_by_name(cached.namespace, restore_run_name(cached.name))

    def _record_rejection(self, uid: str, run: StartRestore, error: BaoBackupError) -> None:
        """Record a run whose Job was rejected, so that it is observed as failed."""
        now = self._clock.now()
        result = build_failure_result(error, started=now, finished=now)
        self._rejected_runs[uid] = Run(name=run.name, state=RunState.FINISHED, result=result)
        self._on_change(uid)

    async def _report_start_failure(self, uid: str, error: KubernetesError) -> None:
        """Record a warning event, once per restore, that its Job could not be created or resumed.

        The status does not show such a transient failure. Write conflicts are not reported.
        """
        should_skip = uid in self._reported_failures or self._cache.find_restore(uid) is None
        if not should_skip and not isinstance(error, KubernetesConflictError):
            self._reported_failures.add(uid)
            await self.record_event(
                uid, RecordEvent(reason="RestoreStartFailed", message=error.message, warning=True)
            )

    def _read_status(self, cached: CachedRestore) -> RestoreStatus:
        """Return the status, with the fields that the installed CRD prunes filled in from the last `save`."""
        status = cached.read_status()
        desired = self._desired_statuses.get(cached.uid)
        unsupported = self._unsupported_fields[cached.api_version]
        if desired is None or not unsupported or desired.phase is not status.phase:
            return status
        attributes = dict(zip(desired.__struct_encode_fields__, desired.__struct_fields__, strict=True))
        pruned = [attributes[json_name] for json_name in unsupported]
        return replace(status, **{name: getattr(desired, name) for name in pruned})

    async def _refresh(self, cached: CachedRestore) -> None:
        """Re-read the restore into the cache after a conflict: its watch event may be late."""
        try:
            body = await self._api.get(cached.kind, cached.namespace, cached.name)
        except KubernetesMissingError:
            self._cache.remove_restore({"metadata": {"uid": cached.uid}})
        else:
            self._cache.store_restore(body)

    def _handle_restore_deleted(self, uid: str) -> None:
        self._rejected_runs.pop(uid, None)
        self._reported_failures.discard(uid)
        self._desired_statuses.pop(uid, None)
        self._on_delete(uid)
