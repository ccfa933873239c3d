"""Executes `backup`. From cron, the first target that works takes it, and the others get copies."""

from collections.abc import Callable, Collection, Iterator, Mapping
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import wrap_if_unexpected
from bao_backup.core.run.outcome import Result, TargetFailure
from bao_backup.core.run.partial_success import judge_stored_backup
from bao_backup.core.run.result import build_failure_result, may_be_target_failure
from bao_backup.core.run.settings import Audience, RunSettings
from bao_backup.executor.backup import Ports, RunOutcome, execute_backup
from bao_backup.executor.runner import run_with_result
from bao_backup.flows.backup.run import RetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store
from bao_backup.ports import Reporter, Store
from bao_backup.wiring import open_run_store, parse_trusted_keys

if TYPE_CHECKING:  # a manager's run reads no document
    from bao_backup.core.resolve.local import CopyRun, SlotRuns
    from bao_backup.core.restore.settings import BackupLocation


@dataclass(frozen=True)
class TargetLog:
    """What a backup from cron did in each target, for its notifications."""

    #: Returns the targets whose last copy failed. They are retried without waiting for their schedule.
    failed_before: Callable[[], Collection[str]]
    #: Returns who learns of the warnings of a run without a manager.
    audience: Callable[[], Audience]
    #: All targets of the document.
    names: list[str] = field(default_factory=list)
    #: The result of the attempt or the copy, for each target that was tried.
    results: dict[str, Result] = field(default_factory=dict)


def run_backups(
    load: Callable[[], RunSettings | SlotRuns],
    *,
    environment: Mapping[str, str],
    result_file: Path | None,
    reporter: Reporter,
    retry: RetryPolicy | None,
    targets: TargetLog,
    target_name: str | None = None,
    is_standalone: bool = False,
) -> RunOutcome:
    """Execute the backup that `load` describes, and write its result. The process exits afterwards.

    From cron, `load` returns `SlotRuns`: the fallback targets are then tried if needed, the copies are made,
    and `targets` collects each target's result. A manager starts each of those as a separate run. Only
    a run that `is_standalone`, and so has no manager to report to, can end as a partial success.
    """

    def run(loaded: RunSettings | SlotRuns, context: RunContext) -> RunOutcome:
        def attempt(settings: RunSettings) -> RunOutcome:
            if is_standalone:
                settings = replace(settings, audience=targets.audience())
            return execute_backup(
                settings, context, environment, Ports(store=_open_store), retry, target_name
            )

        if isinstance(loaded, RunSettings):
            outcome = attempt(loaded)
        else:
            outcome = _back_up_and_copy(loaded, attempt, context, environment, targets)
        if is_standalone and outcome.error is None:
            return RunOutcome(*judge_stored_backup(outcome.result))
        return outcome

    return run_with_result(
        load,
        run,
        lambda error, started, finished: RunOutcome(
            build_failure_result(error, started=started, finished=finished), error
        ),
        doing="take a backup",
        result_file=result_file,
        exits_after=True,
        clock=SystemClock(),
        reporter=reporter,
    )


def _open_store(settings: RunSettings, environment: Mapping[str, str]) -> Store:
    connect = partial(open_run_store, settings, environment)
    return open_fail_fast_store(connect, settings.target) if settings.has_fallback else connect()


def _back_up_and_copy(
    runs: SlotRuns,
    attempt: Callable[[RunSettings], RunOutcome],
    context: RunContext,
    environment: Mapping[str, str],
    targets: TargetLog,
) -> RunOutcome:
    """Back up into the first target that works, then copy the backup to the others.

    Each attempt and each copy has its own deadline. Once a target has the backup, a failure is only added to
    the result.
    """
    targets.names.extend({**runs.backups, **runs.copies})
    outcomes: dict[str, RunOutcome] = {}
    for name, settings in runs.backups.items():
        context.cancellation.set_timeout(settings.deadline_seconds)
        outcomes[name] = attempt(settings)
        result, error = outcomes[name]
        targets.results[name] = result
        if not may_be_target_failure(result):
            break
    failures = [
        _target_failure(target, outcome.result) for target, outcome in outcomes.items() if outcome.error
    ]
    if error is not None:
        primary = outcomes[PRIMARY]
        other_failures = (
            f"the target {failure.name} also failed: {failure.message}" for failure in failures[1:]
        )
        return primary._replace(
            result=replace(primary.result, warnings=(*other_failures, *primary.result.warnings))
        )
    warnings = [
        f"the target {failure.name} failed, so the backup went to {name}: {failure.message}"
        for failure in failures
    ]
    repetitions = list(warnings)
    result = replace(result, target="" if name == PRIMARY else name)
    failed_targets = {failure.name for failure in failures}
    for target, copied in _copy_all(
        _with_retries_due(runs, targets), name, failed_targets, context, environment
    ):
        targets.results[target] = copied
        if not copied.succeeded:
            failures.append(_target_failure(target, copied))
            failed = f"the copy to the target {target} failed: {failures[-1].message}"
            warnings.append(failed)
            repetitions.append(failed)
        prefix = f"the copy to the target {target}: "
        warnings += (prefix + warning for warning in copied.warnings)
        repetitions += (prefix + warning for warning in copied.repetitions)
        result = replace(
            result,
            shrunk=result.shrunk or copied.shrunk,
            loss=result.loss or copied.loss,
            forked=result.forked or copied.forked,
            pin_not_exempt=result.pin_not_exempt or copied.pin_not_exempt,
            pin_danger=result.pin_danger or copied.pin_danger,
            lock_missing=result.lock_missing or copied.lock_missing,
        )
    result = replace(
        result,
        failed_targets=tuple(failures),
        warnings=(*warnings, *result.warnings),
        repetitions=(*repetitions, *result.repetitions),
    )
    return RunOutcome(result, None)


