"""Detects a stale cache, resyncs it, and reports a persistent cause as a finding.

An open watch is no guarantee: a proxy may buffer its events, and an API server need not send bookmarks. So
the cache is compared with lists of resourceVersions. A long list is skipped if its watch has caught up with
the API server's resourceVersion of the previous check.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.api.client import PAGE, Kind, KubernetesApi, path_of
from bao_backup.adapters.kubernetes.cache.cluster import is_newer
from bao_backup.adapters.kubernetes.cache.listing import Scope
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.adapters.kubernetes.runtime.watch import Watches, selector_of
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.health.finding import CODES, Code, Finding, found
from bao_backup.ports import Clock

#: The time between checks. Bookmarks arrive every minute, and a change must be detected by the second check
#: after it.
CHECK_EVERY = 75.0
#: The time between checks after one has failed.
TROUBLED_EVERY = 30.0
#: How long to wait for an event on an open watch.
GRACE = 5.0
#: How long to wait for the first event of a new watch.
FIRST_EVENT_WITHIN = 10.0
#: A problem becomes a finding after this time.
LASTING = timedelta(seconds=60)
#: The finding becomes critical after this time, if lists fail too.
BLIND = timedelta(minutes=3)
_HINT = CODES[Code.WATCH_STALLED].remedy


class StalenessCheck:
    """Checks that the watches deliver events. While they do, a check costs one request per kind.

    Attributes:
        findings: empty, or why the cache is stale. Any thread may read it.
    """

    def __init__(
        self, api: KubernetesApi, cache: ObjectCache, clock: Clock, report: Callable[[KubernetesError], None]
    ) -> None:
        self._api = api
        self._cache = cache
        self._clock = clock
        self._report = report
        self.findings: tuple[Finding, ...] = ()
        self._troubled_since: datetime | None = None
        self._checks = 0
        #: The API server's resourceVersion of each kind at the last check.
        self._versions: dict[Kind, str] = {}

    async def run(self, watches: Watches) -> None:
        """Check periodically, until cancelled."""
        while True:
            await asyncio.sleep(TROUBLED_EVERY if self._troubled_since else CHECK_EVERY)
            await self.check(watches)

    async def check(self, watches: Watches) -> None:
        """Check all watches once, and relist the stale scopes."""
        self._checks += 1
        delivered = watches.take_delivered()
        scopes = sorted(self._cache.listed_at)
        checks = []
        for kind in {kind for kind, _ in scopes}:
            kind_scopes = [scope for scope in scopes if scope[0] == kind]
            checks.append(self._check_kind(kind_scopes, delivered, watches))
        results = await asyncio.gather(*checks)
        list_errors = [error for errors, _ in results for error in errors]
        watch_errors = [error for _, errors in results for error in errors]
        self._note(list_errors + watch_errors, blind=bool(list_errors))

    async def _check_kind(
        self, scopes: list[Scope], delivered: Mapping[Scope, str], watches: Watches
    ) -> tuple[list[KubernetesError], list[KubernetesError]]:
        """Check the scopes of one kind. Return the errors of their lists, and those of their watches."""
        kind, _ = scopes[0]
        sampled = scopes[self._checks % len(scopes)]  # round-robin
        previous_version = self._versions.pop(kind, "0")
        suspect = [
            scope
            for scope in scopes
            if self._troubled_since or scope not in delivered or is_newer(previous_version, delivered[scope])
        ]
        to_compare = set(suspect)
        # Bookmarks may get through while events are lost, so the sampled scope is always compared if small.
        if len(self._cache.objects_in(sampled)) <= PAGE:
            to_compare.add(sampled)
        results = await asyncio.gather(*map(self._is_stale, to_compare), return_exceptions=True)
        list_errors = []
        watch_errors = []
        for scope, stale in zip(to_compare, results, strict=True):
            if isinstance(stale, KubernetesError):
                list_errors.append(stale)
            elif isinstance(stale, BaseException):
                raise stale
            elif stale:
                watches.list_again(scope)
                watch_errors.append(
                    KubernetesError(f"watch {path_of(*scope)}", "the watch missed a change", hint=_HINT)
                )
        try:
            if not to_compare:
                self._versions[kind] = await self._api.data_version(*sampled)
            if not (list_errors or watch_errors):
                await self._try_watch(suspect)
        except KubernetesError as error:
            watch_errors.append(error)
        return list_errors, watch_errors

    async def _is_stale(self, scope: Scope) -> bool:
        """Return whether the cache misses a change that a list shows, even after a grace period."""
        cached_before = self._cached(scope)
        version, listed = await self._api.versions(*scope, selector_of(scope))
        self._versions[scope[0]] = version
        cached = self._cached(scope)
        differing = [
            uid for uid, listed_version in listed.items() if is_newer(listed_version, cached.get(uid, "0"))
        ]
        differing += (cached_before.keys() & cached.keys()) - listed.keys()
        if not differing:
            return False
        await asyncio.sleep(GRACE)
        cached_later = self._cached(scope)
        return any(cached_later.get(uid) == cached.get(uid) for uid in differing)

    def _cached(self, scope: Scope) -> dict[str, str]:
        return {
            uid: body["metadata"]["resourceVersion"] for uid, body in self._cache.objects_in(scope).items()
        }

    async def _try_watch(self, scopes: list[Scope]) -> None:
        """Open a new watch on one cached object, and raise a KubernetesError if no event arrives.

        A watch from resourceVersion "0" must report an existing object immediately.
        """
        for scope in scopes:
            for body in self._cache.objects_in(scope).values():
                namespace = body["metadata"]["namespace"]
                name = body["metadata"]["name"]
                selector = f"metadata.namespace={namespace},metadata.name={name}"
                events = self._api.watch(*scope, "0", fieldSelector=selector)
                try:
                    async with asyncio.timeout(FIRST_EVENT_WITHIN):
                        if await anext(events, None):
                            return
                except TimeoutError:
                    pass
                finally:
                    await events.aclose()
                raise KubernetesError(f"watch {path_of(*scope)}", "the watch delivers no events", hint=_HINT)

    def _note(self, errors: list[KubernetesError], *, blind: bool) -> None:
        """Clear the finding if there are no errors. Otherwise report once, and set it if they persist."""
        if not errors:
            self._troubled_since = None
            self.findings = ()
            return
        now = self._clock.now()
        error = errors[0]
        if self._troubled_since is None:
            self._report(error)
            self._troubled_since = now
        since = self._troubled_since
        if now - since >= LASTING:
            effect = "changes are not detected" if blind else "changes are detected late, by polling"
            message = f"{effect}: {error.summary}"
            critical = blind and now - since >= BLIND
            self.findings = (found(Code.WATCH_STALLED, since, message, critical=critical, remedy=error.hint),)
