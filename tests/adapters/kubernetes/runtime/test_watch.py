"""Watches under rare faults. `tests/cluster/operator` covers the usual ones with a real API server."""

import asyncio
import json
from contextlib import asynccontextmanager

import pytest
from aiohttp import web
from tests.adapters.kubernetes.api.in_memory import ApiInMemory, served
from tests.adapters.kubernetes.runtime.site import NAME, NAMESPACE, cluster
from tests.harness.kubernetes.api_rules import failure
from tests.managers.test_leader import TIMEOUT, until

from bao_backup.adapters.kubernetes.api import client
from bao_backup.adapters.kubernetes.api.client import CLUSTERS, RESTORES, KubernetesApi, resource_path
from bao_backup.adapters.kubernetes.api.connection import connect, open_client
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.runtime import watch
from bao_backup.core.errors.base import InternalError

CUT, END = "cut", "end"


class Scene:
    """A cache with one cluster, and a server with scripted responses to watches.

    Each watch of clusters gets the next item of `answers`: a status code, or a body in pieces.
    """

    def __init__(self, folder):
        self.folder = folder
        self.objects = ApiInMemory()
        self.listed = self.objects.put(CLUSTERS, cluster())
        self.cache = ObjectCache(lambda _: None, lambda _: None)
        self.answers = []
        #: The version at which each watch of clusters started, and the paths of the open watches.
        self.since, self.open = [], []
        self.relist_requests, self.reported, self.opened = [], [], 0

    async def _handle(self, request):
        if "kubebao.org" in request.path:
            return web.json_response(failure(404), status=404)
        if "watch" not in request.query:
            return await self.objects.handle(request)
        self.opened += 1
        answer = []
        if request.path.endswith(CLUSTERS[1]):
            self.since.append(request.query["resourceVersion"])
            answer = self.answers.pop(0) if self.answers else []
        if isinstance(answer, int):
            return web.json_response(failure(answer), status=answer)
        response = web.StreamResponse()
        await response.prepare(request)
        for piece in answer:
            if piece == CUT:
                request.transport.close()
            if piece in (CUT, END):
                return response
            await response.write(piece)
            await asyncio.sleep(0.01)
        self.open.append(request.path)
        await until(lambda: request.transport is None)
        self.open.remove(request.path)
        return response

    @asynccontextmanager
    async def watching(self, namespaces=(NAMESPACE,)):
        """List and watch the namespaces. Yield a function that relists them, or other namespaces."""
        async with served(self._handle) as url:
            config = {
                "current-context": "c",
                "contexts": [{"name": "c", "context": {"cluster": "c"}}],
                "clusters": [{"name": "c", "cluster": {"server": url}}],
            }
            (self.folder / "config").write_text(json.dumps(config))
            connection = open_client(await connect(str(self.folder / "config")))
            async with connection, asyncio.TaskGroup() as tasks:
                api = KubernetesApi(connection, timeout=TIMEOUT)
                watches = watch.Watches(
                    api, self.cache, lambda: self.relist_requests.append(1), self.reported.append
                )

                async def list_again(wanted=namespaces):
                    await self.cache.relist(api, wanted)
                    watches.sync_scopes(tasks)

                await list_again()
                yield list_again
                self.cache.list_versions, self.cache.denied_scopes = {}, ()
                watches.sync_scopes(tasks)

    def run(self, *answers, wait):
        """Serve these responses to watches of clusters until `wait()` is true."""
        self.answers = list(answers)

        async def whole():
            async with self.watching():
                await until(wait)

        asyncio.run(whole())

    def event(self, change, version, **fields):
        """Return the line of a watch event about the cluster."""
        metadata = self.listed["metadata"] | {"resourceVersion": version}
        return (
            json.dumps({"type": change, "object": self.listed | fields | {"metadata": metadata}}).encode()
            + b"\n"
        )

    def lists(self):
        """Return how often clusters were listed after the initial list."""
        return self.objects.request_summaries().count(("GET", CLUSTERS[1])) - 1

    def version(self):
        """Return the resourceVersion of the cached cluster."""
        return self.cache.find_cluster_by_name(NAMESPACE, NAME).resource_version


@pytest.fixture
def scene(tmp_path, monkeypatch):
    """Return a scene whose watches back off in two short steps."""
    monkeypatch.setattr(watch, "BACKOFF_SECONDS", (0.001, 0.001))
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    return Scene(tmp_path)


@pytest.mark.parametrize("end", [END, CUT])
def test_a_watch_cut_mid_event_resumes_from_the_last_complete_event(scene, end):
    """A bookmark advances the version to resume from, but does not change the cache."""
    half = scene.event("DELETED", "400")[:-20]
    pieces = [scene.event("MODIFIED", "200") + scene.event("BOOKMARK", "300") + half, end]
    scene.run(pieces, wait=lambda: len(scene.since) == 2)
    assert scene.since == [scene.listed["metadata"]["resourceVersion"], "300"]
    assert (scene.version(), scene.relist_requests, scene.reported) == ("200", [], [])


def test_a_large_watch_event_that_arrives_in_pieces_is_applied(scene):
    """An object may be larger than 1 MiB."""
    line = scene.event("MODIFIED", "200", padding="x" * 1_500_000)
    scene.run([line[:7], line[7:-1], b"\n\n"], wait=lambda: scene.version() == "200")
    assert (len(scene.since), scene.relist_requests) == (1, [])