def _with_retries_due(runs: SlotRuns, targets: TargetLog) -> SlotRuns:
    """Return `runs` without the schedule of each copy that failed last time, so that it runs now.

    Only a successful copy can show that its target has recovered.
    """
    to_retry = targets.failed_before() if any(run.schedule for run in runs.copies.values()) else ()
    copies = {
        name: run._replace(schedule=None) if name in to_retry else run for name, run in runs.copies.items()
    }
    return runs._replace(copies=copies)


def _copy_all(
    runs: SlotRuns,
    source: str,
    failed_targets: AbstractSet[str],
    context: RunContext,
    environment: Mapping[str, str],
) -> Iterator[tuple[str, Result]]:
    """Copy from the target `source`, which has the new backup, to all others that have not failed."""
    failed_targets = set(failed_targets)
    # Fallbacks go first: they pass their backups to the primary target, and a dead one is tried only once.
    for name in sorted(runs.copies, key=lambda name: name not in runs.fallbacks):
        if name == source or name in failed_targets:
            continue
        run = runs.copies[name]
        context.cancellation.set_timeout(run.settings.deadline_seconds)
        started = context.clock.now()
        others = {
            other: location
            for other, location in runs.fallbacks.items()
            if other not in {name, source, *failed_targets}
        }
        copy = partial(_run_copy, run, runs.fallbacks.get(source), others, started, context, environment)
        try:
            context.cancellation.raise_if_cancelled()
            result = context.cancellation.wait_for(copy)
        except Exception as error:  # noqa: BLE001 - the backup has succeeded, and the next target waits
            cause = wrap_if_unexpected("copy", error)
            result = build_failure_result(cause, started=started, finished=context.clock.now())
            failed_targets.add(name)
        yield name, result


def _run_copy(
    run: CopyRun,
    fallback: BackupLocation | None,
    other_fallbacks: Mapping[str, BackupLocation],
    started: datetime,
    context: RunContext,
    environment: Mapping[str, str],
) -> Result:
    """Run one copy, if it is due, from the primary target or from the `fallback` that replaced it.

    The backups that `other_fallbacks` took are copied, too.
    """
    from bao_backup.core.resolve.overrides import apply_copy_max_age
    from bao_backup.executor.targets import copy_plan
    from bao_backup.executor.targets.copy_route import SourceRole
    from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
    from bao_backup.executor.tasks import copy

    settings = run.settings
    if fallback is None:
        source = OpenTarget(open_run_store(settings, environment), settings.target, settings.credentials)
    else:
        source = copy_plan.open_target_fail_fast(fallback, environment)
    trusted = parse_trusted_keys(settings.trusted_keys)
    selected = SelectedBackups(
        source, settings.namespace, settings.name, settings.retention, trusted, settings.signing_key, settings
    )
    request = copy_plan.CopyRequest(
        selected,
        copy_plan.open_copy_destination(settings, environment),
        apply_copy_max_age(run.spec, Selection(), started),
        settings.secondary,
        SourceRole.PRIMARY if fallback is None else SourceRole.FALLBACK,
        other_fallbacks,
        environment,
        routine=True,
    )
    planned = copy_plan.plan_copy(request, context)
    last_copied = max((backup.modified for backup in planned.copies if backup.good), default=None)
    is_not_due = (
        run.schedule is not None
        and last_copied is not None
        and run.schedule.next_after(last_copied) > started
    )
    if is_not_due and planned.handover is None:
        return copy.build_result(copy.outcome_when_not_due(request, planned), started, context.clock.now())
    result = copy.build_result(copy.execute(request, planned, context), started, context.clock.now())
    context.reporter.report(result.message)
    return result


def _target_failure(name: str, result: Result) -> TargetFailure:
    return TargetFailure(name=name, reason=result.reason, message=result.message[:512])
