"""A cache that misses watch events is repaired, and a persistent cause becomes a finding."""

import asyncio
import json

import pytest
from aiohttp import web
from tests.adapters.kubernetes.api.in_memory import client_of, served
from tests.adapters.kubernetes.job_outcome.jobs import active_job, complete_job
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.adapters.kubernetes.runtime.site import NAME, NAMESPACE, Site, cluster
from tests.harness.kubernetes.api_rules import failure
from tests.managers.test_leader import TIMEOUT, until

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, JOBS
from bao_backup.adapters.kubernetes.api.objects import TRIGGER_ANNOTATION
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.job_outcome.outcome import is_finished
from bao_backup.adapters.kubernetes.runtime import staleness
from bao_backup.adapters.kubernetes.runtime.watch import Watches


class Scene(Site):
    """A cache whose watches get no events, and only the bookmarks that a test sends."""

    def __init__(self):
        super().__init__()
        self.put_job(active_job())
        self.cache, self.clock = ObjectCache(lambda _: None, lambda _: None), HandClock()
        #: Whether a new watch that asks for the existing objects receives them.
        self.streams = True
        self.open, self.reported = [], []

    async def _handle(self, request):
        if "kubebao.org" in request.path:
            return web.json_response(failure(404), status=404)
        if "watch" not in request.query:
            return await self.server.handle(request)
        response = web.StreamResponse()
        await response.prepare(request)
        if request.query["resourceVersion"] != "0":
            self.open.append(response)
            await until(lambda: request.transport is None)
        elif self.streams:
            await response.write(json.dumps({"type": "ADDED", "object": {}}).encode() + b"\n")
        else:
            await until(lambda: request.transport is None)
        return response

    async def bookmark(self, version):
        """Send a bookmark on each open watch, and wait until all have arrived."""
        event = {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": str(version)}}}
        for response in self.open:
            await response.write(json.dumps(event).encode() + b"\n")
        await until(lambda: len(self.watches._delivered_versions) == 3)

    async def check(self, times=1):
        """Run the staleness check `times` times, a minute apart. Return the severities of the findings."""
        for _ in range(times):
            self.clock.advance(60)
            await self.checker.check(self.watches)
        return [each.severity for each in self.checker.findings]

    def run(self, work):
        """Run `work` while the watches are open."""

        async def whole():
            async with (
                served(self._handle) as url,
                client_of(url, seconds=TIMEOUT) as api,
                asyncio.TaskGroup() as tasks,
            ):
                self.watches = Watches(api, self.cache, lambda: None, self.reported.append)
                self.checker = staleness.StalenessCheck(api, self.cache, self.clock, self.reported.append)
                await self.cache.relist(api, [NAMESPACE])
                self.watches.sync_scopes(tasks)
                await until(lambda: len(self.open) == 3)
                await work()
                self.cache.list_versions = {}
                self.watches.sync_scopes(tasks)

        asyncio.run(whole())


@pytest.fixture
def scene(monkeypatch):
    """Return a scene without a grace period: an event that has not arrived yet counts as missed."""
    monkeypatch.setattr(staleness, "EVENT_GRACE_SECONDS", 0)
    monkeypatch.setattr(staleness, "FIRST_EVENT_TIMEOUT_SECONDS", TIMEOUT)
    return Scene()


def named(name, **metadata):
    """Return a cluster object with this name and further metadata."""
    return cluster() | {"metadata": {"namespace": NAMESPACE, "name": name, **metadata}}


CHANGES = {
    "document": (
        lambda s: s.server.put(CLUSTERS, named("new")),
        lambda c: c.find_cluster_by_name(NAMESPACE, "new"),
    ),
    "trigger": (
        lambda s: s.put(named(NAME, annotations={TRIGGER_ANNOTATION: "now"})),
        lambda c: c.find_cluster_by_name(NAMESPACE, NAME).trigger,
    ),
    "deletion": (lambda s: s.server.remove(CLUSTERS, NAMESPACE, NAME), lambda c: not c.clusters),
    "job": (lambda s: s.put_job(complete_job()), lambda c: any(map(is_finished, c.jobs.all()))),
}


@pytest.mark.parametrize("bookmarks", [False, True])
@pytest.mark.parametrize("what", CHANGES)
def test_a_change_that_the_watch_missed_reaches_the_cache_after_the_first_check(scene, what, bookmarks):
    """A periodic check compares the operator's cache with the Kubernetes API.

    A single missed change is logged, but is not a finding.
    """
    change, seen = CHANGES[what]

    async def work():
        change(scene)
        if bookmarks:
            await scene.bookmark(1000)
        assert not seen(scene.cache)
        assert await scene.check() == []
        await until(lambda: seen(scene.cache))
        assert await scene.check(2) == []

    scene.run(work)
    assert [each.why for each in scene.reported] == ["the watch missed a change"]


def test_quiet_watches_without_bookmarks_cause_no_finding_and_three_lists_per_check(scene):
    """An API server need not send bookmarks.

    Each check for a stale cache lists the versions of clusters, restores and Jobs.
    """

    async def work():
        scene.server.requests.clear()
        assert await scene.check(4) == []

    scene.run(work)
    assert (len(scene.server.requests), scene.reported) == (4 * 3, [])


def test_a_watch_that_delivers_nothing_becomes_a_warning_even_if_nothing_changes(scene, monkeypatch):
    """The finding becomes critical when lists fail too, and clears when events arrive again."""

    async def work():
        scene.streams = False
        monkeypatch.setattr(staleness, "FIRST_EVENT_TIMEOUT_SECONDS", 0.01)
        assert [await scene.check(), await scene.check(), await scene.check(3)] == [
            [],
            ["warning"],
            ["warning"],
        ]
        assert "the watch delivers no events" in scene.checker.findings[0].message
        scene.failing("GET", JOBS[1], 503)
        assert await scene.check() == ["critical"]
        scene.well()
        scene.streams = True
        monkeypatch.setattr(staleness, "FIRST_EVENT_TIMEOUT_SECONDS", TIMEOUT)
        assert await scene.check() == []

    scene.run(work)


def test_objects_that_exceed_one_page_are_relisted_only_if_their_watch_lags_behind(scene, monkeypatch):
    """Otherwise the check for a stale cache only asks for the current resourceVersion.

    A proxy that delays everything still delivers bookmarks, but old ones.
    """
    monkeypatch.setattr(staleness, "PAGE_SIZE", -1)

    async def work():
        version = scene.server._newest
        scene.server.put(CLUSTERS, named("new"))
        scene.server.requests.clear()
        await scene.bookmark(version)
        await scene.check()
        assert [each.path.partition("?")[2] for each in scene.server.requests] == ["limit=1"] * 3
        await scene.bookmark(version)
        await scene.check()
        await until(lambda: scene.cache.find_cluster_by_name(NAMESPACE, "new"))

    scene.run(work)
