"""Only one of several replicas leads, whatever happens to their requests and clocks."""

import asyncio
import random

import pytest
from tests.adapters.kubernetes.api.in_memory import Answer
from tests.adapters.kubernetes.runtime.lease_site import STEP, Json, Site, run, soon
from tests.harness.kubernetes.api_request import ApiRequest

from bao_backup.adapters.kubernetes.runtime.leader_election import (
    LEASE_DURATION_SECONDS,
    RENEW_DEADLINE_SECONDS,
)


def test_a_single_replica_creates_the_lease_and_keeps_renewing_it() -> None:
    async def work(site: Site) -> None:
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            made = site.spec()
            assert made["holderIdentity"] == lease.holder == "a"
            assert (made["leaseDurationSeconds"], made["leaseTransitions"]) == (LEASE_DURATION_SECONDS, 0)
            keeping = asyncio.ensure_future(lease.renew_until_lost())
            for _ in range(4):
                site.clock.advance(RENEW_DEADLINE_SECONDS - 1)
                await site.after_tries(6)
            assert not keeping.done()
            keeping.cancel()
            assert site.spec()["renewTime"] > made["renewTime"]
            assert site.spec() | {"renewTime": ""} == made | {"renewTime": ""}
            assert lease.last_error is None

    run(work)


@pytest.mark.parametrize("spec", [{}, {"holderIdentity": ""}, {"holderIdentity": "a"}])
def test_an_unheld_lease_or_one_held_under_our_own_name_is_acquired_at_once(spec: Json) -> None:
    """After a crash, a replica may find the Lease still held under its own name."""

    async def work(site: Site) -> None:
        site.put(**spec, leaseTransitions=4, preferredHolder="x")
        async with site.replica("a") as lease:
            await soon(lease.acquire())
            assert site.spec()["holderIdentity"] == "a"
            assert site.spec()["leaseTransitions"] == (4 if spec.get("holderIdentity") else 5)
            assert site.spec()["preferredHolder"] == "x"

    run(work)


@pytest.mark.parametrize("renewed", ["1999-01-01T00:00:00.000000Z", "2999-01-01T00:00:00.000000Z", ""])
def test_another_replicas_lease_is_taken_once_it_is_unchanged_for_its_duration(renewed: str) -> None:
    """The duration is measured by our own clock. The times in the Lease do not matter."""

    async def work(site: Site) -> None:
        site.put(holderIdentity="b", renewTime=renewed, leaseDurationSeconds=7)
        async with site.replica("a") as lease:
            acquiring = asyncio.ensure_future(lease.acquire())
            await site.after_tries(2)
            site.clock.advance(6.9)
            await site.after_tries(4)
            assert not acquiring.done()
            assert lease.holder == "b"
            site.put(holderIdentity="b", renewTime="2026-01-01T00:00:00.000000Z", leaseDurationSeconds=7)
            await site.after_tries(2)
            site.clock.advance(6.9)
            await site.after_tries(4)
            assert not acquiring.done()
            site.clock.advance(0.2)
            await soon(acquiring)
            assert site.spec()["holderIdentity"] == "a"

    run(work)


def test_a_waiting_replica_does_not_get_a_lease_that_its_holder_keeps_renewing() -> None:
    async def work(site: Site) -> None:
        async with site.replica("a") as holder, site.replica("b") as waiter:
            await soon(holder.acquire())
            keeping, waiting = (
                asyncio.ensure_future(holder.renew_until_lost()),
                asyncio.ensure_future(waiter.acquire()),
            )
            for _ in range(10):
                site.clock.advance(RENEW_DEADLINE_SECONDS - 1)
                await site.after_tries(4, "a")
                await site.after_tries(4, "b")
            assert (keeping.done(), waiting.done()) == (False, False)
            keeping.cancel()
            waiting.cancel()

    run(work)


def test_four_competing_replicas_hold_the_lease_one_at_a_time() -> None:
    """Random delays vary how their requests interleave."""

    async def work(site: Site) -> None:
        inside: list[str] = []
        turns: list[str] = []
        rng = random.Random(4)

        async def jitter(_: ApiRequest) -> Answer | None:
            await asyncio.sleep(rng.random() * STEP)
            return None

        site.server.inject_fault = jitter

        async def compete(identity: str) -> None:
            async with site.replica(identity) as lease:
                for _ in range(6):
                    await lease.acquire()
                    inside.append(identity)
                    assert inside == [identity]
                    turns.append(identity)
                    await asyncio.sleep(rng.random() * STEP)
                    inside.remove(identity)
                    await lease.release()

        async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
            for identity in "abcd":
                tasks.create_task(compete(identity))
        assert sorted(turns) == sorted("abcd" * 6)

    run(work)
