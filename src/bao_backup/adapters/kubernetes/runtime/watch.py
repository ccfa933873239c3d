"""Keeps the cache up to date: each watch starts from the resourceVersion of its scope's list."""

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

#: The delays before reopening a watch, by the number of consecutive failures with the same reason.
PAUSES = (0.1, 0.5, 1.0, 2.0, 4.0)
#: A failure that outlasts the backoff steps is reported at most once per interval.
REPORT_EVERY = 60.0
#: Relist after this many failures (about once a minute), to catch what the watch has missed.
LIST_EVERY = 15


def selector_of(scope: Scope) -> str:
    """Return the label selector for the scope's lists and watches."""
    return SELECTOR if scope[0] == JOBS else ""


class Watches:
    """Runs the watches of clusters, restores and Jobs, each independently of the others.

    Args:
        api: the Kubernetes API client.
        cache: receives the events.
        request_relist: called when a CRD is removed or permissions change. The caller should then relist
            everything, and call `sync_scopes`.
        report: called with each persistent failure.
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
        """Watch exactly the scopes of the cache's last relist. Watches that are still needed stay open."""
        self._tasks = tasks
        versions = self._cache.listed_at
        for scope in self._open.keys() - versions.keys():
            self._open.pop(scope).cancel()
        for scope in versions.keys() - self._open.keys():
            self._open[scope] = tasks.create_task(self._watch(scope, versions[scope]))
        if self._asking is not None:
            self._asking.cancel()
        self._asking = tasks.create_task(self._wait_for_permission(self._cache.denied))

    def take_delivered(self) -> dict[Scope, str]:
        """Return the latest resourceVersion of each watch with an event or bookmark since the last call."""
        delivered = self._delivered
        self._delivered = {}
        return delivered

    def list_again(self, scope: Scope) -> None:
        """Cancel the scope's watch, relist its objects, and watch them on a new connection."""
        if scope in self._open and self._tasks is not None:
            self._open[scope].cancel()
            self._open[scope] = self._tasks.create_task(self._watch(scope, ""))

    async def _wait_for_permission(self, denied: Sequence[Scope]) -> None:
        """Poll the denied scopes in turn, and request a relist as soon as one is readable.

        Each poll lists a single object, which is cheaper than a full relist.
        """
        for scope in cycle(denied):
            await asyncio.sleep(PAUSES[-1] / len(denied))
            with suppress(KubernetesError):  # the last list has reported it
                await self._api.data_version(*scope)
                self._list_all()
                return

    async def _watch(self, scope: Scope, version: str) -> None:
        """Watch the scope from `version` until cancelled, reconnecting as needed.

        List first if it is empty.
        """
        kind, namespace = scope
        selector = selector_of(scope)
        failures = Counter[str]()
        while True:
            try:
                version = version or await self._list(scope, selector)
                async for event_type, body in self._api.watch(
                    kind, namespace, version, labelSelector=selector
                ):
                    version = self._delivered[scope] = body["metadata"]["resourceVersion"]
                    failures.clear()
                    if event_type != "BOOKMARK":
                        self._cache.see(kind, body, gone=event_type == "DELETED")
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
        """List the scope into the cache, and evict deleted objects. Return the list's resourceVersion."""
        kind, _ = scope
        unseen = self._cache.objects_in(scope)

        def on_object(body: Json) -> None:
            unseen.pop(body["metadata"]["uid"], None)
            self._cache.see(kind, body)

        version = await list_scope(self._api, scope, selector, on_object)
        for body in unseen.values():
            self._cache.see(kind, body, gone=True)
        return version

    async def _needs_list(self, error: KubernetesError, count: int) -> bool:
        """Back off after a failure, and report it if it persists. Return whether to relist the scope."""
        is_persistent = count > len(PAUSES)
        relist_due = count % LIST_EVERY == 0
        now = asyncio.get_running_loop().time()
        if is_persistent and now >= self._quiet_until.get(error.reason, now):
            self._quiet_until[error.reason] = now + REPORT_EVERY
            self._report(error)
        is_missing = isinstance(error, KubernetesMissingError)
        # Not at the first denial: an API server that has just started does not know all permissions yet.
        if (is_missing and count == 1) or (
            relist_due and (is_missing or isinstance(error, KubernetesDeniedError))
        ):
            self._list_all()
        await asyncio.sleep(PAUSES[min(count, len(PAUSES)) - 1])
        return relist_due or is_missing or (isinstance(error, KubernetesRefusedError) and not is_persistent)
