"""The runtimes against which the contract is tested. To add one, list it in `RUNTIMES`."""

import asyncio
import os
import signal
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Protocol

import pytest
from msgspec.structs import replace
from tests.contracts.runtime.kubernetes_runtime import on_kubernetes
from tests.fakes.runtime import MemoryRuntime
from tests.harness.process import wait_until
from tests.managers.site import UID, Site

from bao_backup.adapters.devserver import DevelopmentCluster, DevelopmentServer
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.check.report import CheckReport, report_to_result
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.status import StartRun
from bao_backup.core.reconcile.backup.observed import Health, RecordEvent
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import to_environment
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.ports.runtime import Runtime

SLOT = datetime(2026, 11, 22, 2, tzinfo=UTC)
HEALTHY = Health(ready=True)


class Stage(Protocol):
    """A runtime with one configured cluster, `bao`, and the controls that a test needs."""

    @property
    def runtime(self) -> Runtime: ...

    @property
    def namespace(self) -> str:
        """The cluster's namespace."""

    @property
    def uid(self) -> str:
        """The cluster's uid in the runtime."""

    @property
    def probes_health(self) -> bool:
        """Whether the manager probes the server's health itself."""

    def do[T](self, call: Coroutine[Any, Any, T]) -> T:
        """Run a port's coroutine, and return its result."""

    def change_document(self) -> None:
        """Edit the document."""

    def trigger_backup(self) -> str:
        """Request a manual run, and return the trigger's value."""

    def begun(self) -> int:
        """Return the number of runs that have actually been started so far."""

    def end(self, run: StartRun, *, well: bool) -> None:
        """Finish the run: successfully if `well`, or else with no result."""

    def end_task(self, name: str) -> None:
        """Let the named task finish with its executor's result."""

    def recorded_events(self) -> list[RecordEvent]:
        """Return the events recorded for the cluster."""

    def again(self) -> None:
        """Simulate a restart of the manager, which loses its in-memory state."""


class InMemory:
    """A stage for the in-memory fake runtime."""

    namespace, uid, probes_health = "default", UID, True

    def __init__(self, site: Site) -> None:
        self._document = parse_cluster(site.document(), strict=True)
        self.runtime = MemoryRuntime(SystemClock(), lambda _: HEALTHY)
        self.runtime.put_document(self._document)

    def do[T](self, call: Coroutine[Any, Any, T]) -> T:
        return asyncio.run(call)

    def change_document(self) -> None:
        backup = self._document.spec.backup
        assert backup is not None
        spec = replace(self._document.spec, backup=replace(backup, schedule="0 3 * * *"))
        self.runtime.put_document(replace(self._document, spec=spec))

    def trigger_backup(self) -> str:
        self.runtime.trigger_backup(UID, "please")
        return "please"

    def begun(self) -> int:
        return len(self.runtime.started)

    def end(self, run: StartRun, *, well: bool) -> None:
        now = datetime.now(UTC)
        result = Result(
            outcome=Outcome.SUCCEEDED,
            reason="BackupSucceeded",
            message="done",
            exit_code=0,
            key=run.key,
            started=now - timedelta(seconds=1),
            finished=now,
        )
        self.runtime.end(UID, run.name, result if well else None)

    def end_task(self, name: str) -> None:
        self.runtime.end(UID, name, proven(datetime.now(UTC)))

    def recorded_events(self) -> list[RecordEvent]:
        return self.runtime.events(UID)

    def again(self) -> None:
        """Do nothing, because the fake has no state that a restart would lose."""


class OnThisMachine:
    """A stage for the local runtime. Runs are processes, which a throttled server keeps from finishing."""

    namespace, uid, probes_health = "default", UID, True

    def __init__(self, site: Site) -> None:
        self._site = site
        self._events: list[RecordEvent] = []
        site.server.rate = 1
        self.runtime = self._open()

    def _open(self) -> LocalRuntime:
        runtime = LocalRuntime(
            self._site.state,
            clock=SystemClock(),
            check=lambda _: None,
            environment=self._environment,
            health=lambda _: HEALTHY,
            report=lambda _, event: self._events.append(event),
        )
        runtime.apply_documents([self._site.document()], [])
        return runtime

    def _environment(self, document: OpenBaoCluster, run: StartRun, _cluster_id: str) -> dict[str, str]:
        settings = settings_from_document(document, str(self._site.secrets))
        return to_environment(replace(settings, key=run.key, slot=run.slot))

    def do[T](self, call: Coroutine[Any, Any, T]) -> T:
        return asyncio.run(call)

    def change_document(self) -> None:
        self.runtime.apply_documents([self._site.document(schedule="0 3 * * *")], [])

    def trigger_backup(self) -> str:
        return self._site.trigger_backup()

    def begun(self) -> int:
        wait_until(
            "each run to say its pid",
            lambda: len(self._site.run_pids()) == len(self._site.run_logs()),
            seconds=10,
        )
        return len(self._site.run_logs())

    def end(self, run: StartRun, *, well: bool) -> None:
        folder = self.runtime.executors.run_folder(UID, run.name)
        wait_until("the stream to begin", lambda: "streaming" in folder.log_file.read_text(), seconds=10)
        if well:
            self._site.server.rate = 0
        else:
            os.kill(folder.holder_pid() or 0, signal.SIGKILL)
        wait_until("the run's end", lambda: UID in self.runtime.poll(), seconds=10)

    def end_task(self, name: str) -> None:  # noqa: ARG002 - the same for every stage
        self._site.server.rate = 0  # a check reads the start of a snapshot
        wait_until("the check's end", lambda: UID in self.runtime.poll(), seconds=20)

    def recorded_events(self) -> list[RecordEvent]:
        return self._events

    def again(self) -> None:
        self.runtime.close()
        self.runtime = self._open()


@contextmanager
def in_memory(_: pytest.FixtureRequest, folder: Path) -> Iterator[Stage]:
    """Yield a stage for the in-memory fake runtime. The document names a server, which is never contacted."""
    with DevelopmentServer(DevelopmentCluster()) as server:
        yield InMemory(Site(folder, server))


@contextmanager
def on_this_machine(_: pytest.FixtureRequest, folder: Path) -> Iterator[Stage]:
    """Yield a stage for the local runtime of `bao-backup serve`."""
    with DevelopmentServer(DevelopmentCluster(padding=1 << 20, level=1)) as server:
        site = Site(folder, server)
        stage = OnThisMachine(site)
        try:
            yield stage
        finally:
            site.end_runs()
            stage.runtime.close()


#: Each entry opens a stage, given the test's `request` and its temporary folder.
RUNTIMES = [in_memory, on_this_machine, pytest.param(on_kubernetes, marks=pytest.mark.servers)]


@pytest.fixture(params=RUNTIMES, ids=lambda runtime: runtime.__name__)
def stage(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Stage]:
    """Yield a stage for each runtime in turn, with one cluster."""
    with request.param(request, tmp_path) as opened:
        yield opened


def proven(now: datetime) -> Result:
    """Return the result of a check that found no problem."""
    return report_to_result(CheckReport(namespace="default", name="bao", lines=()), started=now, finished=now)


def a_run(name: str = "backup-bao-20261122-020000", digits: str = "0123abcd") -> StartRun:
    """Return the request to start a scheduled backup run."""
    key = f"default/bao/2026-11-22T02-00-00Z-{digits}.snap"
    return StartRun(name=name, key=key, slot=SLOT, trigger=Trigger.SCHEDULED, number=1)
