"""Checks runs without events: pods that cannot start, lost nodes, lost events, gates that have ended."""

from __future__ import annotations

from bao_backup.adapters.kubernetes.api.client import JOBS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import ENDED_BECAUSE
from bao_backup.adapters.kubernetes.cache.jobs import cluster_uid
from bao_backup.adapters.kubernetes.job_outcome.outcome import (
    awaits_pod,
    could_not_start,
    hung,
    is_finished,
    needs_pods,
    why_pending,
)
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, ended_because
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesMissingError
from bao_backup.core.reconcile.backup.observed import Blocked
from bao_backup.ports import Clock

#: How often to check a run that may be stuck, and any run under way, in seconds.
CHECK_EVERY = 15.0
REFRESH_EVERY = 300.0


class RunWatch:
    """Sends no request while no run is under way.

    Args:
        api: the API server.
        runtime: whose runs these are.
        clock: the time.
    """

    def __init__(self, api: KubernetesApi, runtime: KubernetesRuntime, clock: Clock) -> None:
        self._api = api
        self._runtime = runtime
        self._clock = clock
        #: Job's uid -> when its pods were last observed, when it was last read
        self._checked: dict[str, float] = {}
        self._read: dict[str, float] = {}

    async def check_runs(self) -> None:
        """Check each run that is due once. Raises a KubernetesError; the next call checks again."""
        under_way = [
            job for job in self._runtime.cache.jobs.all() if cluster_uid(job) and not is_finished(job)
        ]
        uids = {job["metadata"]["uid"] for job in under_way}
        self._checked = {uid: at for uid, at in self._checked.items() if uid in uids}
        self._read = {uid: at for uid, at in self._read.items() if uid in uids}
        runs = self._runtime.runs
        runs.pending = {uid: cause for uid, cause in runs.pending.items() if uid in uids}
        failure: BaoBackupError | None = None
        for job in under_way:
            try:
                await self._check_run(job, self._clock.monotonic())
            except BaoBackupError as error:
                failure = failure or error  # check the other runs, too
        if failure is not None:
            raise failure

    async def _check_run(self, job: Json, now: float) -> None:
        uid = job["metadata"]["uid"]
        checked = self._checked.get(uid, -CHECK_EVERY)
        if await self._is_abandoned(job):
            why = RunExplanation(
                reason="GateEnded",
                summary=(
                    f"cannot finish {job['metadata']['name']}: the upgrade gate that requested it has exited"
                ),
            )
            await self._end(job, why.reason, why.message)
        elif now - self._read.setdefault(uid, now) >= REFRESH_EVERY:
            self._read[uid] = now
            await self._runtime.runs.refresh(job)
        elif now - checked >= CHECK_EVERY and self._may_be_stuck(job):
            self._checked[uid] = now
            await self._check_pods(job)

    def _may_be_stuck(self, job: Json) -> bool:
        now = self._clock.now()
        return awaits_pod(job, now) or needs_pods(job, now)

    async def _is_abandoned(self, job: Json) -> bool:
        """Whether the run's gate has ended. The cluster is read again first: heartbeats may be late."""
        runtime, metadata = self._runtime, job["metadata"]

        def abandoned() -> bool:
            cached = runtime.cache.clusters.get(cluster_uid(job))
            return cached is not None and runtime.gates.abandoned_run(cached) == metadata["name"]

        if ENDED_BECAUSE in metadata["annotations"] or not abandoned():
            return False
        await runtime.writes.refresh(runtime.cache.cluster(cluster_uid(job)))
        return abandoned()

    async def _check_pods(self, job: Json) -> None:
        pods, events = await self._runtime.runs.read_pods_and_events(job)
        self._note_pending(job, why_pending(job, pods, events))
        if not needs_pods(job, self._clock.now()):
            return  # too early to give it up
        verdict = could_not_start(job, pods, events, self._clock.now())
        if verdict is not None:
            await self._end(job, *verdict)
        elif hung(job, pods, self._clock.now()):
            self._runtime.cache.notify_about_job(job)

    def _note_pending(self, job: Json, cause: Blocked | None) -> None:
        """Have the status say why the Job's pod does not start, or stop saying so."""
        pending, uid = self._runtime.runs.pending, job["metadata"]["uid"]
        if pending.get(uid) == cause:
            return
        if cause is None:
            del pending[uid]
        else:
            pending[uid] = cause
        self._runtime.cache.notify_about_job(job)

    async def _end(self, job: Json, reason: str, message: str) -> None:
        """Have Kubernetes end the Job, with the reason in an annotation, unless it changed since it was read.

        If its pod has started, or another Job has its name, the next check decides.
        """
        metadata = job["metadata"]
        change = {
            "metadata": {
                "resourceVersion": metadata["resourceVersion"],
                "annotations": {ENDED_BECAUSE: ended_because(reason, message)},
            },
            "spec": {"activeDeadlineSeconds": 1},
        }
        try:
            body = await self._api.patch(JOBS, metadata["namespace"], metadata["name"], change)
        except KubernetesMissingError:
            self._runtime.cache.drop_job(job)
        except KubernetesConflictError:
            await self._runtime.runs.refresh(job)
        else:
            self._runtime.cache.store_job(body)
