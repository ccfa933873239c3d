"""The task `scrub`: re-verifies stored backups in rotation, within a budget."""

from dataclasses import dataclass
from datetime import datetime
from itertools import islice

from msgspec.structs import replace

from bao_backup.core.check.storage_checks import StoreExpectations, describe_lifecycle_conflicts
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.formatting import format_count, format_size, format_time
from bao_backup.core.run.outcome import Result
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.storage.facts import UnknownFact
from bao_backup.core.verify.scrub import NOTHING_READ, ScrubPlan, ScrubPolicy, VerifyObjective, plan_scrub
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks.verdicts import count_recorded_damage, result_from_verdicts
from bao_backup.flows.attestations.last_checks import find_last_verification
from bao_backup.flows.retention.exemptions import find_threatened_pins
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.scrub import ScrubOutcome, scrub, trusted_verification_times
from bao_backup.flows.verify.verdicts import VerifyVerdict
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.terminal.warnings import WARNING_PREFIX


@dataclass(frozen=True)
class ScrubRequest:
    """Which backups to scrub, how often, and how much per run."""

    selected: SelectedBackups
    policy: ScrubPolicy


def plan(request: ScrubRequest, context: RunContext) -> ScrubPlan:
    """Choose the backups that were verified least recently."""
    selected = request.selected
    now = context.clock.now()
    backups = selected.backups(context.reporter)
    verifications = trusted_verification_times(selected.store, backups, selected.trusted, now)
    last_verified = find_last_verification(selected.store, backups, selected.trusted, now)
    objective = selected.settings.reading_goal if selected.settings else None
    must_verify_one = objective is not None and objective.needs_verification(
        last_verified, now, _scrub_after_next(objective, now)
    )
    return replace(
        plan_scrub(backups, request.policy, now, verifications, at_least_one=must_verify_one),
        last_verified=last_verified,
    )


def _scrub_after_next(objective: VerifyObjective, now: datetime) -> datetime | None:
    """Return the time of the second scheduled scrub after `now`, or None without a schedule."""
    if not objective.schedule:
        return None
    schedule = Schedule.parse(objective.schedule, objective.time_zone)
    return schedule.next_after(schedule.next_after(now))


def execute(request: ScrubRequest, planned: ScrubPlan, context: RunContext) -> ScrubOutcome:
    """Read the chosen backups, as far as the deadline allows."""
    selected = request.selected
    _warn_of_lifecycle_conflicts(selected, context)
    flow = VerifyFlow(
        selected.namespace,
        selected.name,
        selected.store,
        context,
        selected.signing_key,
        selected.recorder,
    )
    outcome = scrub(flow, planned)
    recorded = count_recorded_damage(selected, (*outcome.backups, *outcome.damaged))
    outcome = replace(outcome, recorded_damage=recorded)
    any_intact = any(backup.verdict is not VerifyVerdict.FAILED for backup in outcome.backups)
    return replace(outcome, last_verified=context.clock.now()) if any_intact else outcome


def _warn_of_lifecycle_conflicts(selected: SelectedBackups, context: RunContext) -> None:
    """Warn of lifecycle rules that delete what retention or a pin keeps: one may be added after `check`."""
    settings = selected.settings
    if settings is None:
        return
    try:
        facts = selected.store.describe()
    except StorageError as error:
        context.reporter.report(f"cannot read the store's lifecycle rules: {error.why}")
        return
    if isinstance(facts.lifecycle, UnknownFact) or not facts.lifecycle:
        return
    now = context.clock.now()
    backups = selected.backups()
    pinned = tuple(backup for backup in backups if backup.is_pinned(now))
    expected = StoreExpectations(prefix=selected.prefix, backups=backups)
    if retention := settings.expected_retention:
        interval = Schedule.parse(retention.schedule, retention.time_zone).average_interval(now)
        expected = replace(expected, retention=retention.policy, backup_interval=interval)
    for warning in describe_lifecycle_conflicts(facts, expected, settings.target.tags):
        context.reporter.report(WARNING_PREFIX + warning)
    # A manager's run has no document. It only logs the pin, which the manager's backups and copies report.
    prefix = "" if selected.spec is None else WARNING_PREFIX
    for _, warning in islice(find_threatened_pins(selected.store, pinned, facts, settings.target.tags), 1):
        context.reporter.report(prefix + warning)


def build_result(outcome: ScrubOutcome, started: datetime, finished: datetime) -> Result:
    """Build the result for a manager: the first backup that failed, or how much was read."""
    warnings = []
    if outcome.overdue:
        late = format_count(outcome.overdue, "backup")
        warnings.append(f"{late} not verified in time: raise maxBytesPerRun, or scrub more often")
    result = result_from_verdicts(
        (*outcome.backups, *outcome.damaged),
        reason=NOTHING_READ if outcome.nothing_to_read else "BackupsVerified",
        message=format_scrub_summary(outcome),
        started=started,
        finished=finished,
        warnings=warnings,
    )
    # `damaged=0` marks an empty target, whose scrub ends no earlier failure.
    damaged = outcome.recorded_damage if outcome.stored or result.exit_code else 0
    return replace(result, last_verified=outcome.last_verified, stored=outcome.stored, damaged=damaged)


def format_scrub_summary(outcome: ScrubOutcome) -> str:
    """Format the numbers of read, intact, deferred and archived backups.

    If none was read, the time of the last verification is added.
    """
    read = format_count(len(outcome.backups), "backup")
    size = format_size(sum(backup.size for backup in outcome.backups))
    intact = sum(backup.verdict is not VerifyVerdict.FAILED for backup in outcome.backups)
    deferred = f"{outcome.postponed} deferred, {outcome.overdue} of them overdue"
    archived = f"; {len(outcome.archived)} archived, and not checked" if outcome.archived else ""
    summary = f"{read} read ({size}), {intact} intact; {deferred}{archived}"
    if outcome.backups:
        return summary
    last = format_time(outcome.last_verified) if outcome.last_verified else "none on record"
    return f"{summary}; last verification: {last}"
