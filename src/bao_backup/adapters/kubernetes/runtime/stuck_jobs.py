"""Polls unfinished Jobs for problems that no watch event reveals.

These are pods that cannot start, lost nodes, lost watch events, and gates that have ended.
"""

from bao_backup.adapters.kubernetes.api.client import JOBS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import ENDED_BECAUSE_ANNOTATION
from bao_backup.adapters.kubernetes.cache.jobs import cluster_uid
from bao_backup.adapters.kubernetes.job_outcome.outcome import (
    explain_pending,
    find_fatal_start_failure,
    is_finished,
    is_job_hung,
    is_pod_overdue,
    needs_pods,
)
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, format_ended_because
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesConflictError, KubernetesMissingError
from bao_backup.core.reconcile.backup.observed import Blocked
from bao_backup.ports import Clock

#: How often to inspect the pods of a Job that may be stuck, and to re-read any unfinished Job.
POD_CHECK_INTERVAL_SECONDS = 15.0
JOB_RESYNC_SECONDS = 300.0


class StuckJobMonitor:
    """Detects stuck Jobs, and terminates hopeless ones. Sends no request while no Job is unfinished.

    Args:
        api: the Kubernetes API client.
        runtime: the runtime that owns the Jobs.
        clock: the source of time.
    """

    def __init__(self, api: KubernetesApi, runtime: KubernetesRuntime, clock: Clock) -> None:
        self._api = api
        self._runtime = runtime
        self._clock = clock
        #: By Job uid: when its pods were last inspected, and when the Job was last re-read.
        self._pods_checked_at: dict[str, float] = {}
        self._refreshed_at: dict[str, float] = {}

    async def check_runs(self) -> None:
        """Check each unfinished Job that is due. Raises the first error; the next call retries."""
        unfinished = [
            job for job in self._runtime.cache.jobs.all() if cluster_uid(job) and not is_finished(job)
        ]
        uids = {job["metadata"]["uid"] for job in unfinished}
        self._pods_checked_at = {uid: time for uid, time in self._pods_checked_at.items() if uid in uids}
        self._refreshed_at = {uid: time for uid, time in self._refreshed_at.items() if uid in uids}
        runs = self._runtime.runs
        runs.pending_reasons = {uid: cause for uid, cause in runs.pending_reasons.items() if uid in uids}
        first_error: BaoBackupError | None = None
        for job in unfinished:
            try:
                await self._check_run(job, self._clock.monotonic())
            except BaoBackupError as error:
                first_error = first_error or error  # check the other runs, too
        if first_error is not None:
            raise first_error

    async def _check_run(self, job: Json, now: float) -> None:
        """Check one unfinished Job. `now` is monotonic time.

        The Job is terminated if the upgrade gate that requested it has exited. Otherwise it is re-read every
        `JOB_RESYNC_SECONDS`, and its pods are inspected periodically while it may be stuck.
        """
        uid = job["metadata"]["uid"]
        checked_at = self._pods_checked_at.get(uid, -POD_CHECK_INTERVAL_SECONDS)
        if await self._is_abandoned(job):
            explanation = RunExplanation(
                reason="GateEnded",
                summary=(
                    f"cannot finish {job['metadata']['name']}: the upgrade gate that requested it has exited"
                ),
            )
            await self._terminate_job(job, explanation.reason, explanation.message)
        elif now - self._refreshed_at.setdefault(uid, now) >= JOB_RESYNC_SECONDS:
            self._refreshed_at[uid] = now
            await self._runtime.runs.refresh(job)
        elif now - checked_at >= POD_CHECK_INTERVAL_SECONDS and self._may_be_stuck(job):
            self._pods_checked_at[uid] = now
            await self._check_pods(job)

    def _may_be_stuck(self, job: Json) -> bool:
        now = self._clock.now()
        return is_pod_overdue(job, now) or needs_pods(job, now)

    async def _is_abandoned(self, job: Json) -> bool:
        """Return whether the Job must be terminated because the upgrade gate that requested it has exited.

        The cluster is re-read to confirm this, since the cache may lack the gate's latest heartbeat.
        """
        runtime = self._runtime
        metadata = job["metadata"]

        def gate_has_ended() -> bool:
            cached = runtime.cache.clusters.get(cluster_uid(job))
            return cached is not None and runtime.gates.abandoned_run(cached) == metadata["name"]

        if ENDED_BECAUSE_ANNOTATION in metadata["annotations"] or not gate_has_ended():
            return False
        await runtime.writer.refresh(runtime.cache.get_cluster(cluster_uid(job)))
        return gate_has_ended()

    async def _check_pods(self, job: Json) -> None:
        """Record why the Job's pod does not start, and terminate the Job if the cause is permanent.

        If its pods are stuck on a lost node, its cluster and restore are requeued instead.
        """
        pods, events = await self._runtime.runs.read_pods_and_events(job)
        self._set_pending_reason(job, explain_pending(job, pods, events))
        if not needs_pods(job, self._clock.now()):
            return  # too early to terminate it
        failure = find_fatal_start_failure(job, pods, events, self._clock.now())
        if failure is not None:
            await self._terminate_job(job, *failure)
        elif is_job_hung(job, pods, self._clock.now()):
            self._runtime.cache.notify_job_owners(job)

    def _set_pending_reason(self, job: Json, cause: Blocked | None) -> None:
        """Set or clear the reason why the Job's pod does not start, and requeue its owners on a change."""
        pending = self._runtime.runs.pending_reasons
        uid = job["metadata"]["uid"]
        if pending.get(uid) == cause:
            return
        if cause is None:
            del pending[uid]
        else:
            pending[uid] = cause
        self._runtime.cache.notify_job_owners(job)

    async def _terminate_job(self, job: Json, reason: str, message: str) -> None:
        """Terminate the Job by shortening its deadline, and record the reason in an annotation.

        If the Job changed since it was read (its pod started, or it was replaced), the next check decides.
        """
        metadata = job["metadata"]
        patch = {
            "metadata": {
                "resourceVersion": metadata["resourceVersion"],
                "annotations": {ENDED_BECAUSE_ANNOTATION: format_ended_because(reason, message)},
            },
            "spec": {"activeDeadlineSeconds": 1},
        }
        try:
            body = await self._api.patch(JOBS, metadata["namespace"], metadata["name"], patch)
        except KubernetesMissingError:
            self._runtime.cache.remove_job(job)
        except KubernetesConflictError:
            await self._runtime.runs.refresh(job)
        else:
            self._runtime.cache.store_job(body)
