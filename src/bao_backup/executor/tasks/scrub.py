"""The task `scrub`: reads stored backups again in turn, within a budget."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.run.outcome import Result
from bao_backup.core.schedule.cron import Schedule
from bao_backup.core.text import count_in_words, size_in_words
from bao_backup.core.verify.scrub import NOTHING_READ, ReadingGoal, ScrubPlan, ScrubPolicy, plan_scrub
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.executor.tasks.verdicts import count_recorded_damage, result_of_verdicts
from bao_backup.flows.attestations.last_checks import last_verification
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.verify.scrub import ScrubOutcome, scrub, trusted_readings
from bao_backup.flows.verify.verify import VerifyFlow, VerifyVerdict


@dataclass(frozen=True)
class ScrubOrder:
    """Which backups to scrub, how often, and how much at once."""

    selected: SelectedBackups
    policy: ScrubPolicy


def plan(order: ScrubOrder, context: RunContext) -> ScrubPlan:
    """Choose the backups that were unread for the longest time."""
    selected, now = order.selected, context.clock.now()
    backups = selected.backups(context.reporter)
    known = trusted_readings(selected.store, backups, selected.trusted, now)
    last = last_verification(selected.store, backups, selected.trusted, now)
    goal = selected.settings.reading_goal if selected.settings else None
    needed = goal is not None and goal.needs_reading(last, now, _scrub_after_next(goal, now))
    return replace(plan_scrub(backups, order.policy, now, known, at_least_one=needed), last_verified=last)


def _scrub_after_next(goal: ReadingGoal, now: datetime) -> datetime | None:
    if not goal.schedule:
        return None
    schedule = Schedule.parse(goal.schedule, goal.time_zone)
    return schedule.next_after(schedule.next_after(now))


def execute(order: ScrubOrder, planned: ScrubPlan, context: RunContext) -> ScrubOutcome:
    """Read the chosen backups, as far as the deadline allows."""
    selected = order.selected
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
    whole = any(each.verdict is not VerifyVerdict.FAILED for each in outcome.backups)
    return replace(outcome, last_verified=context.clock.now()) if whole else outcome


def result_of(outcome: ScrubOutcome, started: datetime, finished: datetime) -> Result:
    """The result for a manager: the first backup that failed, or how much was read."""
    warnings = []
    if outcome.overdue:
        late = count_in_words(outcome.overdue, "backup")
        warnings.append(f"{late} not verified in time: raise maxBytesPerRun, or scrub more often")
    result = result_of_verdicts(
        (*outcome.backups, *outcome.damaged),
        reason=NOTHING_READ if outcome.nothing_to_read else "BackupsVerified",
        message=summary_of(outcome),
        started=started,
        finished=finished,
        warnings=warnings,
    )
    # With `damaged`, a manager tells an empty target from an older executor that counts nothing.
    damaged = outcome.recorded_damage if outcome.stored or result.exit_code else 0
    return replace(result, last_verified=outcome.last_verified, stored=outcome.stored, damaged=damaged)


def summary_of(outcome: ScrubOutcome) -> str:
    """The counts, for people."""
    read = count_in_words(len(outcome.backups), "backup")
    size = size_in_words(sum(each.size for each in outcome.backups))
    whole = sum(each.verdict is not VerifyVerdict.FAILED for each in outcome.backups)
    later = f"{outcome.postponed} deferred, {outcome.overdue} of them overdue"
    archived = f"; {len(outcome.archived)} archived, and not checked" if outcome.archived else ""
    return f"{read} read ({size}), {whole} intact; {later}{archived}"
