"""Finds out whether the cache is stale, repairs it, and makes a lasting cause a finding.

An open watch proves nothing: a proxy may hold its events back, and an API server need not send bookmarks.
So the cache is compared with lists of versions. A watch that has delivered the API server's version of the
last check spares a long list.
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

#: Seconds between two checks, and while something is wrong. Bookmarks come each minute, and a change must be
#: seen by the second check after it.
CHECK_EVERY, TROUBLED_EVERY = 75.0, 30.0
#: Seconds for an event to arrive, on an open watch and on a new one.
GRACE, FIRST_EVENT_WITHIN = 5.0, 10.0
#: Trouble is a finding after the first time, and critical after the second if lists fail, too.
LASTING, BLIND = timedelta(seconds=60), timedelta(minutes=3)
_HINT = CODES[Code.WATCH_STALLED].remedy


class StalenessCheck:
    """Checks the watches. While they deliver, a check costs one request for each kind.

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
        #: The API server's version of each kind at the last check.
        self._versions: dict[Kind, str] = {}

    async def run(self, watches: Watches) -> None:
        """Check until this is cancelled."""
        while True:
            await asyncio.sleep(TROUBLED_EVERY if self._troubled_since else CHECK_EVERY)
            await self.check(watches)

    async def check(self, watches: Watches) -> None:
        """Check once, and have what is stale listed again."""
        self._checks += 1
        delivered, scopes = watches.take_delivered(), sorted(self._cache.listed_at)
        by_kind = ([scope for scope in scopes if scope[0] == kind] for kind in {kind for kind, _ in scopes})
        results = await asyncio.gather(*(self._check_kind(each, delivered, watches) for each in by_kind))
        unlisted = [error for errors, _ in results for error in errors]
        self._note([*unlisted, *(error for _, errors in results for error in errors)], blind=bool(unlisted))

    async def _check_kind(
        self, scopes: list[Scope], delivered: Mapping[Scope, str], watches: Watches
    ) -> tuple[list[KubernetesError], list[KubernetesError]]:
        """Returns the errors of its lists, and those of its watches."""
        kind, turn = scopes[0][0], scopes[self._checks % len(scopes)]
        known = self._versions.pop(kind, "0")
        unproven = [
            scope
            for scope in scopes
            if self._troubled_since or scope not in delivered or is_newer(known, delivered[scope])
        ]
        # Bookmarks may pass where events are lost, so a short list is compared in any case.
        compared = {*unproven, *([turn] if len(self._cache.objects_in(turn)) <= PAGE else [])}
        results = await asyncio.gather(*map(self._is_stale, compared), return_exceptions=True)
        unlisted, deaf = [], []
        for scope, stale in zip(compared, results, strict=True):
            if isinstance(stale, KubernetesError):
                unlisted.append(stale)
            elif isinstance(stale, BaseException):
                raise stale
            elif stale:
                watches.list_again(scope)
                deaf.append(
                    KubernetesError(f"watch {path_of(*scope)}", "the watch missed a change", hint=_HINT)
                )
        try:
            if not compared:
                self._versions[kind] = await self._api.data_version(*turn)
            if not (unlisted or deaf):
                await self._try_watch(unproven)
        except KubernetesError as error:
            deaf.append(error)
        return unlisted, deaf

    async def _is_stale(self, scope: Scope) -> bool:
        """Whether the cache lacks a change that the API server lists, also after the time for its event."""
        before = self._cached(scope)
        version, listed = await self._api.versions(*scope, selector_of(scope))
        self._versions[scope[0]] = version
        cached = self._cached(scope)
        differing = [uid for uid, each in listed.items() if is_newer(each, cached.get(uid, "0"))]
        differing += (before.keys() & cached.keys()) - listed.keys()
        if not differing:
            return False
        await asyncio.sleep(GRACE)
        later = self._cached(scope)
        return any(later.get(uid) == cached.get(uid) for uid in differing)

    def _cached(self, scope: Scope) -> dict[str, str]:
        return {
            uid: each["metadata"]["resourceVersion"] for uid, each in self._cache.objects_in(scope).items()
        }

    async def _try_watch(self, scopes: list[Scope]) -> None:
        """Raise a KubernetesError unless a new watch of one object tells of it, as it must at once."""
        for scope in scopes:
            for body in self._cache.objects_in(scope).values():
                namespace, name = body["metadata"]["namespace"], body["metadata"]["name"]
                only = f"metadata.namespace={namespace},metadata.name={name}"
                events = self._api.watch(*scope, "0", fieldSelector=only)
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
        if not errors:
            self._troubled_since, self.findings = None, ()
            return
        now, error = self._clock.now(), errors[0]
        if self._troubled_since is None:
            self._report(error)
        since = self._troubled_since = self._troubled_since or now
        if now - since >= LASTING:
            effect = "changes are not detected" if blind else "changes are detected late, by polling"
            message, critical = f"{effect}: {error.summary}", blind and now - since >= BLIND
            self.findings = (found(Code.WATCH_STALLED, since, message, critical=critical, remedy=error.hint),)
