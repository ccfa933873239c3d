"""The concurrency limit on Kubernetes, where a status may be persisted before the cache shows it."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from datetime import datetime

from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.kubernetes import KubernetesError, KubernetesUnreachableError
from bao_backup.core.reconcile.backup.concurrency_limit import ConcurrencyLimit
from bao_backup.ports import Clock

#: A failed write may still be persisted within this time, which is the API server's own timeout.
IN_DOUBT_SECONDS = 60.0


class RunLimit(ConcurrencyLimit):
    """Counts the active runs of the cached `clusters`, and each attempt whose write may have succeeded."""

    def __init__(self, max_runs: int, clusters: Mapping[str, CachedCluster], clock: Clock) -> None:
        super().__init__(max_runs)
        self._clusters = clusters
        self._clock = clock
        self._writing: set[str] = set()
        #: By cluster uid: the resourceVersion that a failed write was based on, and until when it is in
        #: doubt.
        self._in_doubt: dict[str, tuple[str, float]] = {}

    def sync_all(self) -> None:
        """Track all active runs in the cache, and queue the waiting clusters in the order of their slots."""
        waiting: list[tuple[datetime, str]] = []
        for cached in self._clusters.values():
            status = cached.read_status()
            if status.attempt is not None and status.attempt.under_way:
                self.sync_from_cache(cached.uid)
            elif status.waiting is not None:
                waiting.append((status.waiting.slot, cached.uid))
        for _, uid in sorted(waiting):
            self.sync_from_cache(uid)

    def sync_from_cache(self, uid: str) -> None:
        """Count the cluster as running, queued or idle according to its cached status.

        Does nothing while the cache may be behind the API server: during a status write, and for up to
        `IN_DOUBT_SECONDS` after a failed write that may have recorded a running attempt anyway.
        """
        cached = self._clusters.get(uid)
        if cached is None or uid in self._writing:
            return
        version, until = self._in_doubt.get(uid, ("", 0.0))
        if version != cached.resource_version:
            self._in_doubt.pop(uid, None)
        elif uid in self.running and self._clock.monotonic() < until:
            return
        self.track(uid, cached.read_status())

    @asynccontextmanager
    async def guard_write(
        self, cached: CachedCluster, status: BackupStatus, refresh: Callable[[CachedCluster], Awaitable[None]]
    ) -> AsyncIterator[None]:
        """Wrap a write of `status`, so that a failed write cannot cause the limit to be exceeded.

        A write that fails with a transient error may have been persisted anyway. If `status` has an attempt
        in progress, `refresh` re-reads the cluster to find out. If that is not possible, the write is "in
        doubt", and the cluster keeps counting as running for up to `IN_DOUBT_SECONDS`.
        """
        uid = cached.uid
        self._writing.add(uid)
        try:
            yield
        except KubernetesError as error:
            if error.transient and self._max_runs and status.attempt is not None and status.attempt.under_way:
                refreshed = False
                if not isinstance(error, KubernetesUnreachableError):
                    with suppress(KubernetesError):  # report the first error
                        await refresh(cached)
                        refreshed = True
                if not refreshed:
                    # Retries do not extend the doubt, so that one unwritable cluster cannot starve the
                    # others.
                    until = self._clock.monotonic() + IN_DOUBT_SECONDS
                    self._in_doubt.setdefault(uid, (cached.resource_version, until))
            raise
        finally:
            self._writing.discard(uid)

    def remove(self, uid: str) -> None:
        super().remove(uid)
        self._in_doubt.pop(uid, None)
