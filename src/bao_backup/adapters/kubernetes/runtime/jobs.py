"""Creates, observes and cleans up the Jobs that run backups, tasks and restores."""

from collections.abc import Mapping
from contextlib import suppress

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api.client import EVENTS, JOBS, PODS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import RECORDED_ANNOTATION, RELEASED_ANNOTATION
from bao_backup.adapters.kubernetes.cache.jobs import cluster_uid, is_recorded
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.job_outcome.outcome import (
    created_pod_names,
    is_finished,
    is_held,
    is_managed,
    needs_pods,
    run_from_job,
)
from bao_backup.adapters.kubernetes.manifests import RunObjects
from bao_backup.adapters.kubernetes.runtime.job_prerequisites import JobPrerequisites
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesMissingError,
    KubernetesRefusedError,
)
from bao_backup.core.reconcile.backup.observed import Blocked, Run, RunState
from bao_backup.ports import Clock

#: How long a Job is kept for inspection once its result is in the status.
FINISHED_JOB_TTL_SECONDS = 24 * 3600


class JobRuns:
    """Manages the Jobs of all clusters. The outcome of a finished Job is computed once, and cached.

    Args:
        api: the Kubernetes API client.
        cache: the object cache.
        clock: the source of time.
    """

    def __init__(self, api: KubernetesApi, cache: ObjectCache, clock: Clock) -> None:
        self._api = api
        self._cache = cache
        self._clock = clock
        self._prerequisites = JobPrerequisites(api, clock)
        #: uid of a finished Job -> its run
        self._finished_runs: dict[str, Run] = {}
        #: uid of an unfinished Job -> why its pod does not start, as `StuckJobMonitor` last found
        self.pending_reasons: dict[str, Blocked] = {}

    async def create(self, uid: str, namespace: str, objects: RunObjects) -> None:
        """Create the Job of the cluster `uid`, and its prerequisites. Raises a KubernetesError.

        A Job of that name may exist already, from an earlier start or from somebody else.
        """
        await self._prerequisites.ensure(uid, namespace, objects)
        job = objects.job
        try:
            self._cache.store_job(await self._api.create(JOBS, namespace, job), own_write=True)
        except KubernetesConflictError:
            self._cache.store_job(await self._api.get(JOBS, namespace, job["metadata"]["name"]))

    async def observe(self, job: Json, uid: str) -> Run:
        """Convert the Job to a `Run` of the cluster `uid`, fetching its Pods and Events if necessary.

        The Job of another cluster or manager becomes an unmanaged run without a result. Finished runs are
        cached.
        """
        metadata = job["metadata"]
        if cluster_uid(job) != uid:
            return foreign_run(job)
        finished_run = self._finished_runs.get(metadata["uid"])
        if finished_run is not None:
            return finished_run
        now = self._clock.now()
        pods, events = await self.read_pods_and_events(job) if needs_pods(job, now) else ([], [])
        run = run_from_job(job, pods, events, now)
        if run.state is RunState.FINISHED:
            self._finished_runs[metadata["uid"]] = run
            if run.result is None or not run.result.succeeded:
                self._prerequisites.invalidate(uid)
            return run
        if (job.get("status") or {}).get("ready"):
            self.pending_reasons.pop(metadata["uid"], None)
        return replace(run, cannot_start=self.pending_reasons.get(metadata["uid"]))

    async def read_pods_and_events(self, job: Json) -> tuple[list[Json], list[Json]]:
        """Fetch the Job's Pods, and the events of the Job and its Pods, including deleted Pods.

        The events of a successful Job are not read.
        """
        namespace = job["metadata"]["namespace"]
        name = job["metadata"]["name"]
        selector = f"batch.kubernetes.io/controller-uid={job['metadata']['uid']}"
        pods = [pod async for pod in self._api.list(PODS, namespace, labelSelector=selector)]
        if (job.get("status") or {}).get("succeeded"):
            return pods, []
        events = await self._list_events(namespace, name)
        for pod_name in {pod["metadata"]["name"] for pod in pods} | set(created_pod_names(job, events)):
            events += await self._list_events(namespace, pod_name)
        return pods, events

    async def mark_recorded(self, job: Json) -> Run | None:
        """Annotate a finished Job to show that its result is in the status, and set its TTL.

        Returns the Job's cached run, or None if the Job is unfinished or was already marked. The caller can
        thus count each run once.
        """
        if not is_finished(job) or is_recorded(job):
            return None
        finished_run = self._finished_runs.get(job["metadata"]["uid"])
        await self.expire(job, FINISHED_JOB_TTL_SECONDS)
        return finished_run

    async def expire(self, job: Json, seconds: int) -> None:
        """Mark the Job's result as recorded, and set `ttlSecondsAfterFinished` to `seconds`.

        Does nothing if the Job was deleted or replaced.
        """
        annotations = {RECORDED_ANNOTATION: "true"}
        await self._patch_job(job, annotations, {"ttlSecondsAfterFinished": seconds})
        self._finished_runs.pop(job["metadata"]["uid"], None)

    async def release(self, job: Json) -> None:
        """Resume a held Job. Does nothing if it was deleted or replaced."""
        await self._patch_job(job, {RELEASED_ANNOTATION: "true"}, {"suspend": False})

    async def _patch_job(self, job: Json, annotations: Mapping[str, str], spec: Json) -> None:
        """Patch this Job, but never a later one with the same name."""
        metadata = job["metadata"]
        patch = {"metadata": {"uid": metadata["uid"], "annotations": annotations}, "spec": spec}
        try:
            body = await self._api.patch(JOBS, metadata["namespace"], metadata["name"], patch)
        except KubernetesMissingError:
            self._cache.remove_job(job)
        except KubernetesRefusedError:
            await self.refresh(job)
            latest = self._cache.jobs.find_by_name(metadata["namespace"], metadata["name"])
            if latest is not None and latest["metadata"]["uid"] == metadata["uid"]:
                raise  # otherwise another Job has this name now
        else:
            self._cache.store_job(body, own_write=True)

    async def delete(self, job: Json) -> None:
        """Delete a finished or held Job with its Pods, unless it was changed since it was read."""
        metadata = job["metadata"]
        identity = metadata["namespace"], metadata["name"], metadata["uid"]
        try:
            await self._api.delete(JOBS, *identity, metadata["resourceVersion"])
        except KubernetesConflictError:
            await self.refresh(job)
            return
        except KubernetesMissingError:
            pass
        self._finished_runs.pop(metadata["uid"], None)
        self._cache.remove_job(job)

    async def fetch_into_cache(self, namespace: str, name: str) -> None:
        """Read the named Job into the cache if it exists, since its watch event may be late."""
        with suppress(KubernetesMissingError):
            self._cache.store_job(await self._api.get(JOBS, namespace, name), own_write=True)

    async def refresh(self, job: Json) -> None:
        """Re-read the Job into the cache, since its watch events may be late or lost."""
        metadata = job["metadata"]
        try:
            body = await self._api.get(JOBS, metadata["namespace"], metadata["name"])
        except KubernetesMissingError:
            self._cache.remove_job(job)
        else:
            self._cache.store_job(body)

    def forget_cluster(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._prerequisites.invalidate(uid)

    async def _list_events(self, namespace: str, name: str) -> list[Json]:
        selector = f"involvedObject.name={name}"
        return [event async for event in self._api.list(EVENTS, namespace, fieldSelector=selector)]


def foreign_run(job: Json) -> Run:
    """Return the Job of another cluster or manager as an unmanaged run, without its result."""
    return replace(run_without_result(job), is_managed=False)


def run_without_result(job: Json) -> Run:
    """Convert the Job to a `Run` that has its state but no result, so that no Pods need to be read."""
    state = RunState.FINISHED if is_finished(job) else RunState.UNFINISHED
    metadata = job["metadata"]
    return Run(
        name=metadata["name"], state=state, is_managed=is_managed(job), uid=metadata["uid"], held=is_held(job)
    )
