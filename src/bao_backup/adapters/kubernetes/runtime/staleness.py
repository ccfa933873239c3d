"""Detects a stale cache, resyncs it, and reports a persistent cause as a finding.

An open watch is no guarantee: a proxy may buffer its events, and an API server need not send bookmarks. So
the cache is compared with lists of resourceVersions. A long list is skipped if its watch has caught up with
the API server's resourceVersion of the previous check.
"""

import asyncio
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta

from bao_backup.adapters.kubernetes.api.client import PAGE_SIZE, Kind, KubernetesApi, resource_path
from bao_backup.adapters.kubernetes.cache.cluster import is_newer_version
from bao_backup.adapters.kubernetes.cache.listing import Scope
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.runtime.watch import Watches, label_selector_for
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.health.finding import CODES, Code, Finding, build_finding
from bao_backup.ports import Clock

#: The time between checks. Bookmarks arrive every minute, and a change must be detected by the second check
#: after it.
CHECK_INTERVAL_SECONDS = 75.0
#: The time between checks after one has failed.
RECHECK_INTERVAL_SECONDS = 30.0
#: How long to wait for an event on an open watch.
EVENT_GRACE_SECONDS = 5.0
#: How long to wait for the first event of a new watch.
FIRST_EVENT_TIMEOUT_SECONDS = 10.0
#: A problem becomes a finding after this time.
FINDING_AFTER = timedelta(seconds=60)
#: The finding becomes critical after this time, if lists fail too.
CRITICAL_AFTER = timedelta(minutes=3)
_STALLED_HINT = CODES[Code.WATCH_STALLED].remedy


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
        self._failing_since: datetime | None = None
        self._check_count = 0
        #: The API server's resourceVersion of each kind at the last check.
        self._versions: dict[Kind, str] = {}

    async def run(self, watches: Watches) -> None:
        """Check periodically, until cancelled."""
        while True:
            await asyncio.sleep(RECHECK_INTERVAL_SECONDS if self._failing_since else CHECK_INTERVAL_SECONDS)
            await self.check(watches)

    async def check(self, watches: Watches) -> None:
        """Check all watches once, and relist the stale scopes."""
        self._check_count += 1
        delivered = watches.pop_delivered_versions()
        scopes = sorted(self._cache.list_versions)
        checks = []
        for kind in {kind for kind, _ in scopes}:
            kind_scopes = [scope for scope in scopes if scope[0] == kind]
            checks.append(self._check_kind(kind_scopes, delivered, watches))
        results = await asyncio.gather(*checks)
        list_errors = [error for errors, _ in results for error in errors]
        watch_errors = [error for _, errors in results for error in errors]
        self._update_findings(list_errors + watch_errors, lists_failed=bool(list_errors))

    async def _check_kind(
        self, scopes: list[Scope], delivered: Mapping[Scope, str], watches: Watches
    ) -> tuple[list[KubernetesError], list[KubernetesError]]:
        """Check the watches of `scopes`, which all have the same kind, and restart the stale ones.

        `delivered` has the latest resourceVersion that each watch delivered since the previous check. A scope
        is suspect if its watch was silent or is behind, or if the previous check failed. Its cached objects
        are then compared with a fresh list.

        Returns the errors of the list requests, and the errors of the watches.
        """
        kind, _ = scopes[0]
        sampled = scopes[self._check_count % len(scopes)]  # round-robin
        previous_version = self._versions.pop(kind, "0")
        suspect = [
            scope
            for scope in scopes
            if self._failing_since
            or scope not in delivered
            or is_newer_version(previous_version, delivered[scope])
        ]
        to_compare = set(suspect)
        # Bookmarks may get through while events are lost, so the sampled scope is always compared if small.
        if len(self._cache.objects_in(sampled)) <= PAGE_SIZE:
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
                watches.restart(scope)
                watch_errors.append(
                    KubernetesError(
                        f"watch {resource_path(*scope)}", "the watch missed a change", hint=_STALLED_HINT
                    )
                )
        try:
            if not to_compare:
                self._versions[kind] = await self._api.current_resource_version(*sampled)
            if not (list_errors or watch_errors):
                await self._probe_watch(suspect)
        except KubernetesError as error:
            watch_errors.append(error)
        return list_errors, watch_errors

    async def _is_stale(self, scope: Scope) -> bool:
        """Return whether the cache misses a change that a list shows, even after a grace period."""
        cached_before = self._cached_versions(scope)
        version, listed = await self._api.list_versions(*scope, label_selector_for(scope))
        self._versions[scope[0]] = version
        cached = self._cached_versions(scope)
        differing = [
            uid
            for uid, listed_version in listed.items()
            if is_newer_version(listed_version, cached.get(uid, "0"))
        ]
        differing += (cached_before.keys() & cached.keys()) - listed.keys()
        if not differing:
            return False
        await asyncio.sleep(EVENT_GRACE_SECONDS)
        cached_later = self._cached_versions(scope)
        return any(cached_later.get(uid) == cached.get(uid) for uid in differing)

    def _cached_versions(self, scope: Scope) -> dict[str, str]:
        return {
            uid: body["metadata"]["resourceVersion"] for uid, body in self._cache.objects_in(scope).items()
        }

    async def _probe_watch(self, scopes: list[Scope]) -> None:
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
                    async with asyncio.timeout(FIRST_EVENT_TIMEOUT_SECONDS):
                        if await anext(events, None):
                            return
                except TimeoutError:
                    pass
                finally:
                    await events.aclose()
                raise KubernetesError(
                    f"watch {resource_path(*scope)}", "the watch delivers no events", hint=_STALLED_HINT
                )

    def _update_findings(self, errors: list[KubernetesError], *, lists_failed: bool) -> None:
        """Update `findings` from the errors of one check. Without errors, it is cleared.

        The first error of an outage is reported immediately, and becomes a finding after `FINDING_AFTER`.
        `lists_failed` means that polling fails as well as watching, which makes the finding critical after
        `CRITICAL_AFTER`.
        """
        if not errors:
            self._failing_since = None
            self.findings = ()
            return
        now = self._clock.now()
        error = errors[0]
        if self._failing_since is None:
            self._report(error)
            self._failing_since = now
        since = self._failing_since
        if now - since >= FINDING_AFTER:
            effect = "changes are not detected" if lists_failed else "changes are detected late, by polling"
            message = f"{effect}: {error.summary}"
            critical = lists_failed and now - since >= CRITICAL_AFTER
            self.findings = (
                build_finding(Code.WATCH_STALLED, since, message, critical=critical, remedy=error.hint),
            )
