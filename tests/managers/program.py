"""A manager that sends itself SIGKILL before or after the n-th call of a given method."""

import asyncio
import json
import os
import signal
import sys
from collections.abc import Awaitable
from datetime import datetime
from pathlib import Path

from bao_backup.adapters.local.runs import RunRow, RunTable
from bao_backup.core.documents.status import BackupStatus, OperationLock, StartRun
from bao_backup.core.reconcile.backup.observed import (
    ClearTrigger,
    DeleteRun,
    Health,
    Observed,
    RecordEvent,
    StartTask,
)
from bao_backup.managers.embedded import LocalManager
from bao_backup.managers.logs import LineLog
from bao_backup.ports.runtime import Runtime


class Death:
    """The point at which the process kills itself: "before:save:2" is before the second call of `save`."""

    def __init__(self, where: str) -> None:
        self._when, self._method, count = (where or "never:never:0").split(":")
        self._left = int(count)

    def enters(self, method: str) -> None:
        """Count a call of the method, and die if the kill point is before this call."""
        self._left -= method == self._method
        self._die("before", method)

    def leaves(self, method: str) -> None:
        """Die if the kill point is after the call that has just returned."""
        self._die("after", method)

    def _die(self, when: str, method: str) -> None:
        if (when, method, self._left) == (self._when, self._method, 0):
            os.kill(os.getpid(), signal.SIGKILL)


class DyingRuntime:
    """A `Runtime` that delegates to the real one, with a kill point before and after each call."""

    def __init__(self, runtime: Runtime, death: Death) -> None:
        self._runtime = runtime
        self._death = death

    async def observe(self, uid: str) -> tuple[Observed, str]:
        return await self._hand_on("observe", self._runtime.observe(uid))

    async def probe_health(self, uid: str) -> Health:
        return await self._hand_on("probe_health", self._runtime.probe_health(uid))

    async def save(self, uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        return await self._hand_on("save", self._runtime.save(uid, version, status, lock))

    async def start(self, uid: str, run: StartRun) -> None:
        await self._hand_on("start", self._runtime.start(uid, run))

    async def start_task(self, uid: str, run: StartTask) -> None:
        await self._hand_on("start_task", self._runtime.start_task(uid, run))

    def queue_maintenance(self, uid: str, *, waiting: bool) -> None:
        self._runtime.queue_maintenance(uid, waiting=waiting)

    async def delete_run(self, uid: str, run: DeleteRun) -> None:
        await self._hand_on("delete_run", self._runtime.delete_run(uid, run))

    async def clear_trigger(self, uid: str, request: ClearTrigger) -> None:
        await self._hand_on("clear_trigger", self._runtime.clear_trigger(uid, request))

    async def record_event(self, uid: str, event: RecordEvent) -> None:
        await self._hand_on("record_event", self._runtime.record_event(uid, event))

    async def _hand_on[T](self, method: str, call: Awaitable[T]) -> T:
        self._death.enters(method)
        answer = await call
        self._death.leaves(method)
        return answer


class DyingRuns(RunTable):
    """A run table with kill points at its writes before and after an executor is started."""

    death: Death

    def add(self, uid: str, name: str, created_at: datetime, deadline: float) -> RunRow | None:
        self.death.enters("add")
        row = super().add(uid, name, created_at, deadline)
        self.death.leaves("add")
        return row

    def mark_started(self, uid: str, name: str) -> None:
        self.death.enters("mark_started")
        super().mark_started(uid, name)


def main() -> None:
    """Run the manager. The arguments are the configuration, secrets and state paths, and options in JSON."""
    config, secrets, state, given = sys.argv[1:]
    options = json.loads(given)
    death = Death(options["die"])
    manager = LocalManager(
        config=Path(config),
        secrets=secrets,
        state=Path(state),
        log=LineLog("text", verbose=True),
        grace=options["grace"],
        max_runs=options["mostRuns"],
        wrap=lambda runtime: DyingRuntime(runtime, death),
    )
    runs = DyingRuns(manager.runtime.database)
    runs.death = death
    manager.runtime.runs = manager.runtime.executors.runs = runs
    asyncio.run(manager.run())
    manager.close()


main()
