"""Feeds the operator's clusters to its `HealthBoard`, and maintains their `Ready` condition."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial

from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.runtime.events import twin_ignored_event
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.adapters.kubernetes.runtime.staleness import StalenessCheck
from bao_backup.adapters.kubernetes.runtime.write_failures import is_persistent_error
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.manager import listing_findings
from bao_backup.core.health.one_time_findings import RESTORE_FINDING_MARKERS, restore_findings
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.managers.health_board import KnownCluster
from bao_backup.ports import Clock

#: The minimum time between writes of the same `Ready`: another operator may remove it at each write.
READY_REWRITE_INTERVAL = timedelta(minutes=1)
#: How long after a restore its findings are still sent to receivers that have not had them.
RESTORE_NOTIFICATION_WINDOW = timedelta(days=3)


class KubernetesClusters:
    """The operator's `ClusterSource`. It also updates `Ready` when only the time has changed."""

    def __init__(self, runtime: KubernetesRuntime, staleness: StalenessCheck, clock: Clock) -> None:
        self._runtime = runtime
        self._clock = clock
        self._staleness = staleness
        self._listed = False
        #: The errors of the last listing, and since when listings have been failing.
        self._listing_failure: tuple[Sequence[KubernetesError], datetime] = (), clock.now()
        #: uid -> the message and time of the last write that only changed `Ready`
        self._last_ready_writes: dict[str, tuple[str, datetime]] = {}
        #: The uids of clusters that were reported to exist in both API groups.
        self._reported_twins: set[str] = set()

    @property
    def complete(self) -> bool:
        """Whether the clusters were listed. False while a listing error may still be transient."""
        return self._listed and (not self._listing_failure[0] or bool(self._listing_findings()))

    @complete.setter
    def complete(self, listed: bool) -> None:
        self._listed = listed

    def versions(self) -> Mapping[str, object]:
        """Return the cache entry of each cluster by uid.

        Comparing entries shows whether a cluster changed.
        """
        return dict(self._runtime.cache.clusters)

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """Yield (uid, cluster) for each of these clusters that is still cached."""
        for uid in uids:
            if cached := self._runtime.cache.clusters.get(uid):
                _, problems = self._runtime.read_document(cached)
                status = cached.read_status()
                read_document = partial(self._read_document, cached)
                cluster = KnownCluster(
                    cached.namespace, cached.name, cached.generation, status, problems, read_document
                )
                yield uid, cluster

    def findings(self) -> tuple[Finding, ...]:
        """Return the findings about failed listings, rejected writes and stalled watches."""
        return (
            *self._listing_findings(),
            *self._runtime.write_failures.findings(),
            *self._staleness.findings,
        )

    def restore_findings(self, now: datetime) -> Iterator[tuple[str, Finding]]:
        """Yield the findings of recent restores, each with its cluster's NAMESPACE/NAME. Thread-safe."""
        for cached in self._runtime.cache.all_restores():
            if any(marker.encode() in cached.status for marker in RESTORE_FINDING_MARKERS):
                for finding in restore_findings(cached.namespace, cached.name, cached.read_status()):
                    if now - finding.since < RESTORE_NOTIFICATION_WINDOW:
                        yield f"{cached.namespace}/{cached.cluster}", finding

    def record_listing_errors(self, errors: Sequence[KubernetesError]) -> None:
        """Record the errors of the last listing, if any."""
        previous_errors, since = self._listing_failure
        if not previous_errors:
            since = self._clock.now()
        self._listing_failure = (errors, since)

    def _listing_findings(self) -> tuple[Finding, ...]:
        errors, since = self._listing_failure
        now = self._clock.now()
        return listing_findings([error for error in errors if is_persistent_error(error, since, now)], since)

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._last_ready_writes.pop(uid, None)
        self._reported_twins.discard(uid)

    async def reconcile(self, uid: str) -> datetime | None:
        """Reconcile the cluster, and update `Ready`. Returns when to do so again."""
        cached = self._runtime.cache.get_cluster(uid)
        if cached.twin and uid not in self._reported_twins:
            self._reported_twins.add(uid)
            await self._runtime.record_event(uid, twin_ignored_event(cached))
        try:
            wake_at = await reconcile(self._runtime, self._clock, uid)
        except BaoBackupError:
            if uid not in self._runtime.write_failures:
                with suppress(KubernetesError):  # report the first error
                    await self._update_ready(uid)
            raise
        if wake_at is not None and wake_at <= self._clock.now():
            return wake_at  # the status was not written, and the next round follows immediately
        changes_at = await self._update_ready(uid)
        self._runtime.write_failures.forget(uid)
        return min(filter(None, (wake_at, changes_at)), default=None)

    async def _update_ready(self, uid: str) -> datetime | None:
        """Write `Ready` if it is outdated. Returns when to check again."""
        cached = self._runtime.cache.clusters.get(uid)
        now = self._clock.now()
        status = cached.read_status() if cached else None
        if cached is None or status is None or status.observed_generation != cached.generation:
            return None
        ready, changes_at = self._runtime.compute_ready(cached, status)
        if not self._runtime.writer.would_change_ready(cached, ready):
            return changes_at
        message = ready.message if ready else ""
        if last_write := self._last_ready_writes.get(uid):
            last_message, written_at = last_write
            if last_message == message and written_at <= now < written_at + READY_REWRITE_INTERVAL:
                return written_at + READY_REWRITE_INTERVAL
        if not await self._runtime.save(uid, cached.resource_version, status, cached.read_lock()):
            return now
        self._last_ready_writes[uid] = (message, now)
        return changes_at

    def _read_document(self, cached: CachedCluster) -> OpenBaoCluster | None:
        return self._runtime.read_document(cached)[0]
