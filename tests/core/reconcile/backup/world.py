"""An in-memory cluster that carries out the manager's decisions, for testing them.

`World` is a complete `Runtime` for the real `reconcile`: it saves the status with optimistic locking, starts
each run name only once, and deletes runs. A test can drop actions, or crash the manager at any runtime call.
The invariants are checked whenever the manager has settled.
"""

from collections.abc import Coroutine
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from typing import Any

from msgspec.structs import replace
from tests.core.documents.samples import document
from tests.core.reconcile.backup.results import result_of

from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.status import LOCK_HOLDER, BackupStatus, OperationLock, StartRun
from bao_backup.core.errors.configuration import DocumentError, Problem
from bao_backup.core.reconcile.backup.decide import decide
from bao_backup.core.reconcile.backup.observed import (
    Action,
    Blocked,
    ClearTrigger,
    DeleteRun,
    Health,
    Observed,
    RecordEvent,
    Run,
    RunState,
    StartTask,
    UnfinishedRestore,
)
from bao_backup.core.reconcile.backup.preflight import effective_lock
from bao_backup.flows.manager.reconcile import reconcile

SECOND = timedelta(seconds=1)
MINUTE = timedelta(minutes=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
MIDNIGHT = datetime(2026, 11, 22, tzinfo=UTC)
READY = Health(ready=True)
LOGIN = {"spec.backup.tokenSecretRef": {"name": "token"}}


def at(clock: str, day: int = 22) -> datetime:
    """Return a UTC time such as "02:00" or "02:00:30" on the given day of November 2026."""
    return datetime.fromisoformat(f"2026-11-{day:02}T{clock}+00:00")


class Died(Exception):  # noqa: N818 - a simulated crash, not an error
    """Simulates a crash of the manager."""


class World:
    """One cluster, its runs, and a manager that can crash. The schedule is hourly by default."""

    def __init__(self, *, start: datetime = MIDNIGHT, **changes: Any) -> None:
        self.now = start
        self.content = document({"spec.backup.schedule": "0 * * * *", "status.phase": "Running", **LOGIN})
        self.document: OpenBaoCluster | None = None
        self.problems: tuple[Problem, ...] = ()
        self.stray_encryption: tuple[Problem, ...] = ()
        self.status, self.version = BackupStatus(), 0
        self.lock: OperationLock | None = None
        self.runs: dict[str, Run] = {}
        self.checks: dict[str, Run] = {}
        self.generation = 0
        #: The unfinished restores; None if the runtime has no information about restores.
        self.restores: tuple[UnfinishedRestore, ...] | None = None
        self.restore_runs: tuple[Run, ...] = ()
        self.forgotten: set[str] = set()
        self.began: dict[str, datetime] = {}
        #: The backup runs that were actually started, in order.
        self.started: list[StartRun] = []
        #: The checks and other tasks that were actually started, in order.
        self.started_checks: list[StartTask] = []
        self.events: list[RecordEvent] = []
        self.trigger = ""
        self.applied_trigger = ""
        self.room = self.upkeep_room = True
        self.terminating = False
        #: Why runs cannot be created, or None if they can.
        self.start_error: Blocked | None = None
        self.health: Health | None = None
        self.wake: datetime | None = None
        #: The zero-based index of the runtime call at which the manager crashes in a round, or None.
        self.dies_at: int | None = None
        #: Actions of these types are silently dropped.
        self.lost: tuple[type[Action], ...] = ()
        self._calls = 0
        self._answered: Health | None = None
        self.edit(**changes)

    # --- changes made by users and other programs ----------------------------------------------

    def edit(self, *, keep_last: bool = False, **changes: Any) -> None:
        """Edit the document: `suspend=True` sets spec.backup.suspend, `spec__paused=True` spec.paused.

        If the result is invalid, `document` becomes None, or with `keep_last` remains the last valid version.
        """
        self.generation += 1
        paths = {
            name.replace("__", ".") if "__" in name else f"spec.backup.{name}": value
            for name, value in changes.items()
        }
        for path, value in paths.items():
            *parents, last = path.split(".")
            place = self.content
            for parent in parents:
                place = place.setdefault(parent, {})
            place[last] = deepcopy(value)
        try:
            self.document, self.problems = parse_cluster(self.content, strict=True), ()
        except DocumentError as error:
            self.problems = error.problems
            self.document = self.document if keep_last else None

    def finish(
        self, *, reason: str = "", after: timedelta = MINUTE, with_result: bool = True, **more: Any
    ) -> None:
        """Finish our unfinished run `after` its start, as a failure if `reason` is given.

        With `with_result=False` the run leaves no result.
        """
        name = self.unfinished
        began = self.began[name]
        self.now = max(self.now, began + after)
        result = result_of(next(s for s in self.started if s.name == name), began, after, reason, **more)
        self.runs[name] = Run(name=name, state=RunState.FINISHED, result=result if with_result else None)

    def theirs(self, name: str, state: RunState = RunState.UNFINISHED) -> None:
        """Add or update a run that belongs to another manager."""
        self.runs[name] = Run(name=name, state=state, is_managed=False)

    # --- accessors for assertions --------------------------------------------------------------

    @property
    def unfinished(self) -> str:
        """The name of our only unfinished run."""
        (name,) = (
            run.name for run in self.runs.values() if run.is_managed and run.state is RunState.UNFINISHED
        )
        return name

    @property
    def names(self) -> list[str]:
        """The names of all backup runs that were started, in order."""
        return [run.name for run in self.started]

    def event_messages(self, reason: str) -> list[str]:
        """Return the messages of all events with this reason."""
        return [event.message for event in self.events if event.reason == reason]

    # --- the manager ---------------------------------------------------------------------------

    def until(self, moment: datetime) -> None:
        """Advance the clock to `moment`, reconciling now, at each requested wake-up, and at the end."""
        self.settle()
        for _ in range(100_000):
            if self.wake is None or self.wake > moment:
                break
            self.now = self.wake
            self.settle()
        else:
            raise AssertionError("it wakes again and again")
        self.now = max(self.now, moment)
        self.settle()

    def settle(self) -> None:
        """Reconcile until nothing changes, as if every change were noticed at once, then run `check`."""
        for _ in range(5):
            before = self._counts()
            self.round()
            if self._counts() == before:
                self.check()
                return
        raise AssertionError("it does not settle")

    def _counts(self) -> tuple[object, ...]:
        return self.version, len(self.started), len(self.checks), len(self.forgotten), self.trigger

    def round(self) -> None:
        """Reconcile once. Raises `Died` if the round reaches the call `dies_at`."""
        self._calls, self._answered = 0, None
        self.wake = _finish(reconcile(self, _Clock(self), "uid"))
        assert self.wake is None or self.wake > self.now, "a wake that is not in the future never ends"

    def round_or_death(self) -> bool:
        """Reconcile once, and return whether the manager survived. Later rounds do not crash."""
        try:
            self.round()
        except Died:
            return False
        finally:
            self.dies_at = None
        return True

    def check(self) -> None:
        """Assert the invariants that must hold once the manager has settled."""
        mine = [run for run in self.runs.values() if run.is_managed and run.name not in self.forgotten]
        assert sum(run.state is RunState.UNFINISHED for run in mine) <= 1, "two runs at once"
        assert len(set(self.names)) == len(self.started), "a run began twice"
        attempt = self.status.attempt
        held = self.lock is not None and self.lock.holder == LOCK_HOLDER
        others = self.lock is not None and not held
        under_way = attempt is not None and attempt.under_way
        foreign = any(not r.is_managed and r.state is RunState.UNFINISHED for r in self.runs.values())
        assert held == under_way or others or foreign, "the lock is held just while an attempt is under way"
        if self.health is None:
            again = decide(self._observe(), self.now)
            assert (again.status, again.lock) == (self.status, self.lock), "deciding again changes nothing"
            needed = [a for a in again.actions if not isinstance(a, self.lost)]
            assert not needed, "nothing is left to do"

    # --- the Runtime interface -----------------------------------------------------------------

    async def observe(self, _uid: str) -> tuple[Observed, str]:
        self._call()
        observed = self._observe()
        #: The input of the round's decision. After a health probe, the round observes again.
        self.seen = replace(observed, health=self._answered)
        return observed, str(self.version)

    async def probe_health(self, _uid: str) -> Health:
        self._call()
        self._answered = self.health or READY
        return self._answered

    async def save(self, _uid: str, version: str, status: BackupStatus, lock: OperationLock | None) -> bool:
        self._call()
        if version != str(self.version):
            return False
        if self.lock is not None and self.lock.holder != LOCK_HOLDER:
            assert lock == effective_lock(self._observe()), "another holder's lock was touched"
        self.status, self.lock, self.version = status, lock, self.version + 1
        return True

    async def start(self, _uid: str, run: StartRun) -> None:
        self._act(run)

    async def start_task(self, _uid: str, run: StartTask) -> None:
        self._act(run)

    def queue_maintenance(self, _uid: str, *, waiting: bool) -> None:
        """No other cluster's maintenance is in the way."""

    async def delete_run(self, _uid: str, run: DeleteRun) -> None:
        self._act(run)

    async def clear_trigger(self, _uid: str, request: ClearTrigger) -> None:
        self._act(request)

    async def record_event(self, _uid: str, event: RecordEvent) -> None:
        self._act(event)

    def _act(self, action: Action) -> None:
        self._call()
        if isinstance(action, self.lost):
            return
        match action:
            case StartRun() if self.start_error is not None:
                pass
            case StartRun() if action.name not in self.runs:
                self.runs[action.name] = Run(name=action.name, state=RunState.UNFINISHED)
                self.began[action.name] = self.now
                self.started.append(action)
            case StartTask() if action.name not in self.checks:
                self.checks[action.name] = Run(name=action.name, state=RunState.UNFINISHED)
                self.started_checks.append(action)
            case DeleteRun():
                self.forgotten.add(action.name)
            case ClearTrigger() if action.value == self.trigger:
                self.trigger = ""
            case RecordEvent():
                self.events.append(action)
            case _:
                pass  # the action has already been carried out

    def _call(self) -> None:
        if self._calls == self.dies_at:
            raise Died
        self._calls += 1

    def _observe(self) -> Observed:
        return Observed(
            namespace="default",
            name="prod",
            uid="uid",
            generation=self.generation,
            document=self.document,
            problems=self.problems,
            stray_encryption=self.stray_encryption,
            status=self.status,
            lock=self.lock,
            restores=self.restores,
            restore_runs=self.restore_runs,
            runs=tuple(run for run in self.runs.values() if run.name not in self.forgotten),
            task_runs=tuple(run for run in self.checks.values() if run.name not in self.forgotten),
            trigger=self.trigger,
            applied_trigger=self.applied_trigger,
            can_probe_health=self.health is not None,
            has_capacity=self.room,
            has_maintenance_capacity=self.upkeep_room,
            terminating=self.terminating,
            start_error=self.start_error,
        )


class _Clock:
    """A clock that shows the world's simulated time."""

    def __init__(self, world: World) -> None:
        self._world = world

    def now(self) -> datetime:
        return self._world.now

    def monotonic(self) -> float:
        return self._world.now.timestamp()


def _finish[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that never suspends, and return its result."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        answer: T = end.value
        return answer
    raise AssertionError("it waits for something")
