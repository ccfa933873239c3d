"""Runs a manager's loop on an in-memory runtime, with a clock that only the test advances."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from tests.fakes.runtime import MemoryRuntime
from tests.harness.process import SLOWER
from tests.managers.site import SELDOM, Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.status import BackupStatus, OperationLock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesDeniedError
from bao_backup.core.reconcile.backup.observed import ClearTrigger, Health, Observed
from bao_backup.flows.manager.loop import Manager
from bao_backup.flows.manager.reconcile import reconcile

START = datetime(2026, 11, 22, 2, 0, 0, tzinfo=UTC)


class SetClock:
    """A clock that a test sets; `monotonic` never goes back."""

    def __init__(self) -> None:
        self.time = START
        self._steps = 0.0

    def now(self) -> datetime:
        return self.time

    def monotonic(self) -> float:
        self._steps += 0.001
        return self._steps


class Faulty(MemoryRuntime):
    """An in-memory runtime with injectable failures, save conflicts and slow health probes."""

    def __init__(self, clock: SetClock, health: Callable[[str], Health] | None = None) -> None:
        super().__init__(clock, health)
        self.unobservable: dict[str, Exception] = {}
        self.unclearable = False
        self.conflicts = 0
        self.saves = 0
        self.requested_uids: list[str] = []
        self.slow: dict[str, asyncio.Event] = {}

    async def observe(self, uid: str) -> tuple[Observed, str]:
        self.requested_uids.append(uid)
        if uid in self.unobservable:
            raise self.unobservable[uid]
        return await super().observe(uid)

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        if self.unclearable:
            raise KubernetesDeniedError("clear the request", "an admission policy forbids it")
        await super().clear_trigger(uid, request)

    async def probe_health(self, uid: str) -> Health:
        if uid in self.slow:
            await self.slow[uid].wait()
        return await super().probe_health(uid)

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        self.saves += 1
        if self.conflicts:
            self.conflicts -= 1
            return False
        return await super().save(uid, version, status, lock)


class Stage:
    """A manager on an in-memory runtime, with its clusters."""

    def __init__(self, folder: Path) -> None:
        self.clock = SetClock()
        self.runtime = Faulty(self.clock, lambda _: Health(ready=True))
        self.reported_errors: list[tuple[str, BaoBackupError]] = []
        self._site = Site(folder, DevelopmentServer(DevelopmentCluster()))

    def put(self, name: str, schedule: str = SELDOM) -> str:
        """Add a cluster's document, and return its UID."""
        document = self._site.document(name, schedule)
        document["spec"]["connection"]["addresses"] = ["http://127.0.0.1:8200"]
        return self.runtime.put_document(parse_cluster(document, strict=True))

    def run(self, play: Callable[[Manager], Awaitable[None]], *uids: str, rest: float = 0.02) -> None:
        """Run the manager's loop concurrently with `play`, and stop it when `play` returns."""

        async def both() -> None:
            manager = Manager(
                partial(reconcile, self.runtime, self.clock),
                self.clock,
                lambda uid, error: self.reported_errors.append((uid, error)),
                max_sleep=rest,
            )
            manager.set_tracked(uids)
            stop = asyncio.Event()
            running = asyncio.create_task(manager.run(stop))
            try:
                async with asyncio.timeout(30 * SLOWER):
                    await play(manager)
            finally:
                stop.set()
                await running

        asyncio.run(both())


async def until(probe: Callable[[], object]) -> None:
    """Let the loop continue until `probe` returns true."""
    while not probe():  # noqa: ASYNC110 - the loop under test offers no event to wait for
        await asyncio.sleep(0.005)


def went_round(manager: Manager, rounds: int) -> bool:
    """Return whether the loop has completed at least `rounds` iterations."""
    return manager.iterations >= rounds
