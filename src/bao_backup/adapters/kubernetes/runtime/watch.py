"""Keeps the cache up to date: each watch starts from the resourceVersion of its scope's list."""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import cycle

from bao_backup.adapters.kubernetes.api.client import JOBS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.cache.jobs import JOB_SELECTOR
from bao_backup.adapters.kubernetes.cache.listing import Scope, list_scope
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.kubernetes import (
    KubernetesDeniedError,
    KubernetesError,
    KubernetesMissingError,
    KubernetesRefusedError,
)

#: The delays before reopening a watch, by the number of consecutive failures with the same reason.
BACKOFF_SECONDS = (0.1, 0.5, 1.0, 2.0, 4.0)
#: A failure that outlasts the backoff steps is reported at most once per interval.
REPORT_INTERVAL_SECONDS = 60.0
#: Relist after this many failures (about once a minute), to catch what the watch has missed.
FAILURES_PER_RELIST = 15


def label_selector_for(scope: Scope) -> str:
    """Return the label selector for the scope's lists and watches."""
    return JOB_SELECTOR if scope[0] == JOBS else ""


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
        request_relist: Callable[[], None],
        report: Callable[[KubernetesError], None],
    ) -> None:
        self._api = api
        self._cache = cache
        self._request_relist = request_relist
        self._report = report
        self._watch_tasks: dict[Scope, asyncio.Task[None]] = {}
        self._task_group: asyncio.TaskGroup | None = None
        self._delivered_versions: dict[Scope, str] = {}
        self._permission_poll: asyncio.Task[None] | None = None
        #: reason -> when it may be reported again
        self._next_report_at: dict[str, float] = {}

    def sync_scopes(self, tasks: asyncio.TaskGroup) -> None:
        """Watch exactly the scopes of the cache's last relist. Watches that are still needed stay open."""
        self._task_group = tasks
        versions = self._cache.list_versions
        for scope in self._watch_tasks.keys() - versions.keys():
            self._watch_tasks.pop(scope).cancel()
        for scope in versions.keys() - self._watch_tasks.keys():
            self._watch_tasks[scope] = tasks.create_task(self._list_and_watch(scope, versions[scope]))
        if self._permission_poll is not None:
            self._permission_poll.cancel()
        self._permission_poll = tasks.create_task(self._wait_for_permission(self._cache.denied_scopes))

    def pop_delivered_versions(self) -> dict[Scope, str]:
        """Return the latest resourceVersion that each scope's watch has delivered since the last call.

        A scope whose watch has delivered neither an event nor a bookmark is omitted.
        """
        delivered = self._delivered_versions
        self._delivered_versions = {}
        return delivered

    def restart(self, scope: Scope) -> None:
        """Cancel the scope's watch, relist its objects, and watch them on a new connection."""
        if scope in self._watch_tasks and self._task_group is not None:
            self._watch_tasks[scope].cancel()
            self._watch_tasks[scope] = self._task_group.create_task(self._list_and_watch(scope, ""))

    async def _wait_for_permission(self, denied: Sequence[Scope]) -> None:
        """Poll the denied scopes in turn, and request a relist as soon as one is readable.

        Each poll lists a single object, which is cheaper than a full relist.
        """
        for scope in cycle(denied):
            await asyncio.sleep(BACKOFF_SECONDS[-1] / len(denied))
            with suppress(KubernetesError):  # the last list has reported it
                await self._api.current_resource_version(*scope)
                self._request_relist()
                return

    async def _list_and_watch(self, scope: Scope, version: str) -> None:
        """Watch the scope from the resourceVersion `version` until cancelled, reconnecting as needed.

        If `version` is empty, the scope is listed first, and the watch starts from the list's version.
        """
        kind, namespace = scope
        selector = label_selector_for(scope)
        failures = Counter[str]()
        while True:
            try:
                version = version or await self._relist(scope, selector)
                async for event_type, body in self._api.watch(
                    kind, namespace, version, labelSelector=selector
                ):
                    version = self._delivered_versions[scope] = body["metadata"]["resourceVersion"]
                    failures.clear()
                    if event_type != "BOOKMARK":
                        self._cache.apply_event(kind, body, deleted=event_type == "DELETED")
            except KubernetesError as error:
                failures[error.reason] += 1
                if await self._handle_failure(error, failures[error.reason]):
                    version = ""
            except Exception as error:
                raise InternalError.from_exception("watch the Kubernetes API", error) from error
            else:
                failures.clear()
                await asyncio.sleep(BACKOFF_SECONDS[0])

    async def _relist(self, scope: Scope, selector: str) -> str:
        """List the scope into the cache, and evict deleted objects. Return the list's resourceVersion."""
        kind, _ = scope
        unseen = self._cache.objects_in(scope)

        def on_object(body: Json) -> None:
            unseen.pop(body["metadata"]["uid"], None)
            self._cache.apply_event(kind, body)

        version = await list_scope(self._api, scope, selector, on_object)
        for body in unseen.values():
            self._cache.apply_event(kind, body, deleted=True)
        return version

    async def _handle_failure(self, error: KubernetesError, failure_count: int) -> bool:
        """Back off after a watch failed, and return whether its scope must be listed again.

        `failure_count` is the number of consecutive failures with this reason. A persistent failure is
        reported. A missing CRD or a repeated denial also requests a relist of all scopes.
        """
        is_persistent = failure_count > len(BACKOFF_SECONDS)
        relist_due = failure_count % FAILURES_PER_RELIST == 0
        now = asyncio.get_running_loop().time()
        if is_persistent and now >= self._next_report_at.get(error.reason, now):
            self._next_report_at[error.reason] = now + REPORT_INTERVAL_SECONDS
            self._report(error)
        is_missing = isinstance(error, KubernetesMissingError)
        # Not at the first denial: an API server that has just started does not know all permissions yet.
        if (is_missing and failure_count == 1) or (
            relist_due and (is_missing or isinstance(error, KubernetesDeniedError))
        ):
            self._request_relist()
        await asyncio.sleep(BACKOFF_SECONDS[min(failure_count, len(BACKOFF_SECONDS)) - 1])
        return relist_due or is_missing or (isinstance(error, KubernetesRefusedError) and not is_persistent)