def test_an_idle_watch_is_reopened_from_the_same_version_without_a_relist(scene, monkeypatch):
    """A proxy may drop a connection silently."""
    monkeypatch.setattr(client, "WATCH_IDLE_SECONDS", 0.01)
    monkeypatch.setattr(client, "MIN_WATCH_SECONDS", 0)
    scene.run(wait=lambda: len(scene.since) > 4)
    assert (len(set(scene.since)), scene.lists(), scene.reported) == (1, 0, [])


ERROR = json.dumps({"type": "ERROR", "object": failure(500)}).encode() + b"\n"


@pytest.mark.parametrize("answer", [404, 410, [ERROR], [b"<html>\n"], [b"[" * 20_000 + b"\n"]], ids=range(5))
def test_a_watch_that_cannot_be_resumed_relists_its_own_kind_and_namespace(scene, answer):
    """Resuming from the same version would fail again. Other watches stay open, and other objects cached.

    Only a 404 also requests a relist of everything.
    """
    scene.answers = [answer]
    elsewhere = cluster()
    elsewhere["metadata"] |= {"namespace": "other", "uid": "u-other", "resourceVersion": "1"}

    async def whole():
        async with scene.watching():
            scene.cache.store_cluster(elsewhere)
            scene.objects.remove(CLUSTERS, NAMESPACE, NAME)
            new = scene.objects.put(
                CLUSTERS, cluster() | {"metadata": {"name": "new", "namespace": NAMESPACE}}
            )
            # The failed watch counts as open until the server notices that it was closed.
            await until(lambda: scene.opened > 3 and len(scene.open) == 3)
            assert scene.since[1:] == [new["metadata"]["resourceVersion"]]
            assert set(scene.cache.clusters) == {new["metadata"]["uid"], "u-other"}

    asyncio.run(whole())
    assert (scene.opened, scene.lists(), scene.reported) == (4, 1, [])
    assert len(scene.relist_requests) == (answer == 404)


@pytest.mark.parametrize(
    ("answers", "reasons", "lists", "lists_of_all"),
    [
        ([502, 502, 403, 403], [], 0, 0),
        ([401] * 3, ["KubernetesDenied"], 0, 0),
        ([403] * 31, ["KubernetesDenied"], 2, 2),
        ([429] * 31, ["KubernetesFailed"], 2, 0),
        ([400] * 16, ["KubernetesRefused"], 3, 0),
        ([[END]] * 16, ["KubernetesUnreachable"], 1, 0),
        ([[b'{"type": ', CUT]] * 3, ["KubernetesUnreachable"], 0, 0),
    ],
)
def test_a_failing_watch_recovers_and_a_persistent_failure_is_reported_once(
    scene, monkeypatch, answers, reasons, lists, lists_of_all
):
    """An error that occurs only twice in a row is not reported.

    During a long failure, occasional lists stand in for the watch.
    """
    monkeypatch.setattr(client, "MIN_WATCH_SECONDS", TIMEOUT)
    scene.run(*answers, [scene.event("MODIFIED", "200")], wait=lambda: scene.version() == "200")
    assert [each.reason for each in scene.reported] == reasons
    assert (scene.lists(), len(scene.relist_requests)) == (lists, lists_of_all)


def test_a_restore_crd_installed_during_the_list_is_watched_in_earlier_namespaces_too(scene):
    async def inject_fault(request):
        first = (
            request.resource == RESTORES[1]
            and scene.objects.request_summaries().count(("GET", RESTORES[1])) == 1
        )
        return (404, failure(404)) if first else None

    async def whole():
        async with scene.watching(("first", NAMESPACE)):
            await until(lambda: resource_path(RESTORES, "first") in scene.open)

    scene.objects.inject_fault = inject_fault
    asyncio.run(whole())
    assert scene.cache.has_restore_crd


@pytest.mark.parametrize("resource", ["jobs", CLUSTERS[1], RESTORES[1]])
def test_a_permission_granted_later_is_noticed_by_polling_and_requests_one_relist(scene, resource):
    """One kind in one namespace is forbidden at first, and can be listed after four refusals."""
    denials = [403] * 4

    async def inject_fault(request):
        denied = denials and (request.namespace, request.resource) == ("late", resource)
        return (denials.pop(), failure(403)) if denied else None

    async def whole():
        async with scene.watching((NAMESPACE, "late")):
            await until(lambda: scene.relist_requests)

    scene.objects.inject_fault = inject_fault
    asyncio.run(whole())
    assert (denials, len(scene.relist_requests)) == ([], 1)


def test_120_open_watches_do_not_block_a_relist_which_closes_the_unneeded_ones(scene):
    """The watches of 40 namespaces must leave connections free for other calls."""
    namespaces = [f"team-{number}" for number in range(40)]

    async def whole():
        async with scene.watching(namespaces) as list_again:
            await until(lambda: len(scene.open) == 120)
            await list_again(namespaces[:1])
            await until(lambda: len(scene.open) == 3)

    asyncio.run(whole())
    assert len(scene.since) == 40


def test_an_unexpected_exception_in_a_watch_is_raised_as_an_internal_error(scene):
    """The manager must exit instead of continuing without its watch."""
    with pytest.RaisesGroup(InternalError):
        scene.run([b'{"type": "ADDED", "object": {}}\n'], wait=lambda: False)
