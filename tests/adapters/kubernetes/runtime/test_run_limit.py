"""The limit on runs at once holds, whatever happens while a status is written."""

import asyncio

import pytest
from msgspec.structs import replace
from tests.adapters.kubernetes.job_outcome.jobs import START
from tests.adapters.kubernetes.runtime.site import NAMESPACE, OUR_LOCK, UNDER_WAY, Site, cluster
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import CLUSTERS
from bao_backup.adapters.kubernetes.runtime.run_limit import IN_DOUBT_SECONDS
from bao_backup.core.documents.status import BackupStatus, WaitingSlot
from bao_backup.core.errors.kubernetes import KubernetesError

WAITS = BackupStatus(waiting=WaitingSlot(slot=START, reason="TooManyRuns", message="full"))
OVER = BackupStatus(attempt=replace(UNDER_WAY.attempt, settled=True))


async def save(site, status):
    """Save the status of the site's cluster."""
    return await site.runtime.save(site.uid, await site.version(), status, OUR_LOCK)


async def queue_another(site):
    """Add a cluster that waits for a place. Returns its uid."""
    other = cluster()
    other["metadata"]["name"] = "other"
    stored = site.server.put(CLUSTERS, other)
    site.runtime.cache.store_cluster(stored)
    uid, version = stored["metadata"]["uid"], stored["metadata"]["resourceVersion"]
    assert await site.runtime.save(uid, version, WAITS, None)
    return uid


async def has_room(site, uid):
    """Whether this cluster may start a run."""
    return (await site.runtime.observe(uid))[0].has_capacity


@pytest.mark.parametrize(("before", "after", "room"), [(WAITS, UNDER_WAY, False), (UNDER_WAY, OVER, True)])
def test_a_listing_during_a_write(before, after, room):
    """The listing shows the older status. It must neither free a place that is taken, nor take a free one."""

    async def work(site):
        assert await save(site, before)
        other = await queue_another(site)
        arrived, listed = asyncio.Event(), asyncio.Event()

        async def hold(request):
            if request.method == "PATCH":
                arrived.set()
                await listed.wait()

        site.server.inject_fault = hold
        saving = asyncio.create_task(save(site, after))
        await arrived.wait()
        await site.runtime.initial_sync([NAMESPACE])
        listed.set()
        assert await saving
        assert await has_room(site, other) is room

    Site(most_runs=1).run(work)


def test_a_write_whose_answer_was_lost():
    """The attempt is stored, so it counts."""

    async def work(site):
        async def lose(request):
            site.well()
            site.server._answer(request)
            return 504, failure(504)

        assert await save(site, WAITS)
        other = await queue_another(site)
        site.server.inject_fault = lose
        with pytest.raises(KubernetesError):
            await save(site, UNDER_WAY)
        await site.see()
        assert not await has_room(site, other), "also before the watch tells of it"
        site.runtime.cache.store_cluster(site.there())
        assert (await site.see()).status.attempt == UNDER_WAY.attempt
        assert not await has_room(site, other)

    Site(most_runs=1).run(work)


def test_a_cluster_that_cannot_be_written_gives_its_place_back():
    """Nobody knows whether its status is stored. Its retries do not keep the others out for good."""

    async def work(site):
        async def fail(_):
            return 504, failure(504)

        other = await queue_another(site)
        site.server.inject_fault = fail
        site.runtime._limit.remove(other)
        for _ in range(2):
            with pytest.raises(KubernetesError):
                await save(site, UNDER_WAY)
            assert not await has_room(site, other)
            site.runtime._clock.advance(IN_DOUBT_SECONDS * 0.6)
        await site.see()
        assert await has_room(site, other)

    Site(most_runs=1).run(work)


def test_an_end_that_was_not_written_keeps_its_place():
    """The stored attempt is still under way, so the next in the queue must wait."""

    async def work(site):
        assert await save(site, UNDER_WAY)
        other = await queue_another(site)
        site.failing("PATCH", "openbaoclusters", 503)
        with pytest.raises(KubernetesError):
            await save(site, OVER)
        assert not await has_room(site, other)

    Site(most_runs=1).run(work)
