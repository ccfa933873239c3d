"""A replica notices in time that it has lost the Lease, and releases the Lease at its end."""

from __future__ import annotations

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

# --- to lose it --------------------------------------------------------------------------------


def test_who_is_cut_off_stops_before_another_one_begins() -> None:
    """A replica without a connection gives up before another one can take the Lease."""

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


def test_a_call_that_hangs_loses_it_in_time() -> None:
    """It is given up while the call hangs, not when that ends."""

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


def test_a_short_trouble_does_not_lose_it() -> None:
    """A restart of the API server, or a conflicting write, does not lose the Lease."""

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


def test_it_is_lost_when_another_one_has_it() -> None:
    """It is lost at once, and the new holder is known."""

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


def test_one_that_was_deleted_is_made_again() -> None:
    """The first replica that notices it gets the new Lease."""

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


# --- to give it back ---------------------------------------------------------------------------


def test_what_was_given_back_is_free_at_once() -> None:
    """Nobody waits for the expiry of a released Lease."""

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


def test_it_is_given_back_after_a_late_renewal() -> None:
    """A renewal that was cancelled may still arrive, between the read and the write of the release."""

    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            site.server.inject_fault = answering(409, method="PUT", times=1)
            await lease.release()
            assert (site.spec()["holderIdentity"], lease.last_error) == ("", None)

    run(work)


def test_what_cannot_be_given_back_expires() -> None:
    """A failed release is not an error."""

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


def test_why_it_is_not_got_is_known() -> None:
    """The reason is available as long as it applies."""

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
