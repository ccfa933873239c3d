"""A replica notices in time that it has lost the Lease, and releases the Lease when it stops."""

import asyncio
import time
from collections.abc import Awaitable

from tests.adapters.kubernetes.runtime.lease_site import (
    NAME,
    NAMESPACE,
    Site,
    answering,
    for_one,
    hang,
    run,
    soon,
    trouble_of,
    until,
)

from bao_backup.adapters.kubernetes.api.client import LEASES
from bao_backup.adapters.kubernetes.runtime.leader_election import RENEW_DEADLINE_SECONDS
from bao_backup.core.errors.kubernetes import KubernetesDeniedError, KubernetesError, KubernetesMissingError

# --- losing the Lease --------------------------------------------------------------------------


def test_a_leader_cut_off_from_the_api_gives_up_before_another_replica_takes_over() -> None:
    async def work(site: Site) -> None:
        times: dict[str, float] = {}
        start = site.clock.monotonic()

        async def at_its_end(name: str, what: Awaitable[None]) -> None:
            await what
            times[name] = site.clock.monotonic() - start

        async with site.replica("a") as holder, site.replica("b") as waiter:
            await soon(holder.acquire())
            async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
                site.server.inject_fault = for_one("a", answering(503))
                tasks.create_task(at_its_end("lost", holder.renew_until_lost()))
                tasks.create_task(at_its_end("taken", waiter.acquire()))
                while "taken" not in times:
                    await site.after_tries(2, "b", unless=lambda: "taken" in times)
                    await site.after_tries(2, "a", unless=lambda: "lost" in times)
                    site.clock.advance(0.5)
            assert type(holder.last_error) is KubernetesError
        assert 9.5 <= times["lost"] <= 10.5
        assert 15.0 <= times["taken"] <= 16.5

    run(work)


def test_a_leader_gives_up_at_the_renew_deadline_even_while_a_request_hangs() -> None:
    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            keeping = asyncio.ensure_future(lease.renew_until_lost())
            await site.after_tries(2)
            site.server.inject_fault = hang
            site.clock.advance(RENEW_DEADLINE_SECONDS - 0.3)
            began = time.monotonic()
            await soon(keeping)
            assert time.monotonic() - began < RENEW_DEADLINE_SECONDS / 2

    run(work)


def test_a_few_failed_or_conflicting_renewals_do_not_lose_the_lease() -> None:
    """A restart of the API server, or a concurrent write, causes such failures."""

    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            keeping = asyncio.ensure_future(lease.renew_until_lost())
            for inject_fault in (answering(503, times=3), answering(409, method="PUT", times=3)):
                site.server.inject_fault = inject_fault
                site.clock.advance(RENEW_DEADLINE_SECONDS - 1)
                await site.after_tries(12)
                assert lease.last_error is None
            assert not keeping.done()
            keeping.cancel()

    run(work)


def test_a_leader_gives_up_at_once_when_the_lease_names_another_holder() -> None:
    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            keeping = asyncio.ensure_future(lease.renew_until_lost())
            await site.after_tries(2)
            site.put(holderIdentity="b", renewTime="x", leaseDurationSeconds=15)
            await soon(keeping)
            assert lease.holder == "b"
            assert site.spec()["holderIdentity"] == "b"

    run(work)


def test_a_leader_recreates_a_deleted_lease_and_keeps_leading() -> None:
    """No other replica competes here, since the new Lease would go to the first that notices the deletion."""

    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            keeping = asyncio.ensure_future(lease.renew_until_lost())
            await site.after_tries(2)
            site.server.remove(LEASES, NAMESPACE, NAME)
            await until(lambda: bool(site.spec()))
            assert site.spec()["holderIdentity"] == "a"
            assert not keeping.done()
            keeping.cancel()

    run(work)


# --- releasing the Lease -----------------------------------------------------------------------


def test_a_waiting_replica_takes_a_released_lease_without_waiting_for_its_expiry() -> None:
    """A second release by the former holder does not affect the new one."""

    async def work(site: Site) -> None:
        async with site.replica("a") as holder, site.replica("b") as waiter:
            await soon(holder.acquire())
            waiting = asyncio.ensure_future(waiter.acquire())
            await site.after_tries(4, "b")
            assert not waiting.done()
            await holder.release()
            await soon(waiting)
            assert (site.spec()["holderIdentity"], site.spec()["leaseTransitions"]) == ("b", 1)
            await holder.release()
            assert site.spec()["holderIdentity"] == "b"

    run(work)


def test_a_release_of_the_lease_is_retried_after_a_conflict() -> None:
    """A cancelled renewal may still arrive between the release's read and its write."""

    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            site.server.inject_fault = answering(409, method="PUT", times=1)
            await lease.release()
            assert (site.spec()["holderIdentity"], lease.last_error) == ("", None)

    run(work)


def test_a_failed_release_records_the_error_instead_of_raising() -> None:
    """The Lease is missing, or the API server returns 503.

    In the second case the Lease keeps its holder, which is harmless since it expires by itself.
    """

    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await lease.release()
            assert type(lease.last_error) is KubernetesMissingError
            await soon(lease.acquire())
            site.server.inject_fault = answering(503)
            await lease.release()
            assert type(lease.last_error) is KubernetesError
            assert site.spec()["holderIdentity"] == "a"

    run(work)


def test_a_waiting_replica_exposes_the_api_error_until_its_requests_succeed_again() -> None:
    """While a replica waits for the leader's Lease, its `last_error` shows a 403, and is then cleared."""

    async def work(site: Site) -> None:
        site.server.inject_fault = answering(403)
        async with site.replica("a") as lease:
            acquiring = asyncio.ensure_future(lease.acquire())
            await site.after_tries(3)
            assert (trouble_of(lease), lease.holder) == (KubernetesDeniedError, "")
            site.put(holderIdentity="b", leaseDurationSeconds=15)
            site.server.inject_fault = answering(503, times=0)
            await site.after_tries(3)
            assert (trouble_of(lease), lease.holder) == (type(None), "b")
            acquiring.cancel()

    run(work)
