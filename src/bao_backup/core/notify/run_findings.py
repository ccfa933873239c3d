"""The findings of one run without a manager, as from cron."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED
from bao_backup.core.health.finding import Code, Finding, failure, found
from bao_backup.core.health.remedies import backup_named_in
from bao_backup.core.health.run_warnings import run_warning
from bao_backup.core.reconcile.backup.fallback import describe_fallback
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.warnings import warnings_to_tell
from bao_backup.core.schedule.credential_expiry import is_due

#: Command -> the finding when it fails.
FAILURES = {
    "backup": Code.BACKUP_FAILING,
    "scrub": Code.SCRUB_FAILED,
    "drill": Code.DRILL_FAILED,
    "copy": Code.COPY_FAILED,
    "prune": Code.PRUNE_FAILED,
    "verify": Code.VERIFY_FAILED,
}


class RunReport(NamedTuple):
    """What a command did in each target. As in a finding's subject, the primary target has the empty name."""

    command: str
    #: The result of the whole command.
    result: Result
    #: The result for each target that was tried. For `backup`, that of an attempt or of a copy.
    tried: Mapping[str, Result]
    #: The targets that the document configures for this command. None: unknown.
    covered: Collection[str] | None = None
    #: The target selected on the command line.
    picked: str = ""
    #: Whether the backup job has found that the primary target lost its earlier backups.
    primary_emptied: bool = False

    @property
    def holder(self) -> str:
        """For `backup`: the target that has the new backup."""
        return self.result.target or self.picked


def run_findings(run: RunReport) -> Iterator[Finding]:
    """Yield the findings of a run. No manager retries it, so a failure is urgent."""
    command = run.command
    finished = run.result.finished
    results = {run.picked: run.result} if command == "backup" else run.tried
    for name, result in results.items():
        if result.exit_code:
            work = _work(command, name)
            code = FAILURES[command]
            yield failure(code, finished, work, result.reason, result.message, urgent=True, subject=name)
    if warnings := warnings_to_tell(run.result, reports_holds=command == "backup"):
        yield run_warning(command, finished, warnings)
    if command == "backup" and run.result.succeeded:
        yield from _backup_findings(run)


def _work(command: str, target: str) -> str:
    preposition = "to" if command in {"backup", "copy"} else "of"
    return f"{command} {preposition} the target {target}" if target else command


def _backup_findings(run: RunReport) -> Iterator[Finding]:
    """Yield the findings of a successful backup: failed targets, retention, holds, encryption, expiry."""
    result = run.result
    finished = result.finished
    for name, attempt in run.tried.items():
        if attempt.succeeded:
            continue
        if name:
            yield failure(
                Code.COPY_FAILED, finished, _work("copy", name), attempt.reason, attempt.message, subject=name
            )
        else:
            message = describe_fallback(result.target, attempt.reason, attempt.message)
            yield found(Code.PRIMARY_TARGET_FAILING, finished, message, reason=attempt.reason)
    if result.retention is not None and result.retention.failed:
        yield found(Code.RETENTION_FAILED, finished, result.retention.failed[0], subject=run.holder)
    yield from _holds(run)
    if result.encryption_stopped:
        yield found(Code.ENCRYPTION_STOPPED, finished, ENCRYPTION_STOPPED, subject=run.picked)
    for expiry in result.expiries:
        if is_due(expiry, None, finished):
            message = expiry.describe(finished)
            yield found(
                Code.CREDENTIAL_EXPIRING, finished, message, remedy=expiry.remedy, subject=expiry.subject
            )


def _holds(run: RunReport) -> Iterator[Finding]:
    """Yield the fork and loss findings of each target. One shared with the source is reported once."""
    finished = run.result.finished
    source = run.tried[run.holder]
    for name, result in run.tried.items():
        prefix = f"in the target {name}, " if name else ""
        if result.forked and (name == run.holder or not source.forked):
            causes = (backup_named_in(result.forked),)
            yield found(Code.CLUSTER_FORKED, finished, prefix + result.forked, subject=name, causes=causes)
        if result.shrunk and (name == run.holder or not source.shrunk):
            yield found(Code.INVENTORY_DROPPED, finished, prefix + result.loss_in_words, subject=name)
