"""In-memory clusters and restores, reconciled by the real code of a manager that can crash at any call."""

from collections.abc import Awaitable, Callable, Coroutine
from datetime import UTC, datetime, timedelta
from typing import Any, cast

from msgspec.structs import replace
from tests.core.documents.samples import document, restore_document
from tests.fakes.runtime import MemoryRestores, MemoryRuntime

from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.cluster import parse_cluster
from bao_backup.core.documents.restore import FINAL_PHASES, RestoreStatus
from bao_backup.core.documents.status import OperationLock
from bao_backup.core.reconcile.backup.observed import Observed, RunState
from bao_backup.core.reconcile.restore.observed import ObservedRestore, ReleaseRun, StartRestore
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.flows.manager.reconcile import reconcile, reconcile_restore
from bao_backup.ports.runtime import RestoreRuntime, Runtime

NOON = datetime(2026, 11, 22, 12, tzinfo=UTC)
SECOND = timedelta(seconds=1)
MINUTE = timedelta(minutes=1)
CLUSTER, BACK = "default/prod", "default/back"
SAFETY = "default/prod/pre-restore-2026-11-22T12-00-00Z-0123abcd.snap"
KEY = "default/prod/2026-11-21T02-00-00Z-0123abcd.snap"


class Died(Exception):  # noqa: N818 - a simulated crash, not an error
    """Simulates a crash of the manager."""


