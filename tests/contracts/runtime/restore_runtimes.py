"""The restore runtimes against which the contract is tested. To add one, list it in `RUNTIMES`."""

import asyncio
from collections.abc import Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Protocol

import pytest
from tests.contracts.runtime.kubernetes_restores import on_api_in_memory, on_kubernetes
from tests.core.documents.samples import document, restore_document
from tests.fakes.runtime import MemoryRestores, MemoryRuntime

from bao_backup.adapters.system import SystemClock
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.reconcile.backup.observed import RecordEvent
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.ports.runtime import RestoreRuntime, Runtime

#: The names of the restore document, its cluster and its run.
NAME, CLUSTER, RUN = "back", "bao", "restore-back"
KEY = "default/bao/2026-11-22T02-00-00Z-0123abcd.snap"
SAFETY = "default/bao/pre-restore-2026-11-23T02-00-00Z-0123abcd.snap"


class RestoreStage(Protocol):
    """A runtime with the cluster `bao` and its restore `back`, and the controls that a test needs."""

    @property
    def runtime(self) -> RestoreRuntime: ...

    @property
    def clusters(self) -> Runtime:
        """The cluster runtime that the restore runtime is paired with."""

    @property
    def namespace(self) -> str:
        """The namespace of the cluster and the restore."""

    @property
    def uid(self) -> str:
        """The restore's uid."""

    @property
    def cluster_uid(self) -> str:
        """The cluster's uid."""

    def do[T](self, call: Coroutine[Any, Any, T]) -> T:
        """Run a port's coroutine, and return its result."""

    def request_restore(self, name: str = NAME, **spec: object) -> str:
        """Create a restore document with these fields in `spec`, and return its uid."""

    def remove_document(self, uid: str) -> None:
        """Delete the restore's document."""

    def remove_cluster(self) -> None:
        """Delete the cluster's document, with everything that belongs to it."""

    def begun(self) -> int:
        """Return the number of runs that have actually been created so far."""

    def end(self, *, well: bool) -> None:
        """Finish the run `restore-back`: with success, KEY and SAFETY if `well`, or else with no result."""

    def remove_run(self) -> None:
        """Remove the run `restore-back`, in any state."""

    def recorded_events(self, uid: str) -> list[RecordEvent]:
        """Return the events recorded for the restore."""

    def again(self) -> None:
        """Simulate a restart of the manager, which loses its in-memory state."""


class InMemory:
    """A stage for the in-memory fake runtime."""

    namespace, cluster_uid = "default", "default/bao"

    def __init__(self) -> None:
        clock = SystemClock()
        self._restore_count = 0
        self.clusters = MemoryRuntime(clock)
        self.runtime = MemoryRestores(self.clusters, clock)
        self.clusters.put_document(parse_cluster(document({"metadata.name": CLUSTER}), strict=True))
        self.uid = self.request_restore()

    def do[T](self, call: Coroutine[Any, Any, T]) -> T:
        return asyncio.run(call)

    def request_restore(self, name: str = NAME, **spec: object) -> str:
        self._restore_count += 1
        changes = {"metadata.name": name, "metadata.uid": f"u-{self._restore_count}", "spec.cluster": CLUSTER}
        given = {f"spec.{field}": value for field, value in spec.items()}
        return self.runtime.put_document(restore_document({**changes, **given}))

    def remove_document(self, uid: str) -> None:
        self.runtime.remove_document(uid)

    def remove_cluster(self) -> None:
        self.clusters.remove_document(self.cluster_uid)

    def begun(self) -> int:
        return len(self.runtime.made)

    def end(self, *, well: bool) -> None:
        now = datetime.now(UTC)
        result = Result(
            outcome=Outcome.SUCCEEDED,
            reason="RestoreSucceeded",
            message="done",
            exit_code=0,
            key=KEY,
            size=5,
            safety_key=SAFETY,
            started=now - timedelta(seconds=1),
            finished=now,
        )
        self.clusters.end_restore(self.cluster_uid, RUN, result if well else None)

    def remove_run(self) -> None:
        del self.clusters.restore_runs(self.namespace, CLUSTER)[RUN]

    def recorded_events(self, uid: str) -> list[RecordEvent]:
        return self.runtime.events(uid)

    def again(self) -> None:
        """Do nothing, because the fake has no state that a restart would lose."""


@contextmanager
def in_memory(_: pytest.FixtureRequest, _folder: Path) -> Iterator[RestoreStage]:
    """Yield a stage for the in-memory fake runtime."""
    yield InMemory()


#: Each entry opens a stage, given the test's `request` and its temporary folder.
RUNTIMES = [in_memory, on_api_in_memory, pytest.param(on_kubernetes, marks=pytest.mark.servers)]


@pytest.fixture(params=RUNTIMES, ids=lambda runtime: runtime.__name__)
def stage(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[RestoreStage]:
    """Yield a stage for each runtime in turn, with one cluster and one restore."""
    opened: AbstractContextManager[RestoreStage] = request.param(request, tmp_path)
    with opened as there:
        yield there
