"""Runs any task as a process: with a deadline, and with a result after a signal at any moment."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Generic, NamedTuple, Self, TypeVar

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import failed
from bao_backup.core.run.settings import DEFAULT_DEADLINE
from bao_backup.executor.backup import hold_own_claim
from bao_backup.executor.runner import failure_left_in, run_framed
from bao_backup.flows.cancellation import GRACE
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Reporter
from bao_backup.terminal.warnings import WARNING
from bao_backup.wiring import stopped_by_signals

Order = TypeVar("Order")
Plan = TypeVar("Plan")
Done = TypeVar("Done")


@dataclass(frozen=True)
class TaskKind(Generic[Order, Plan, Done]):
    """One row of the table of tasks."""

    #: The action, for error messages.
    doing: str
    #: Decides what to do. It changes nothing, so a signal abandons it at once.
    plan: Callable[[Order, RunContext], Plan]
    execute: Callable[[Order, Plan, RunContext], Done]
    #: The result for a manager, with the times of the start and the end.
    result_of: Callable[[Done, datetime, datetime], Result]
    #: Seconds after a signal or the deadline until `execute` is abandoned.
    grace: float = GRACE

    def run(self, order: Order, context: RunContext) -> Done:
        """Plan and execute the task in this thread. Signals are the caller's. Warnings go to the reporter."""
        started = context.clock.now()
        done = self.execute(order, self.plan(order, context), context)
        for warning in self.result_of(done, started, context.clock.now()).warnings:
            context.reporter.report(WARNING + warning)
        return done


class _Limit(NamedTuple):
    deadline_seconds: float | None
    pause_seconds: float


@dataclass(frozen=True)
class _Ended(Generic[Done]):
    result: Result
    done: Done | BaoBackupError

    def _replace(self, *, result: Result | None = None) -> Self:
        return replace(self, result=result or self.result)


def run_task(
    kind: TaskKind[Order, Plan, Done],
    load: Callable[[], Order],
    *,
    seconds: Callable[[], float | None],
    result_file: Path | None,
    reporter: Reporter,
    on_plan: Callable[[Plan], None] | None = None,
    pause: Callable[[], float] = lambda: DEFAULT_DEADLINE,
) -> tuple[Done, Result]:
    """Run the task as the last work of this process, and write its result.

    Args:
        kind: the task.
        load: reads the order, and changes nothing. Its errors are failures of the run.
        seconds: reads the time limit; None: no limit. Its errors are failures of the run, too.
        result_file: where to write the result; None: nowhere.
        reporter: receives the progress.
        on_plan: receives the plan before it is executed.
        pause: reads how many seconds the task may make no progress.

    Raises the error that ended the task without an outcome, after its result is written.
    """
    hold_own_claim()
    clock = SystemClock()
    started = clock.now()

    def run(limit: _Limit, context: RunContext) -> _Ended[Done]:
        context.cancellation.limit_pauses(limit.pause_seconds)
        order, plan = _plan(kind, load, context)
        if on_plan is not None:
            on_plan(plan)
        done = context.cancellation.wait_for(lambda: kind.execute(order, plan, context), kind.grace)
        return _Ended(kind.result_of(done, started, clock.now()), done)

    def fail(error: BaoBackupError, began: datetime, finished: datetime) -> _Ended[Done]:
        return _Ended(failed(error, started=began, finished=finished), error)

    ended = run_framed(
        lambda: _Limit(seconds(), pause()),
        run,
        fail,
        doing=f"run the {kind.doing} task",
        result_file=result_file,
        last=True,
        clock=clock,
        reporter=reporter,
        deadline_setting="--timeout (for a scheduled drill, its deadlineSeconds)",
    )
    if isinstance(ended.done, BaoBackupError):
        raise ended.done
    return ended.done, ended.result


def plan_task(
    kind: TaskKind[Order, Plan, Done], load: Callable[[], Order], result_file: Path | None, reporter: Reporter
) -> Plan:
    """The plan of a dry run. Only a failure leaves a result: nobody must take the task for done."""
    clock = SystemClock()
    with stopped_by_signals() as stop, failure_left_in(result_file, clock.now()):
        return _plan(kind, load, RunContext(clock, stop, reporter))[1]


def _plan(
    kind: TaskKind[Order, Plan, Done], load: Callable[[], Order], context: RunContext
) -> tuple[Order, Plan]:
    def work() -> tuple[Order, Plan]:
        order = load()
        return order, kind.plan(order, context)

    return context.cancellation.wait_for(work, reads_only=True)
