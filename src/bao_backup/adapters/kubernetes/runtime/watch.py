"""Keeps the cache up to date: each watch goes on from the version at which its kind was listed."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import cycle

from bao_backup.adapters.kubernetes.api.client import JOBS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.cache.jobs import SELECTOR
from bao_backup.adapters.kubernetes.cache.listing import Scope, list_scope
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
)

#: Seconds before a watch is opened again, by how often it has just failed in the same way.
PAUSES = (0.1, 0.5, 1.0, 2.0, 4.0)
#: A failure that outlasts these pauses is reported once in so many seconds.
REPORT_EVERY = 60.0
#: After so many failures, about once a minute, a list shows what the watch has missed.
LIST_EVERY = 15


def selector_of(scope: Scope) -> str:
    """The label selector of its lists and watches."""
    return SELECTOR if scope[0] == JOBS else ""


class Watches:
    """The watches of clusters, restores and Jobs. None waits for another.

    Args:
        api: the API server.
        cache: gets the events.
        list_all: called when a CRD is gone, or permissions change. List everything then, and call `follow`.
        report: called with a failure that lasts.
    """

    def __init__(
        self,
        api: KubernetesApi,
        cache: ObjectCache,
        list_all: Callable[[], None],
        report: Callable[[KubernetesError], None],
    ) -> None:
        self._api = api
        self._cache = cache
        self._list_all = list_all
        self._report = report
        self._open: dict[Scope, asyncio.Task[None]] = {}
        self._tasks: asyncio.TaskGroup | None = None
        self._delivered: dict[Scope, str] = {}
        self._asking: asyncio.Task[None] | None = None
        #: reason -> when it may be reported again
        self._quiet_until: dict[str, float] = {}

    def follow(self, tasks: asyncio.TaskGroup) -> None:
        """Watch what the cache has listed last, and nothing else. Open watches stay open."""
        self._tasks, listed = tasks, self._cache.listed_at
        for scope in self._open.keys() - listed.keys():
            self._open.pop(scope).cancel()
        for scope in listed.keys() - self._open.keys():
            self._open[scope] = tasks.create_task(self._watch(scope, listed[scope]))
        if self._asking is not None:
            self._asking.cancel()
        self._asking = tasks.create_task(self._wait_for_permission(self._cache.denied))

    def take_delivered(self) -> dict[Scope, str]:
        """The version of the last event or bookmark of each watch that had one since the last call."""
        delivered, self._delivered = self._delivered, {}
        return delivered

    def list_again(self, scope: Scope) -> None:
        """Give up this watch, list its objects, and watch them on a new connection."""
        if scope in self._open and self._tasks is not None:
            self._open[scope].cancel()
            self._open[scope] = self._tasks.create_task(self._watch(scope, ""))

    async def _wait_for_permission(self, denied: Sequence[Scope]) -> None:
        """Ask for one object of each in turn: that costs less than to list everything."""
        for scope in cycle(denied):
            await asyncio.sleep(PAUSES[-1] / len(denied))
            with suppress(KubernetesError):  # the last list has reported it
                await self._api.data_version(*scope)
                self._list_all()
                return

    async def _watch(self, scope: Scope, version: str) -> None:
        """Without a version, it lists first."""
        kind, namespace = scope
        selector = selector_of(scope)
        failures = Counter[str]()
        while True:
            try:
                version = version or await self._list(scope, selector)
                async for change, body in self._api.watch(kind, namespace, version, labelSelector=selector):
                    version = self._delivered[scope] = body["metadata"]["resourceVersion"]
                    failures.clear()
                    if change != "BOOKMARK":
                        self._cache.see(kind, body, gone=change == "DELETED")
            except KubernetesError as error:
                failures[error.reason] += 1
                if await self._needs_list(error, failures[error.reason]):
                    version = ""
            except Exception as error:
                raise InternalError.unforeseen("watch the Kubernetes API", error) from error
            else:
                failures.clear()
                await asyncio.sleep(PAUSES[0])

    async def _list(self, scope: Scope, selector: str) -> str:
        """List it into the cache, and drop what was deleted. Returns the list's version."""
        kind, unseen = scope[0], self._cache.objects_in(scope)

        def see(body: Json) -> None:
            unseen.pop(body["metadata"]["uid"], None)
            self._cache.see(kind, body)

        version = await list_scope(self._api, scope, selector, see)
        for body in unseen.values():
            self._cache.see(kind, body, gone=True)
        return version

    async def _needs_list(self, error: KubernetesError, count: int) -> bool:
        """Pause after the failure with this number. Returns whether to list before the next watch."""
        lasts, due, now = count > len(PAUSES), count % LIST_EVERY == 0, asyncio.get_running_loop().time()
        if lasts and now >= self._quiet_until.get(error.reason, now):
            self._quiet_until[error.reason] = now + REPORT_EVERY
            self._report(error)
        missing = isinstance(error, KubernetesMissingError)
        # Not at the first denial: an API server that has just started does not know all permissions yet.
        if (missing and count == 1) or (due and (missing or isinstance(error, KubernetesDeniedError))):
            self._list_all()
        await asyncio.sleep(PAUSES[min(count, len(PAUSES)) - 1])
        return due or missing or (isinstance(error, KubernetesRefusedError) and not lasts)
