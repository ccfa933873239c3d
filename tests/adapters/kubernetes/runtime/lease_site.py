"""An in-memory API with one Lease, and replicas that compete for it and share a clock."""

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
#: In real seconds: the retry period of these tests' replicas, and the timeout of each wait.
STEP, SOON = 0.005, 40.0


@dataclass
class Site:
    """An API with one Lease, and replicas that compete for it and share a clock."""

    url: str
    server: ApiInMemory
    clock: HandClock = field(default_factory=HandClock)

    @asynccontextmanager
    async def replica(self, identity: str) -> AsyncIterator[LeaderElector]:
        """Yield a replica's elector. Its token is its identity, by which its requests can be recognised."""
        async with client_of(self.url, token=identity) as api:
            yield LeaderElector(api, NAMESPACE, NAME, identity, self.clock, retry_period=STEP)

    def spec(self) -> Json:
        """Return the `spec` of the Lease, or an empty dict if there is no Lease."""
        found = self.server.find(LEASES, NAMESPACE, NAME)
        spec: Json = found["spec"] if found else {}
        return spec

    def put(self, **spec: Any) -> None:
        """Overwrite the Lease, as another replica would."""
        self.server.put(LEASES, {"metadata": {"namespace": NAMESPACE, "name": NAME}, "spec": spec})

    def tries(self, identity: str = "") -> int:
        """Return the number of requests so far from this replica, or from all."""
        return len([each for each in self.server.requests if _is_of(each, identity)])

    async def after_tries(self, count: int, identity: str = "", *, unless: Callable[[], bool] = bool) -> None:
        """Wait for `count` further requests, or until `unless` is true."""
        wanted = self.tries(identity) + count
        await until(lambda: self.tries(identity) >= wanted or unless())


def _is_of(request: ApiRequest, identity: str) -> bool:
    return not identity or request.headers.get("authorization") == f"Bearer {identity}"


async def until(probe: Callable[[], bool]) -> None:
    """Wait until the condition is true."""
    async with asyncio.timeout(SOON):
        while not probe():  # noqa: ASYNC110 - no event signals the condition
            await asyncio.sleep(STEP)


def for_one(identity: str, inject_fault: FaultHook) -> FaultHook:
    """Apply the fault only to this replica's requests."""

    async def chosen(request: ApiRequest) -> Answer | None:
        return await inject_fault(request) if _is_of(request, identity) else None

    return chosen


def answering(code: int, *, method: str = "", times: int = 1_000_000) -> FaultHook:
    """Return a fault hook that answers the first `times` requests of this method with this status code."""
    left = times

    async def inject_fault(request: ApiRequest) -> Answer | None:
        nonlocal left
        if left and method in ("", request.method):
            left -= 1
            return code, failure(code)
        return None

    return inject_fault


async def hang(_: ApiRequest) -> Answer | None:
    """Never respond to the request."""
    await asyncio.sleep(60)
    return None


def run(work: Callable[[Site], Coroutine[Any, Any, None]]) -> None:
    """Run `work` with an API that has no Lease yet."""

    async def whole() -> None:
        server = ApiInMemory()
        async with served(server.handle) as url:
            await work(Site(url, server))

    asyncio.run(whole())


def trouble_of(lease: LeaderElector) -> type[object]:
    """Return the type of the elector's last error."""
    return type(lease.last_error)


async def soon(work: Awaitable[None]) -> None:
    """Await `work`, and fail if it takes more than `SOON` real seconds."""
    async with asyncio.timeout(SOON):
        await work
