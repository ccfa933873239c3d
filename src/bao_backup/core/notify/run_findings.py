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
    #: Of the whole command.
    result: Result
    #: The targets that it tried. For `backup`, each has the result of an attempt or of a copy.
    tried: Mapping[str, Result]
    #: The targets that the document gives to this command. None: unknown.
    covered: Collection[str] | None = None
    #: The target that the options picked.
    picked: str = ""
    #: Whether the backup job has found that the primary target lost its earlier backups.
    primary_emptied: bool = False

    @property
    def holder(self) -> str:
        """For `backup`: the target that has the new backup."""
        return self.result.target or self.picked


def run_findings(run: RunReport) -> Iterator[Finding]:
    """What a person must know of this run. No manager retries it, so a failure is urgent."""
    command, at = run.command, run.result.finished
    for name, result in ({run.picked: run.result} if command == "backup" else run.tried).items():
        if result.exit_code:
            work, code = _work(command, name), FAILURES[command]
            yield failure(code, at, work, result.reason, result.message, urgent=True, subject=name)
    if warnings := warnings_to_tell(run.result, reports_holds=command == "backup"):
        yield run_warning(command, at, warnings)
    if command == "backup" and run.result.succeeded:
        yield from _backup_findings(run)


def _work(command: str, target: str) -> str:
    preposition = "to" if command in {"backup", "copy"} else "of"
    return f"{command} {preposition} the target {target}" if target else command


def _backup_findings(run: RunReport) -> Iterator[Finding]:
    result, at = run.result, run.result.finished
    for name, tried in run.tried.items():
        if tried.succeeded:
            continue
        if name:
            yield failure(
                Code.COPY_FAILED, at, _work("copy", name), tried.reason, tried.message, subject=name
            )
        else:
            message = describe_fallback(result.target, tried.reason, tried.message)
            yield found(Code.PRIMARY_TARGET_FAILING, at, message, reason=tried.reason)
    if result.retention is not None and result.retention.failed:
        yield found(Code.RETENTION_FAILED, at, result.retention.failed[0], subject=run.holder)
    yield from _holds(run)
    if result.encryption_stopped:
        yield found(Code.ENCRYPTION_STOPPED, at, ENCRYPTION_STOPPED, subject=run.picked)
    for expiry in result.expiries:
        if is_due(expiry, None, at):
            message = expiry.describe(at)
            yield found(Code.CREDENTIAL_EXPIRING, at, message, remedy=expiry.remedy, subject=expiry.subject)


def _holds(run: RunReport) -> Iterator[Finding]:
    """The holds in each target. One that the copies share with their source is told once."""
    at, source = run.result.finished, run.tried[run.holder]
    for name, result in run.tried.items():
        where = f"in the target {name}, " if name else ""
        if result.forked and (name == run.holder or not source.forked):
            causes = (backup_named_in(result.forked),)
            yield found(Code.CLUSTER_FORKED, at, where + result.forked, subject=name, causes=causes)
        if result.shrunk and (name == run.holder or not source.shrunk):
            yield found(Code.INVENTORY_DROPPED, at, where + result.loss_in_words, subject=name)
