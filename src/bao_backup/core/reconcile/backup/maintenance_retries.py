"""Decides when scheduled work that failed is repeated before its next slot.

What a person repairs or checks by hand only prompts the repeat, and the repeat's result ends the finding:
a drill on a laptop may use another server, and no canaries. Scrubs and drills are expensive, so a scheduled
backup alone repeats neither.
"""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import Task
from bao_backup.core.documents.secondary_targets import COPY
from bao_backup.core.documents.status import Attempt, UpkeepStatus
from bao_backup.core.reconcile.backup.conditions import has_hold
from bao_backup.core.reconcile.backup.maintenance_kinds import Upkeep, kinds_of
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.repairs import DAMAGED_OR_LOST, misses_damage
from bao_backup.core.targets.emptied import is_primary_emptied


def repeat_after_backup(current: Round, attempt: Attempt, result: Result) -> None:
    """Make failed work due again: all of it after `trigger`, else the work whose cause seems to be gone."""
    for kind in kinds_of(None, current.status):
        if attempt.trigger is Trigger.MANUAL:
            # Only a copy finds out that a hold in its target was accepted.
            held = kind.task is Task.COPY and has_hold(current, kind.target or COPY)
            due = held or bool(_failure_of(current, kind))
        else:
            checked = not attempt.target and _has_passed_since(current, kind, result)
            due = checked or _is_repaired(current, kind, attempt.target, result)
        if due:
            _make_due(current, kind)


def repeat_after_copy(current: Round, target: str, result: Result) -> None:
    """Make the scrub of a secondary target due again if the copy left no damage there."""
    for kind in kinds_of(None, current.status):
        if target and _is_repaired(current, kind, target, result):
            _make_due(current, kind)


def failure_stands(current: Round, kind: Upkeep, result: Result) -> bool:
    """Whether the work has passed without showing that its last failure is over."""
    failure = _failure_of(current, kind)
    if kind.task is Task.SCRUB and (result.stored, result.damaged) == (0, 0):
        return failure not in {"", "Overdue"}
    return failure in DAMAGED_OR_LOST and misses_damage(result, emptied=_reads_emptied(current, kind))


def _failure_of(current: Round, kind: Upkeep) -> str:
    """The reason of the work's condition, if that is false. Otherwise empty."""
    condition = current.status.condition(kind.condition)
    return condition.reason if condition is not None and condition.status == "False" else ""


def _is_repaired(current: Round, kind: Upkeep, listed: str, result: Result) -> bool:
    """Whether the work found damage in the target that this run `listed`, and none is left there."""
    reads = "" if kind.task is Task.COPY else kind.target
    clean = reads == listed and result.damaged == 0 and not _reads_emptied(current, kind)
    return clean and _failure_of(current, kind) in DAMAGED_OR_LOST


def _reads_emptied(current: Round, kind: Upkeep) -> bool:
    """Whether the work scrubs or copies the primary target, and that has lost its earlier backups."""
    reads_primary = kind.task is Task.COPY or (kind.task is Task.SCRUB and not kind.target)
    return reads_primary and is_primary_emptied(current.status.holdings)


def _has_passed_since(current: Round, kind: Upkeep, result: Result) -> bool:
    """Whether somebody else's drill or reading has passed in the primary target since the work failed."""
    failure, last = _failure_of(current, kind), (kind.status_in(current.status) or UpkeepStatus()).last
    if kind.target or not failure or last is None:
        return False
    passed: datetime | None = None
    if kind.task is Task.DRILL:
        passed = result.last_drilled
    elif kind.task is Task.SCRUB and failure not in DAMAGED_OR_LOST:
        passed = result.last_verified
    # With `verify: Full`, each backup reports its own reading.
    return passed is not None and last.finished_at < passed <= result.started


def _make_due(current: Round, kind: Upkeep) -> None:
    if (status := kind.status_in(current.status)) is not None:
        current.status = kind.put_into(current.status, replace(status, repeat_due=True))
