"""The findings of one run without a manager, as from cron."""

from __future__ import annotations

from collections.abc import Iterator

from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.health.finding import Code, Finding, failure, found
from bao_backup.core.health.remedies import backup_named_in
from bao_backup.core.health.warnings import run_warning
from bao_backup.core.reconcile.backup.fallback import describe_fallback
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.warnings import warnings_to_tell
from bao_backup.core.schedule.expiry import is_due

#: Command -> the finding when it fails.
FAILURES = {
    "backup": Code.BACKUP_FAILING,
    "scrub": Code.SCRUB_FAILED,
    "drill": Code.DRILL_FAILED,
    "copy": Code.COPY_FAILED,
    "prune": Code.PRUNE_FAILED,
    "verify": Code.VERIFY_FAILED,
}


def run_findings(command: str, result: Result) -> Iterator[Finding]:
    """What a person must know of this result. No manager retries the run, so a failure is urgent."""
    at = result.finished
    if result.exit_code:
        yield failure(FAILURES[command], at, command, result.reason, result.message, urgent=True)
    if warnings := warnings_to_tell(result):
        yield run_warning(command, at, warnings)
    if command == "backup":
        yield from _backup_findings(result)


def _backup_findings(result: Result) -> Iterator[Finding]:
    at = result.finished
    for each in result.failed_targets:
        if not result.target:
            work = f"copy to the target {each.name}"
            yield failure(Code.COPY_FAILED, at, work, each.reason, each.message, subject=each.name)
        elif each.name == PRIMARY:
            message = describe_fallback(result.target, each.reason, each.message)
            yield found(Code.PRIMARY_TARGET_FAILING, at, message, reason=each.reason)
    if result.retention is not None and result.retention.failed:
        yield found(Code.RETENTION_FAILED, at, result.retention.failed[0])
    if result.forked:
        yield found(Code.CLUSTER_FORKED, at, result.forked, causes=(backup_named_in(result.forked),))
    if result.shrunk:
        yield found(Code.INVENTORY_DROPPED, at, f"{result.shrunk} has shrunk since the backup before it")
    if result.encryption_stopped:
        yield found(Code.ENCRYPTION_STOPPED, at, ENCRYPTION_STOPPED)
    for expiry in result.expiries:
        if is_due(expiry, None, at):
            message = expiry.describe(at)
            yield found(Code.CREDENTIAL_EXPIRING, at, message, remedy=expiry.remedy, subject=expiry.subject)
