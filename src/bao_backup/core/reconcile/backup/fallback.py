"""Retries a slot on a fallback target if the primary target fails, and records that in the status."""

from itertools import filterfalse

from msgspec.structs import replace

from bao_backup.core.documents.status import Attempt, EarlierFailure
from bao_backup.core.reconcile.backup.context import ReconcileContext
from bao_backup.core.reconcile.backup.due_run import new_attempt, next_attempt_number
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import may_be_target_failure

#: This condition is "False" from a backup to a fallback target until the next backup to the primary one.
PRIMARY_WORKS = "PrimaryTargetWorks"
_MAX_MESSAGE_LENGTH = 512


def try_next_fallback(context: ReconcileContext, attempt: Attempt, result: Result | None) -> bool:
    """Immediately start an attempt on the next fallback target. Return False if there is none to try."""
    backup = context.backup_spec
    if (
        backup is None
        or context.observed.stopping
        or (result is not None and not may_be_target_failure(result))
    ):
        return False
    targets = ("", *backup.fallback_names)
    remaining = targets[targets.index(attempt.target) + 1 :] if attempt.target in targets else ()
    target = next(filterfalse(context.observed.unmet_encryption, remaining), None)
    if target is None:
        return False
    reason = result.reason if result else "NoResult"
    message = result.message if result else "the run left no result"
    primary_failure = attempt.primary or EarlierFailure(reason=reason, message=message[:_MAX_MESSAGE_LENGTH])
    number = next_attempt_number(context, attempt.slot, attempt.number + 1)
    next_attempt = new_attempt(context, attempt.slot, attempt.trigger, number, target)
    next_attempt = replace(next_attempt, counted=attempt.counted, primary=primary_failure, after=attempt.name)
    context.update_status(attempt=next_attempt, last_attempt_time=context.now)
    context.add_event("BackupFallsBack", f"{reason}: {message}; trying the target {target}", warning=True)
    context.add_action(next_attempt)
    context.add_event("BackupStarted", next_attempt.start_message)
    return True


def with_primary_failure(attempt: Attempt, result: Result | None) -> Result | None:
    """Combine the failed result of a fallback attempt with the earlier failure of the primary target.

    The combined result has the primary target's reason, and both messages. The result of an attempt on the
    primary target is returned unchanged.
    """
    if attempt.primary is None or result is None:
        return result
    fallback_message = f"the target {attempt.target} also failed: {result.reason}: {result.message}"
    return replace(
        result, reason=attempt.primary.reason, message=f"{attempt.primary.message}; {fallback_message}"
    )


def describe_fallback(target: str, reason: str, message: str) -> str:
    """Return a message that names the fallback target used, and why the primary target failed."""
    return f"the primary target failed, so the last backup went to {target}; {reason}: {message}"


def record_used_target(context: ReconcileContext, attempt: Attempt, result: Result) -> None:
    """Record whether the primary or a fallback target took the backup. Call before `record_success`."""
    status = context.status
    if attempt.primary is not None:
        last_backup = status.last_successful_backup
        if last_backup is not None and not last_backup.target:
            context.update_status(last_primary_backup=last_backup)
        message = describe_fallback(attempt.target, attempt.primary.reason, attempt.primary.message)
        context.set_condition(PRIMARY_WORKS, "False", attempt.primary.reason, message, since=result.finished)
    elif status.condition(PRIMARY_WORKS) is not None:
        context.update_status(last_primary_backup=None)
        context.set_condition(
            PRIMARY_WORKS,
            "True",
            "BackupSucceeded",
            "the primary target has the last backup",
            since=result.finished,
        )
