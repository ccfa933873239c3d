"""The health of the operator's clusters: the source of its board, and the condition `Ready`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial

from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.runtime.events import twin_ignored
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.adapters.kubernetes.runtime.staleness import StalenessCheck
from bao_backup.adapters.kubernetes.runtime.write_failures import lasts
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.manager import listing_findings
from bao_backup.core.health.run_warnings import SIGNS, findings_of_restore
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.managers.health import KnownCluster
from bao_backup.ports import Clock

#: The same `Ready` is written again only after this time: another operator may remove it at each write.
REWRITE_AFTER = timedelta(minutes=1)
#: So long after a restore, a receiver that has not heard of its findings is still told.
TELL_FOR = timedelta(days=3)


class KubernetesClusters:
    """The `ClusterSource` of the operator. It also keeps `Ready` right while the status does not change."""

    def __init__(self, runtime: KubernetesRuntime, staleness: StalenessCheck, clock: Clock) -> None:
        self._runtime = runtime
        self._clock = clock
        self._staleness = staleness
        self._listed = False
        #: The errors of the last listing, and since when listings fail.
        self._unlisted: tuple[Sequence[KubernetesError], datetime] = (), clock.now()
        #: uid -> the message of the last `Ready` that was written alone, and when
        self._written: dict[str, tuple[str, datetime]] = {}
        #: uids of clusters that are known to stand in both groups
        self._twins: set[str] = set()

    @property
    def complete(self) -> bool:
        """Whether the clusters were listed. After a denial that may pass, nobody knows which ones exist."""
        return self._listed and (not self._unlisted[0] or bool(self._listing_findings()))

    @complete.setter
    def complete(self, listed: bool) -> None:
        self._listed = listed

    def versions(self) -> Mapping[str, object]:
        """As `ClusterSource.versions`."""
        return dict(self._runtime.cache.clusters)

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """As `ClusterSource.read`."""
        for uid in uids:
            if cached := self._runtime.cache.clusters.get(uid):
                _, problems = self._runtime.read_document(cached)
                status, document = cached.read_status(), partial(self._document_of, cached)
                yield (
                    uid,
                    KnownCluster(
                        cached.namespace, cached.name, cached.generation, status, problems, document
                    ),
                )

    def findings(self) -> tuple[Finding, ...]:
        """As `ClusterSource.findings`."""
        return (*self._listing_findings(), *self._runtime.refusals.findings(), *self._staleness.findings)

    def restore_findings(self, now: datetime) -> Iterator[tuple[str, Finding]]:
        """What to tell of recent restores, each with its cluster. Any thread may ask."""
        for cached in self._runtime.cache.all_restores():
            if any(sign.encode() in cached.status for sign in SIGNS):
                for finding in findings_of_restore(cached.namespace, cached.name, cached.read_status()):
                    if now - finding.since < TELL_FOR:
                        yield f"{cached.namespace}/{cached.cluster}", finding

    def note_unlisted(self, errors: Sequence[KubernetesError]) -> None:
        """Note the errors of the last listing, if any."""
        before, since = self._unlisted
        self._unlisted = errors, since if before else self._clock.now()

    def _listing_findings(self) -> tuple[Finding, ...]:
        (errors, since), now = self._unlisted, self._clock.now()
        return listing_findings([each for each in errors if lasts(each, since, now)], since)

    def forget(self, uid: str) -> None:
        """Forget a deleted cluster."""
        self._written.pop(uid, None)
        self._twins.discard(uid)

    async def reconcile(self, uid: str) -> datetime | None:
        """Reconcile the cluster, and update `Ready`. Returns when to do so again."""
        cached = self._runtime.cache.cluster(uid)
        if cached.twin and uid not in self._twins:
            self._twins.add(uid)
            await self._runtime.record_event(uid, twin_ignored(cached))
        try:
            wake = await reconcile(self._runtime, self._clock, uid)
        except BaoBackupError:
            if uid not in self._runtime.refusals:
                with suppress(KubernetesError):  # report the first error
                    await self._update_ready(uid)
            raise
        if wake is not None and wake <= self._clock.now():
            return wake  # the status was not written, and the next round follows at once
        changes_at = await self._update_ready(uid)
        self._runtime.refusals.forget(uid)
        return min(filter(None, (wake, changes_at)), default=None)

    async def _update_ready(self, uid: str) -> datetime | None:
        """Write `Ready` if it is outdated. Returns when to look again."""
        cached, now = self._runtime.cache.clusters.get(uid), self._clock.now()
        status = cached.read_status() if cached else None
        if cached is None or status is None or status.observed_generation != cached.generation:
            return None
        ready, changes_at = self._runtime.ready_of(cached, status)
        if not self._runtime.writes.changes_ready(cached, ready):
            return changes_at
        message, before = ready.message if ready else "", self._written.get(uid)
        if before is not None and before[0] == message and before[1] <= now < before[1] + REWRITE_AFTER:
            return before[1] + REWRITE_AFTER
        if not await self._runtime.save(uid, cached.version, status, cached.read_lock()):
            return now
        self._written[uid] = (message, now)
        return changes_at

    def _document_of(self, cached: CachedCluster) -> OpenBaoCluster | None:
        return self._runtime.read_document(cached)[0]
