"""The limit on concurrent runs holds, whatever happens while a status is being written."""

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
    """Add a cluster that is waiting for capacity, and return its uid."""
    other = cluster()
    other["metadata"]["name"] = "other"
    stored = site.server.put(CLUSTERS, other)
    site.runtime.cache.store_cluster(stored)
    uid, version = stored["metadata"]["uid"], stored["metadata"]["resourceVersion"]
    assert await site.runtime.save(uid, version, WAITS, None)
    return uid


async def has_room(site, uid):
    """Return whether the cluster `uid` may start a run."""
    return (await site.runtime.observe(uid))[0].has_capacity


@pytest.mark.parametrize(("before", "after", "room"), [(WAITS, UNDER_WAY, False), (UNDER_WAY, OVER, True)])
def test_a_relist_during_a_status_write_neither_frees_nor_uses_up_run_capacity(before, after, room):
    """The relist still shows the older status, but the status that is being written decides.

    With a limit of one run, a second cluster must wait if that status starts a run, and may start if it ends
    one.
    """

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


def test_an_attempt_stored_despite_a_504_response_counts_against_the_run_limit():
    """The API server stores the status of a starting backup, but responds with 504.

    With a limit of one run at a time, a second cluster must then wait.
    """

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


def test_a_cluster_whose_writes_keep_failing_frees_its_run_capacity_after_a_timeout():
    """At first it counts as running, because its status may have been stored.

    Its retries must not block the other clusters for ever.
    """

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


def test_a_run_whose_end_could_not_be_saved_still_counts_against_the_run_limit():
    """The stored attempt is still in progress, so the next cluster in the queue must wait."""

    async def work(site):
        assert await save(site, UNDER_WAY)
        other = await queue_another(site)
        site.failing("PATCH", "openbaoclusters", 503)
        with pytest.raises(KubernetesError):
            await save(site, OVER)
        assert not await has_room(site, other)

    Site(most_runs=1).run(work)
