"""An API with one Lease, and replicas that compete for it by one clock."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from tests.adapters.kubernetes.api.in_memory import Answer, ApiInMemory, FaultHook, client_of, served
from tests.adapters.kubernetes.runtime.hand_clock import HandClock
from tests.harness.kubernetes.api_request import ApiRequest
from tests.harness.kubernetes.api_rules import failure

from bao_backup.adapters.kubernetes.api.client import LEASES
from bao_backup.adapters.kubernetes.runtime.leader_election import LeaderElector

Json = dict[str, Any]
NAMESPACE, NAME = "bao-backup", "manager"
#: Of real time, in seconds: how often a replica of these tests tries, and how long nothing happens at most.
STEP, SOON = 0.005, 40.0


@dataclass
class Site:
    """An API with one Lease, and replicas that compete for it, all with one clock."""

    url: str
    server: ApiInMemory
    clock: HandClock = field(default_factory=HandClock)

    @asynccontextmanager
    async def replica(self, identity: str) -> AsyncIterator[LeaderElector]:
        """A replica. Its requests are recognised by its name."""
        async with client_of(self.url, token=identity) as api:
            yield LeaderElector(api, NAMESPACE, NAME, identity, self.clock, retry_period=STEP)

    def spec(self) -> Json:
        """The `spec` of the Lease. Empty if there is none."""
        found = self.server.find(LEASES, NAMESPACE, NAME)
        spec: Json = found["spec"] if found else {}
        return spec

    def put(self, **spec: Any) -> None:
        """Change the Lease like another replica."""
        self.server.put(LEASES, {"metadata": {"namespace": NAMESPACE, "name": NAME}, "spec": spec})

    def tries(self, identity: str = "") -> int:
        """The number of attempts of a replica so far."""
        return len([each for each in self.server.requests if _is_of(each, identity)])

    async def after_tries(self, count: int, identity: str = "", *, unless: Callable[[], bool] = bool) -> None:
        """Wait for a number of further attempts."""
        wanted = self.tries(identity) + count
        await until(lambda: self.tries(identity) >= wanted or unless())


def _is_of(request: ApiRequest, identity: str) -> bool:
    return not identity or request.headers.get("authorization") == f"Bearer {identity}"


async def until(probe: Callable[[], bool]) -> None:
    """Wait until the condition is true."""
    async with asyncio.timeout(SOON):
        while not probe():  # noqa: ASYNC110 - what it asks is in no loop's hands
            await asyncio.sleep(STEP)


def for_one(identity: str, inject_fault: FaultHook) -> FaultHook:
    """Apply the fault only to this replica's requests."""

    async def chosen(request: ApiRequest) -> Answer | None:
        return await inject_fault(request) if _is_of(request, identity) else None

    return chosen


def answering(code: int, *, method: str = "", times: int = 1_000_000) -> FaultHook:
    """Answer this number of requests of the method with this code."""
    left = times

    async def inject_fault(request: ApiRequest) -> Answer | None:
        nonlocal left
        if left and method in ("", request.method):
            left -= 1
            return code, failure(code)
        return None

    return inject_fault


async def hang(_: ApiRequest) -> Answer | None:
    """Never answer."""
    await asyncio.sleep(60)
    return None


def run(work: Callable[[Site], Coroutine[Any, Any, None]]) -> None:
    """Do it with an API that has no Lease yet."""

    async def whole() -> None:
        server = ApiInMemory()
        async with served(server.handle) as url:
            await work(Site(url, server))

    asyncio.run(whole())


def trouble_of(lease: LeaderElector) -> type[object]:
    """The kind of trouble that it has."""
    return type(lease.last_error)


async def soon(work: Awaitable[None]) -> None:
    """It ends within a moment of real time."""
    async with asyncio.timeout(SOON):
        await work
