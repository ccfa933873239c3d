"""Keeps the cache up to date: each watch goes on from the version at which its kind was listed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from bao_backup.adapters.kubernetes.api.client import CLUSTER_KINDS, JOBS, Json, Kind, KubernetesApi
from bao_backup.adapters.kubernetes.cache.jobs import SELECTOR
from bao_backup.adapters.kubernetes.cache.listing import Scope
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError

#: Seconds before a watch is opened again, by how often it has just failed in the same way.
PAUSES = (0.1, 0.5, 1.0, 2.0, 4.0)
#: A failure that outlasts these pauses causes a report, or a list, only once in so many seconds.
SELDOM = 60.0
#: A watch that is denied asks for a list after so many attempts, about once a minute.
DENIALS = 20


class Watches:
    """The watches of clusters, restores and Jobs. It writes nothing.

    Args:
        api: the API server.
        cache: gets the events.
        lost: called when a watch misses changes. List everything then, and call `follow` again.
        report: called with a failure that lasts.
    """

    def __init__(
        self,
        api: KubernetesApi,
        cache: ObjectCache,
        lost: Callable[[], None],
        report: Callable[[KubernetesError], None],
    ) -> None:
        self._api = api
        self._cache = cache
        self._lost = lost
        self._report = report
        self._open: dict[Scope, asyncio.Task[None]] = {}
        #: The reason of a watch's last failure, and how often it came in a row.
        self._failures: dict[Scope, tuple[str, int]] = {}
        #: reason -> when it may be reported again
        self._quiet_until: dict[str, float] = {}

    def follow(self, tasks: asyncio.TaskGroup) -> None:
        """Watch what the cache has listed last, and nothing else. Open watches stay open."""
        listed = self._cache.listed_at
        for scope in self._open.keys() - listed.keys():
            self._open.pop(scope).cancel()
        for scope, version in listed.items():
            if scope not in self._open or self._open[scope].done():
                self._open[scope] = tasks.create_task(self._watch(scope, version))

    async def _watch(self, scope: Scope, version: str) -> None:
        kind, namespace = scope
        selector = SELECTOR if kind == JOBS else ""
        while True:
            try:
                async for change, body in self._api.watch(kind, namespace, version, labelSelector=selector):
                    version = body["metadata"]["resourceVersion"]
                    self._failures.pop(scope, None)
                    if change != "BOOKMARK":
                        self._store(kind, body, gone=change == "DELETED")
            except KubernetesError as error:
                if not await self._may_go_on(scope, error):
                    self._lost()
                    return
            except Exception as error:
                raise InternalError.unforeseen("watch the Kubernetes API", error) from error
            else:
                self._failures.pop(scope, None)
                await asyncio.sleep(PAUSES[0])

    def _store(self, kind: Kind, body: Json, *, gone: bool) -> None:
        cache = self._cache
        if kind == JOBS:
            (cache.drop_job if gone else cache.store_job)(body)
        elif kind in CLUSTER_KINDS:
            (cache.drop_cluster if gone else cache.store_cluster)(body)
        else:
            (cache.drop_restore if gone else cache.store_restore)(body)

    async def _may_go_on(self, scope: Scope, error: KubernetesError) -> bool:
        """Pause after a failure. Returns whether to watch again from the same version."""
        reason, count = self._failures.get(scope, ("", 0))
        count = count if reason == error.reason else 0
        self._failures[scope] = error.reason, count + 1
        lasts, now = count >= len(PAUSES), asyncio.get_running_loop().time()
        if lasts and now >= self._quiet_until.get(error.reason, now):
            self._quiet_until[error.reason] = now + SELDOM
            self._report(error)
        # An API server that has just started does not know all permissions yet.
        denied = isinstance(error, KubernetesDeniedError)
        if denied and (count + 1) % DENIALS == 0:
            self._lost()  # the list shows the changes, or its own denial becomes a finding
        goes_on = error.transient or denied
        await asyncio.sleep(SELDOM if lasts and not goes_on else PAUSES[min(count, len(PAUSES) - 1)])
        return goes_on
