"""The cache's staleness check on a real API server, behind a proxy that drops all watch events."""

import asyncio

import pytest
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.managers.test_leader import until

from bao_backup.adapters.kubernetes.api.client import KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import connect, open_client
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.runtime import staleness
from bao_backup.adapters.kubernetes.runtime.watch import Watches

pytestmark = pytest.mark.servers


def test_if_watches_deliver_no_events_the_cache_is_refreshed_and_a_finding_is_raised(site, monkeypatch):
    """The operator's staleness check raises WatchStalled, which clears when events flow again.

    The chart's permissions suffice.
    """
    site.add()
    cache, clock, errors = ObjectCache(lambda _: None, lambda _: None), HandClock(), []
    monkeypatch.setattr(staleness, "EVENT_GRACE_SECONDS", 0)

    async def whole():
        connection = await connect(str(site.proxy.kubeconfig(site.folder / "config")))
        async with open_client(connection) as client, asyncio.TaskGroup() as tasks:
            api = KubernetesApi(client)
            watches = Watches(api, cache, lambda: None, errors.append)
            checker = staleness.StalenessCheck(api, cache, clock, errors.append)

            async def check(first_event_within):
                monkeypatch.setattr(staleness, "FIRST_EVENT_TIMEOUT_SECONDS", first_event_within)
                clock.advance(60)
                await checker.check(watches)
                return [each.code for each in checker.findings]

            await cache.relist(api, [site.namespace])
            watches.sync_scopes(tasks)
            assert (await check(60), errors) == ([], [])
            loss = site.proxy.lose_events(lambda _: True)
            site.add("new")
            site.trigger_backup()
            assert await check(1) == []
            await until(lambda: cache.find_cluster_by_name(site.namespace, "new"))
            assert cache.find_cluster_by_name(site.namespace, "bao").trigger == "now"
            assert await check(1) == ["WatchStalled"]
            loss.remove()
            assert await check(60) == []
            cache.list_versions = {}
            watches.sync_scopes(tasks)

    asyncio.run(whole())
