"""The operator's leader when CRDs come and go or watches miss changes, against an in-memory API."""

import asyncio
import io

import pytest
from aiohttp import web
from tests.adapters.kubernetes.api.in_memory import ApiInMemory, client_of, served
from tests.adapters.kubernetes.runtime.site import NAME, NAMESPACE, cluster
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTERS, Kind, KubernetesApi
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.system import SystemClock
from bao_backup.managers.leader import DataRestoredError, OperatorLeader
from bao_backup.managers.logs import LineLog

#: The timeout of every wait, in seconds.
TIMEOUT = 120


class WatchedApi:
    """An in-memory API with watches. A watch sends no events, and closes when its CRD is deleted."""

    def __init__(self) -> None:
        self.objects = ApiInMemory()
        #: Whether the CRD of clusters is installed.
        self.installed = True
        self.watched = 0
        #: Whether a watch of clusters fails at once with 410 Gone, until the next list request.
        self.expired = False
        #: The groups whose CRDs are not installed.
        self.missing = {"kubebao.org"}

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer a request."""
        parts = [part for part in request.path.split("/") if part]
        if self.missing & set(parts):
            return web.json_response(failure(404), status=404)
        if parts[-1] == CLUSTERS[1] and not self.installed:
            return web.json_response(failure(404, message="404 page not found"), status=404)
        if request.query.get("watch") == "true":
            return await self._watch(request, parts[-1])
        self.expired &= parts[-1] != CLUSTERS[1]
        return await self.objects.handle(request)

    async def _watch(self, request: web.BaseRequest, plural: str) -> web.StreamResponse:
        if self.expired and plural == CLUSTERS[1]:
            return web.json_response(failure(410), status=410)
        response = web.StreamResponse()
        await response.prepare(request)
        if plural != CLUSTERS[1]:
            await asyncio.sleep(TIMEOUT)
            return response
        self.watched += 1
        await until(lambda: not self.installed)
        return response


async def until(what: object) -> None:
    """Wait until `what()` is true."""
    assert callable(what)
    async with asyncio.timeout(TIMEOUT):
        while not what():  # noqa: ASYNC110 - another task makes it so
            await asyncio.sleep(0.02)


def leader_of(client: KubernetesApi, log: io.StringIO, *, check_data_every: float = 300) -> OperatorLeader:
    """A leader that manages one namespace."""
    return OperatorLeader(
        client,
        [NAMESPACE],
        options=JobOptions(image="registry.example/bao-backup:1"),
        clock=SystemClock(),
        log=LineLog("text", stream=log),
        max_runs=0,
        data_check_interval=check_data_every,
    )


def test_the_leader_raises_data_restored_error_when_the_api_server_has_older_data() -> None:
    """The leader must check, since open watches may report nothing for days after an etcd restore."""
    api = WatchedApi()
    api.objects.put(CLUSTERS, cluster())

    async def whole() -> None:
        async with served(api.handle) as url, client_of(url, seconds=TIMEOUT) as client:
            leader = leader_of(client, io.StringIO(), check_data_every=0.05)
            await leader.begin()
            managing = asyncio.create_task(leader.manage())
            await until(lambda: api.watched == 1)
            await asyncio.sleep(0.5)
            assert not managing.done()
            api.objects.restore_data()
            async with asyncio.timeout(TIMEOUT):
                with pytest.raises(DataRestoredError):
                    await managing

    asyncio.run(whole())


def test_the_leader_logs_a_deleted_crd_and_resumes_when_it_is_reinstalled() -> None:
    """It logs `KubernetesMissing`, and then manages the new CRD's clusters."""
    api, log = WatchedApi(), io.StringIO()
    kind: Kind = CLUSTERS
    api.objects.put(kind, cluster())

    async def whole() -> None:
        async with served(api.handle) as url, client_of(url, seconds=TIMEOUT) as client:
            leader = leader_of(client, log)
            await leader.begin()
            managing = asyncio.create_task(leader.manage())
            await until(lambda: api.watched == 1)
            api.installed = False
            await until(lambda: "KubernetesMissing" in log.getvalue())
            api.objects.remove(kind, NAMESPACE, NAME)
            again = cluster()
            api.objects.put(kind, again | {"metadata": again["metadata"] | {"name": "new"}})
            api.installed = True
            await until(lambda: api.watched == 2)
            await until(lambda: [each.name for each in leader.cluster_metrics()] == ["new"])
            assert not managing.done()
            managing.cancel()
            await asyncio.gather(managing, return_exceptions=True)

    asyncio.run(whole())
    assert "openbaoclusters" in next(
        line for line in log.getvalue().splitlines() if "KubernetesMissing" in line
    )


def test_a_cluster_deleted_before_the_watch_starts_is_dropped_after_a_relist() -> None:
    """The deletion event has expired, and the manager is idle, so no failed write reveals it either."""
    api = WatchedApi()
    api.objects.put(CLUSTERS, cluster())

    async def whole() -> None:
        async with served(api.handle) as url, client_of(url, seconds=TIMEOUT) as client:
            leader = leader_of(client, io.StringIO())
            await leader.begin()
            await leader.source.reconcile(api.objects.all(CLUSTERS)[0]["metadata"]["uid"])
            api.objects.remove(CLUSTERS, NAMESPACE, NAME)
            api.expired = True
            assert len(leader.cluster_metrics()) == 1
            writes = api.objects.request_summaries("PATCH")
            managing = asyncio.create_task(leader.manage())
            await until(lambda: not leader.cluster_metrics())
            assert api.objects.request_summaries("PATCH") == writes
            await until(lambda: api.watched == 1)
            managing.cancel()
            await asyncio.gather(managing, return_exceptions=True)

    asyncio.run(whole())


def test_an_api_group_installed_after_the_start_is_watched_and_logged_once(monkeypatch) -> None:
    monkeypatch.setattr("bao_backup.managers.leader.RELIST_DELAY", 0.1)
    api, log = WatchedApi(), io.StringIO()
    api.objects.put(CLUSTERS, cluster())

    async def whole() -> None:
        async with served(api.handle) as url, client_of(url, seconds=TIMEOUT) as client:
            leader = leader_of(client, log, check_data_every=0.05)
            await leader.begin()
            managing = asyncio.create_task(leader.manage())
            await until(lambda: api.watched == 1)
            api.missing.clear()
            await until(lambda: api.watched == 2)
            assert not managing.done()
            managing.cancel()
            await asyncio.gather(managing, return_exceptions=True)

    asyncio.run(whole())
    assert log.getvalue().count("CrdInstalled: openbaoclusters of kubebao.org/v1alpha1 are now served") == 1