class RestoreWorld:
    """One cluster, `prod`, which is backed up daily at 02:00 and has no restore yet."""

    def __init__(self) -> None:
        self.time = NOON
        self.clusters = MemoryRuntime(self)
        self.restores = MemoryRestores(self.clusters, self)
        #: The zero-based index of the runtime call at which the manager crashes in a round, or None.
        self.dies_at: int | None = None
        #: Concurrent changes by method name: each runs once, just before the manager calls that method.
        self.meanwhile: dict[str, Callable[[], object]] = {}
        self.wake: datetime | None = None
        self.configure()

    # --- changes made by users and other programs ----------------------------------------------

    def configure(self, changes: dict[str, Any] | None = None) -> None:
        """Create or change the cluster's document."""
        given = {
            "spec.backup.tokenSecretRef": {"name": "token"},
            "status.phase": "Running",
            **(changes or {}),
        }
        self.clusters.put_document(parse_cluster(document(given), strict=True))

    def request_restore(self, changes: dict[str, Any] | None = None) -> str:
        """Create a restore document, named `back` by default, and return its uid."""
        return self.restores.put_document(restore_document(changes))

    def end(self, uid: str = BACK, reason: str = "", **more: Any) -> None:
        """Finish the restore's run a minute from now, as a failure if `reason` is given."""
        result = self.good()
        if reason:
            failed = {"outcome": Outcome.FAILED, "reason": reason, "message": f"it failed: {reason}"}
            result = replace(result, exit_code=4, **failed)
        self.time += MINUTE
        self.restores.end(uid, replace(result, **more))

    def let_go(self, uid: str = BACK) -> None:
        """Release the restore's held run as a user would, bypassing the manager."""
        run = self.seen(uid).run
        assert run is not None
        self._do(self.restores.release(uid, ReleaseRun(name=run.name, uid=run.uid)))

    def make_again(self, uid: str = BACK) -> None:
        """Create the restore's run as a former leader of the managers would."""
        self._do(self.restores.start(uid, StartRestore(name=restore_run_name(self.seen(uid).name))))

    def remove_run(self) -> None:
        """Remove the run `restore-back`, whatever its state, if it exists."""
        self.clusters.restore_runs("default", "prod").pop("restore-back", None)

    def good(self) -> Result:
        """Return the result of a successful run that starts in a second and finishes in a minute."""
        return Result(
            outcome=Outcome.SUCCEEDED,
            reason="RestoreSucceeded",
            message="restored; unseal with the keys of then",
            exit_code=0,
            key=KEY,
            size=1_234_567,
            started=self.time + SECOND,
            finished=self.time + MINUTE,
        )

    def lock(self, lock: OperationLock | None) -> None:
        """Take or release the cluster's lock as another holder."""
        _, version = self._do(self.clusters.observe(CLUSTER))
        assert self._do(self.clusters.save_lock(CLUSTER, version, lock))

    # --- accessors for assertions --------------------------------------------------------------

    @property
    def holder(self) -> str:
        """The holder of the cluster's lock; empty if it is free."""
        lock = self.clusters.lock(CLUSTER)
        return lock.holder if lock else ""

    @property
    def under_way(self) -> str:
        """The name of the restore run that is unfinished and not held, or an empty string."""
        runs = self.cluster_seen().restore_runs
        return next((r.name for r in runs if r.state is RunState.UNFINISHED and not r.held), "")

    @property
    def names(self) -> list[str]:
        """The names of the restore runs that actually started, in order."""
        return [run.name for _, run in self.restores.started]

    def status(self, uid: str = BACK) -> RestoreStatus:
        """Return the restore's last saved status."""
        return self.restores.status(uid)

    def event_reasons(self, uid: str = BACK) -> list[str]:
        """Return the reasons of the restore's events."""
        return [event.reason for event in self.restores.events(uid)]

    def seen(self, uid: str = BACK) -> ObservedRestore:
        """Return the restore's state as the manager would observe it."""
        return self._do(self.restores.observe(uid))[0]

    def cluster_seen(self) -> Observed:
        """Return the cluster's state as the manager would observe it."""
        return self._do(self.clusters.observe(CLUSTER))[0]

    # --- the manager ---------------------------------------------------------------------------

    def now(self) -> datetime:
        """Return the simulated time. The world also serves as the manager's clock."""
        return self.time

    def monotonic(self) -> float:
        """Return the simulated time in seconds."""
        return self.time.timestamp()

    def look(self, uid: str = BACK) -> None:
        """Reconcile a restore once."""
        runtime = cast("RestoreRuntime", _Mortal(self, self.restores))
        self.wake = self._do(reconcile_restore(runtime, self, uid))

    def look_at_cluster(self) -> None:
        """Reconcile the cluster once."""
        self._do(reconcile(cast("Runtime", _Mortal(self, self.clusters)), self, CLUSTER))

    def settle(self) -> None:
        """Reconcile all restores and the cluster, once a second, until nothing changes."""
        for _ in range(12):
            before = self._all()
            for uid in self.restores.uids():
                self.look(uid)
            self.look_at_cluster()
            if self._all() == before:
                return
            self.time += SECOND
        raise AssertionError("it does not settle")

    def survived(self, look: Callable[[], None]) -> bool:
        """Run the round `look`, and return whether the manager survived. Later rounds do not crash."""
        try:
            look()
        except Died:
            return False
        finally:
            self.dies_at = None
        return True

    def is_over(self, uid: str = BACK) -> bool:
        """Return whether the restore is in a final phase."""
        return self.status(uid).phase in FINAL_PHASES

    def _all(self) -> object:
        statuses = [self.status(uid) for uid in self.restores.uids()]
        return statuses, self.clusters.lock(CLUSTER), self.clusters.status(CLUSTER), self.cluster_seen()

    @staticmethod
    def _do[T](coroutine: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine that never suspends, and return its result."""
        try:
            coroutine.send(None)
        except StopIteration as end:
            return cast("T", end.value)
        raise AssertionError("it waits for something")


class _Mortal:
    """Wraps a runtime, to crash the manager at the call `dies_at` and to apply the `meanwhile` changes."""

    def __init__(self, world: RestoreWorld, runtime: object) -> None:
        self._world = world
        self._runtime = runtime
        self._calls = 0

    def __getattr__(self, name: str) -> Callable[..., Awaitable[Any]]:
        method: Callable[..., Awaitable[Any]] = getattr(self._runtime, name)

        def call(*arguments: Any, **named: Any) -> Awaitable[Any]:
            if self._calls == self._world.dies_at:
                raise Died
            self._calls += 1
            self._world.meanwhile.pop(name, lambda: None)()
            return method(*arguments, **named)

        return call
