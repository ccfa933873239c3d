"""Sends a slot on to a fallback target if the primary one fails, and remembers that it did."""

from __future__ import annotations

from msgspec.structs import replace

from bao_backup.core.documents.status import Attempt, EarlierFailure
from bao_backup.core.reconcile.backup.due_run import first_free_number, new_attempt
from bao_backup.core.reconcile.backup.round import Round
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import may_blame_target

#: "False" from a backup into a fallback target until the next one into the primary target.
PRIMARY_WORKS = "PrimaryTargetWorks"
_LONGEST_MESSAGE = 512


def fall_back(current: Round, attempt: Attempt, result: Result | None) -> bool:
    """Start a further attempt at once, into the next fallback target. False if there is none to try."""
    backup = current.document.spec.backup if current.document else None
    if backup is None or current.observed.stopping or (result is not None and not may_blame_target(result)):
        return False
    order = ("", *backup.fallback_names)
    later = order[order.index(attempt.target) + 1 :] if attempt.target in order else ()
    if not later:
        return False
    reason, message = (result.reason, result.message) if result else ("NoResult", "the run left no result")
    first = attempt.primary or EarlierFailure(reason=reason, message=message[:_LONGEST_MESSAGE])
    number = first_free_number(current, attempt.slot, attempt.number + 1)
    begun = new_attempt(current, attempt.slot, attempt.trigger, number, later[0])
    begun = replace(begun, counted=attempt.counted, primary=first, after=attempt.name)
    current.change(attempt=begun, last_attempt_time=current.now)
    current.report("BackupFallsBack", f"{reason}: {message}; trying the target {later[0]}", warning=True)
    current.act(begun)
    current.report("BackupStarted", begun.start_message)
    return True


def with_primary_failure(attempt: Attempt, result: Result | None) -> Result | None:
    """The failure of a whole slot. After a fallback, it leads with that of the primary target."""
    if attempt.primary is None or result is None:
        return result
    too = f"the target {attempt.target} also failed: {result.reason}: {result.message}"
    return replace(result, reason=attempt.primary.reason, message=f"{attempt.primary.message}; {too}")


def describe_fallback(target: str, reason: str, message: str) -> str:
    """That a backup went to this target, and how the primary one failed."""
    return f"the primary target failed, so the last backup went to {target}; {reason}: {message}"


def record_target(current: Round, attempt: Attempt, result: Result) -> None:
    """Record which target took the backup. Call it before the status has that backup."""
    status = current.status
    if attempt.primary is not None:
        last = status.last_successful_backup
        if last is not None and not last.target:
            current.change(last_primary_backup=last)
        message = describe_fallback(attempt.target, attempt.primary.reason, attempt.primary.message)
        current.set_condition(PRIMARY_WORKS, "False", attempt.primary.reason, message, since=result.finished)
    elif status.condition(PRIMARY_WORKS) is not None:
        current.change(last_primary_backup=None)
        current.set_condition(
            PRIMARY_WORKS,
            "True",
            "BackupSucceeded",
            "the primary target has the last backup",
            since=result.finished,
        )
