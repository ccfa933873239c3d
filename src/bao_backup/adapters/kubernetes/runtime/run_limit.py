"""The limit on runs at once, where a status may be stored before the cache shows it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from datetime import datetime

from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.kubernetes import KubernetesError, KubernetesUnreachableError
from bao_backup.core.reconcile.backup.concurrency_limit import ConcurrencyLimit
from bao_backup.ports import Clock

#: A write that failed may still be stored within so many seconds: the API server's own timeout.
IN_DOUBT_SECONDS = 60.0


class RunLimit(ConcurrencyLimit):
    """Counts the cached `clusters` by their status, and also each attempt whose write may have succeeded."""

    def __init__(self, most: int, clusters: Mapping[str, CachedCluster], clock: Clock) -> None:
        super().__init__(most)
        self._clusters = clusters
        self._clock = clock
        self._writing: set[str] = set()
        #: cluster's uid -> the version that a failed write would replace, and until when it may
        self._in_doubt: dict[str, tuple[str, float]] = {}

    def count_all(self) -> None:
        """Count the runs under way. Waiting clusters keep their order."""
        waiting: list[tuple[datetime, str]] = []
        for cached in self._clusters.values():
            status = cached.read_status()
            if status.attempt is not None and status.attempt.under_way:
                self.count_stored(cached.uid)
            elif status.waiting is not None:
                waiting.append((status.waiting.slot, cached.uid))
        for _, uid in sorted(waiting):
            self.count_stored(uid)

    def count_stored(self, uid: str) -> None:
        """Count the cluster as the cache shows it, unless a newer status may be stored."""
        cached = self._clusters.get(uid)
        if cached is None or uid in self._writing:
            return
        version, until = self._in_doubt.get(uid, ("", 0.0))
        if version != cached.version:
            self._in_doubt.pop(uid, None)
        elif uid in self.running and self._clock.monotonic() < until:
            return
        self.see(uid, cached.read_status())

    @asynccontextmanager
    async def writing(
        self, cached: CachedCluster, status: BackupStatus, refresh: Callable[[CachedCluster], Awaitable[None]]
    ) -> AsyncIterator[None]:
        """Inside, this status is written. After a failure, a new attempt keeps its place while in doubt.

        `refresh` reads the cluster again: a server error, too, may come after the status was stored.
        """
        uid = cached.uid
        self._writing.add(uid)
        try:
            yield
        except KubernetesError as error:
            if error.transient and self._most and status.attempt is not None and status.attempt.under_way:
                known = False
                if not isinstance(error, KubernetesUnreachableError):
                    with suppress(KubernetesError):  # report the first error
                        await refresh(cached)
                        known = True
                if not known:
                    # Retries do not extend it: one cluster that cannot be written must not keep others out.
                    until = self._clock.monotonic() + IN_DOUBT_SECONDS
                    self._in_doubt.setdefault(uid, (cached.version, until))
            raise
        finally:
            self._writing.discard(uid)

    def remove(self, uid: str) -> None:
        super().remove(uid)
        self._in_doubt.pop(uid, None)
