"""Decides whether a run without a manager did all that it had to, besides storing its backup."""

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.base import PartialSuccessError
from bao_backup.core.run.outcome import Result


def failed_guarantees(result: Result) -> list[str]:
    """Return what failed in a run that stored its backup. Retention that a mark pauses has not failed."""
    failed = [f"the target {failure.name} failed ({failure.reason})" for failure in result.failed_targets]
    if result.retention is not None and result.retention.failed:
        failed.append("retention failed")
    if result.pin_not_exempt:
        failed.append("a pinned backup is not exempt from a lifecycle rule")
    if result.lock_missing:
        failed.append("a bucket with s3.objectLock has no default lock")
    return failed


def judge_stored_backup(result: Result) -> tuple[Result, PartialSuccessError | None]:
    """Return the final result of a run that stored its backup, and its error if a guarantee failed.

    The outcome stays `Succeeded`. A pre-upgrade backup has no such error: it only has to be stored, and its
    exit code decides whether the upgrade starts.
    """
    failed = failed_guarantees(result)
    if not failed or result.trigger is Trigger.PRE_UPGRADE:
        return result, None
    why = f"the backup is stored, but {', and '.join(failed)}"
    error = PartialSuccessError("finish the run", why, hint="fix the cause that the warnings name")
    return replace(result, reason=error.reason, message=error.message, exit_code=error.exit_code), error
