"""Runs any task as a process, with a deadline. A result is written even if a signal interrupts it."""

import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import NamedTuple, Self

import msgspec

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.core.run.settings import DEFAULT_DEADLINE_SECONDS
from bao_backup.executor.backup import hold_run_claim
from bao_backup.executor.runner import run_with_result, save_result_on_error
from bao_backup.executor.tasks.listing import list_for_manager
from bao_backup.flows.cancellation import GRACE_SECONDS
from bao_backup.flows.run_context import RunContext
from bao_backup.ports import Reporter
from bao_backup.terminal.warnings import WARNING_PREFIX
from bao_backup.wiring import cancel_on_signals


@dataclass(frozen=True)
class TaskKind[RequestT, PlanT, OutcomeT]:
    """The definition of a task: how to plan it, execute it and build its result."""

    #: The task's name, for error messages.
    name: str
    #: Decides what to do. It changes nothing, so a signal abandons it immediately.
    plan: Callable[[RequestT, RunContext], PlanT]
    execute: Callable[[RequestT, PlanT, RunContext], OutcomeT]
    #: Builds the result for a manager from the outcome, the start time and the end time.
    build_result: Callable[[OutcomeT, datetime, datetime], Result]
    #: Seconds after a signal or the deadline until `execute` is abandoned.
    grace: float = GRACE_SECONDS
    #: Whether Ctrl-C abandons a blocked `execute` sooner. See `Cancellation.wait_for`.
    abandon_if_blocked: bool = False

    def run(self, request: RequestT, context: RunContext) -> OutcomeT:
        """Plan and execute the task in this thread, and report its warnings. The caller handles signals."""
        started = context.clock.now()
        outcome = self.execute(request, self.plan(request, context), context)
        for warning in self.build_result(outcome, started, context.clock.now()).warnings:
            context.reporter.report(WARNING_PREFIX + warning)
        return outcome


class _Timeouts(NamedTuple):
    deadline_seconds: float | None
    stall_seconds: float


@dataclass(frozen=True)
class _FinishedTask[OutcomeT]:
    result: Result
    outcome: OutcomeT | BaoBackupError

    def _replace(self, *, result: Result | None = None) -> Self:
        return replace(self, result=result or self.result)


def run_task[RequestT, PlanT, OutcomeT](
    kind: TaskKind[RequestT, PlanT, OutcomeT],
    load: Callable[[], RequestT],
    *,
    read_timeout: Callable[[], float | None],
    result_file: Path | None,
    reporter: Reporter,
    on_plan: Callable[[PlanT], None] | None = None,
    read_stall_timeout: Callable[[], float] = lambda: DEFAULT_DEADLINE_SECONDS,
) -> tuple[OutcomeT, Result]:
    """Run the task as the last work of this process, and write its result.

    Args:
        kind: the task.
        load: reads the request, and changes nothing. Its errors are failures of the run.
        read_timeout: returns the time limit; None: no limit. Its errors are failures of the run, too.
        result_file: where to write the result; None: nowhere.
        reporter: receives the progress.
        on_plan: receives the plan before it is executed.
        read_stall_timeout: returns how many seconds the task may go without progress.

    Raises the error that ended the task without an outcome, after its result is written.
    """
    hold_run_claim()
    clock = SystemClock()
    started = clock.now()

    def run(timeouts: _Timeouts, context: RunContext) -> _FinishedTask[OutcomeT]:
        context.cancellation.set_stall_timeout(timeouts.stall_seconds)
        try:
            request, plan = _load_and_plan(kind, load, context)
            if on_plan is not None:
                on_plan(plan)
            outcome = context.cancellation.wait_for(
                lambda: kind.execute(request, plan, context),
                kind.grace,
                abandon_if_blocked=kind.abandon_if_blocked,
            )
            task = _FinishedTask(kind.build_result(outcome, started, clock.now()), outcome)
        except BaoBackupError as error:
            task = fail(error, started, clock.now())
        # At the end, so that the listing shows the damage that this run has found.
        listing = list_for_manager(os.environ, context)
        return task._replace(result=msgspec.structs.replace(task.result, listing=listing))

    def fail(error: BaoBackupError, began: datetime, finished: datetime) -> _FinishedTask[OutcomeT]:
        return _FinishedTask(build_failure_result(error, started=began, finished=finished), error)

    finished_task = run_with_result(
        lambda: _Timeouts(read_timeout(), read_stall_timeout()),
        run,
        fail,
        doing=f"run the {kind.name} task",
        result_file=result_file,
        exits_after=True,
        clock=clock,
        reporter=reporter,
        deadline_setting="--timeout (for a scheduled drill, its deadlineSeconds)",
    )
    if isinstance(finished_task.outcome, BaoBackupError):
        raise finished_task.outcome
    return finished_task.outcome, finished_task.result


def plan_task[RequestT, PlanT, OutcomeT](
    kind: TaskKind[RequestT, PlanT, OutcomeT],
    load: Callable[[], RequestT],
    result_file: Path | None,
    reporter: Reporter,
) -> PlanT:
    """Load the request and return the task's plan, for a dry run.

    `result_file` is written only after a failure, so that a dry run is never mistaken for a completed task.
    """
    clock = SystemClock()
    with cancel_on_signals() as cancellation, save_result_on_error(result_file, clock.now()):
        _, plan = _load_and_plan(kind, load, RunContext(clock, cancellation, reporter))
        return plan


def _load_and_plan[RequestT, PlanT, OutcomeT](
    kind: TaskKind[RequestT, PlanT, OutcomeT], load: Callable[[], RequestT], context: RunContext
) -> tuple[RequestT, PlanT]:
    def work() -> tuple[RequestT, PlanT]:
        request = load()
        return request, kind.plan(request, context)

    return context.cancellation.wait_for(work, read_only=True)
