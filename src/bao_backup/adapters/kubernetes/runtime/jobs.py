"""Jobs as runs of backups and restores: created with what they need, read, and deleted."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from copy import deepcopy

from msgspec.structs import replace

from bao_backup.adapters.kubernetes.api.client import EVENTS, JOBS, PODS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import RECORDED, RELEASED
from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.cache.jobs import cluster_uid, is_forgotten
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.adapters.kubernetes.job_outcome.outcome import (
    created_pods,
    is_finished,
    is_held,
    is_ours,
    needs_pods,
    run_of,
)
from bao_backup.adapters.kubernetes.manifests import RunObjects
from bao_backup.adapters.kubernetes.runtime.job_prerequisites import RunParts
from bao_backup.core.errors.kubernetes import (
    KubernetesConflictError,
    KubernetesMissingError,
    KubernetesRefusedError,
)
from bao_backup.core.reconcile.backup.observed import Blocked, RecordEvent, Run, RunState
from bao_backup.ports import Clock

#: How long a Job is kept for people after its end is in the status, in seconds.
KEPT_SECONDS = 24 * 3600


class JobRuns:
    """The Jobs of all clusters. The outcome of a finished Job is worked out once.

    Args:
        api: the API server.
        cache: the objects as last seen.
        clock: the time.
        options: what all Jobs have in common.
        record: called with the uid of a cluster and an event about it.
    """

    def __init__(
        self,
        api: KubernetesApi,
        cache: ObjectCache,
        clock: Clock,
        options: JobOptions,
        record: Callable[[str, RecordEvent], Awaitable[None]],
    ) -> None:
        self._api = api
        self._cache = cache
        self._clock = clock
        self._options = options
        self._record = record
        self._parts = RunParts(api, clock)
        #: uid of a finished Job -> its run
        self._ended: dict[str, Run] = {}
        #: uid of an unfinished Job -> why its pod does not start, as `RunWatch` last found
        self.pending: dict[str, Blocked] = {}

    async def begin(self, uid: str, namespace: str, objects: RunObjects) -> None:
        """Create the Job of the cluster `uid` and what it needs; raises a KubernetesError.

        A Job of that name may exist already, from an earlier start or from somebody else.
        """
        await self._parts.ensure(uid, namespace, objects)
        job = objects.job
        try:
            self._cache.store_job(await self._create(uid, namespace, job), by_us=True)
        except KubernetesConflictError:
            self._cache.store_job(await self._api.get(JOBS, namespace, job["metadata"]["name"]))

    async def _create(self, uid: str, namespace: str, job: Json) -> Json:
        """Create the Job; with an earlier image if our own is refused. Else raise the first refusal."""
        try:
            return await self._api.create(JOBS, namespace, job)
        except KubernetesRefusedError as refusal:
            job = deepcopy(job)
            container = job["spec"]["template"]["spec"]["containers"][0]
            for image in self._options.earlier_images if container["image"] == self._options.image else ():
                container["image"] = image
                with suppress(KubernetesRefusedError):
                    created = await self._api.create(JOBS, namespace, job)
                    message = (
                        f"{job['metadata']['name']} uses the earlier image {image}, because the current one "
                        f"was rejected: {refusal.why}"
                    )
                    await self._record(
                        uid, RecordEvent(reason="EarlierImageUsed", message=message, warning=True)
                    )
                    return created
            raise

    async def of(self, job: Json, uid: str) -> Run:
        """The run of a Job of the cluster `uid`; of another manager's Job only whether it has finished."""
        metadata = job["metadata"]
        if cluster_uid(job) != uid:
            return run_of_other_cluster(job)
        ended = self._ended.get(metadata["uid"])
        if ended is not None:
            return ended
        now = self._clock.now()
        pods, events = await self.read_pods_and_events(job) if needs_pods(job, now) else ([], [])
        run = run_of(job, pods, events, now)
        if run.state is RunState.FINISHED:
            self._ended[metadata["uid"]] = run
            if run.result is None or not run.result.succeeded:
                self._parts.recheck(uid)
            return run
        if (job.get("status") or {}).get("ready"):
            self.pending.pop(metadata["uid"], None)
        return replace(run, cannot_start=self.pending.get(metadata["uid"]))

    async def read_pods_and_events(self, job: Json) -> tuple[list[Json], list[Json]]:
        """The Job's Pods, and the events of the Job and its Pods, deleted ones included.

        The events of a successful Job are not read.
        """
        namespace, name = job["metadata"]["namespace"], job["metadata"]["name"]
        selector = f"batch.kubernetes.io/controller-uid={job['metadata']['uid']}"
        pods = [pod async for pod in self._api.list(PODS, namespace, labelSelector=selector)]
        if (job.get("status") or {}).get("succeeded"):
            return pods, []
        events = await self._events_of(namespace, name)
        for each in {pod["metadata"]["name"] for pod in pods} | set(created_pods(job, events)):
            events += await self._events_of(namespace, each)
        return pods, events

    async def forget(self, job: Json) -> Run | None:
        """Give a Job whose end is in the status a time to live; returns its run the first time."""
        if not is_finished(job) or is_forgotten(job):
            return None
        ended = self._ended.get(job["metadata"]["uid"])
        await self.expire(job, KEPT_SECONDS)
        return ended

    async def expire(self, job: Json, seconds: int) -> None:
        """Mark that the Job's end is in the status, and have Kubernetes delete it after so many seconds.

        Nothing happens when it was deleted or replaced.
        """
        annotations = {RECORDED: "true"}
        try:
            await self._change(job, annotations, {"ttlSecondsAfterFinished": seconds})
        except KubernetesRefusedError:
            if not self._options.earlier_images:
                raise
            # The policy of an earlier chart, back after a rollback, allows no change to a Job of ours.
            await self.discard(job)
        self._ended.pop(job["metadata"]["uid"], None)

    async def release(self, job: Json) -> None:
        """Start a Job that is held. Nothing happens when it was deleted or replaced."""
        await self._change(job, {RELEASED: "true"}, {"suspend": False})

    async def _change(self, job: Json, annotations: Mapping[str, str], spec: Json) -> None:
        """Change this Job, but not a later one of the same name."""
        metadata = job["metadata"]
        change = {"metadata": {"uid": metadata["uid"], "annotations": annotations}, "spec": spec}
        try:
            body = await self._api.patch(JOBS, metadata["namespace"], metadata["name"], change)
        except KubernetesMissingError:
            self._cache.drop_job(job)
        except KubernetesRefusedError:
            await self.refresh(job)
            there = self._cache.jobs.named(metadata["namespace"], metadata["name"])
            if there is not None and there["metadata"]["uid"] == metadata["uid"]:
                raise  # otherwise another Job has this name now
        else:
            self._cache.store_job(body, by_us=True)

    async def discard(self, job: Json) -> None:
        """Delete a finished or held Job with its Pods, unless it was changed since it was read."""
        metadata = job["metadata"]
        names = metadata["namespace"], metadata["name"], metadata["uid"]
        try:
            await self._api.delete(JOBS, *names, metadata["resourceVersion"])
        except KubernetesConflictError:
            await self.refresh(job)
            return
        except KubernetesMissingError:
            pass
        self._ended.pop(metadata["uid"], None)
        self._cache.drop_job(job)

    async def find(self, namespace: str, name: str) -> None:
        """Read the Job of that name from the API server, if it exists: its event may be late."""
        with suppress(KubernetesMissingError):
            self._cache.store_job(await self._api.get(JOBS, namespace, name), by_us=True)

    async def refresh(self, job: Json) -> None:
        """Read the Job again: its events may be late or lost."""
        metadata = job["metadata"]
        try:
            body = await self._api.get(JOBS, metadata["namespace"], metadata["name"])
        except KubernetesMissingError:
            self._cache.drop_job(job)
        else:
            self._cache.store_job(body)

    def forget_cluster(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._parts.recheck(uid)

    async def _events_of(self, namespace: str, name: str) -> list[Json]:
        field = f"involvedObject.name={name}"
        return [event async for event in self._api.list(EVENTS, namespace, fieldSelector=field)]


def run_of_other_cluster(job: Json) -> Run:
    """The run of another cluster's Job, without its result."""
    return replace(namesake(job), ours=False)


def namesake(job: Json) -> Run:
    """The run of a Job that has the name of a restore's run, but belongs to something else."""
    state = RunState.FINISHED if is_finished(job) else RunState.UNFINISHED
    metadata = job["metadata"]
    return Run(name=metadata["name"], state=state, ours=is_ours(job), uid=metadata["uid"], held=is_held(job))
