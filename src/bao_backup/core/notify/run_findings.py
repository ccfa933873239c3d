"""The findings of one run without a manager, as from cron."""

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple

from bao_backup.core.health.finding import Code, Finding, build_finding, failure_finding, observed_finding
from bao_backup.core.health.one_time_findings import restored_finding, run_warning_finding
from bao_backup.core.reconcile.backup.fallback import describe_fallback
from bao_backup.core.run.observations import PROTECTION_CODES, observe
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.warnings import warnings_to_notify
from bao_backup.core.schedule.credential_expiry import is_warning_due

if TYPE_CHECKING:
    from bao_backup.core.schedule.cron import Schedule

#: Command -> the finding when it fails.
FAILURE_CODE_BY_COMMAND = {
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
    target_results: Mapping[str, Result]
    #: The targets that the document configures for this command. None: unknown.
    configured_targets: Collection[str] | None = None
    #: The target selected on the command line.
    selected_target: str = ""
    #: Whether the backup job has found that the primary target lost its earlier backups.
    primary_emptied: bool = False
    #: The document's schedule: a renewed token must last until its next slot. None: unknown.
    schedule: Schedule | None = None
    #: The findings about the cluster's safe. None: it was not checked.
    safe_findings: tuple[Finding, ...] | None = None

    @property
    def backup_target(self) -> str:
        """For `backup`: the target that has the new backup."""
        return self.result.target or self.selected_target


def run_findings(run: RunReport) -> Iterator[Finding]:
    """Yield the findings of a run. No manager retries it, so a failure is urgent."""
    command = run.command
    finished = run.result.finished
    results = {run.selected_target: run.result} if command == "backup" else run.target_results
    for name, result in results.items():
        if not result.succeeded:
            work = _describe_work(command, name)
            code = FAILURE_CODE_BY_COMMAND[command]
            yield failure_finding(
                code, finished, work, result.reason, result.message, urgent=True, subject=name
            )
    if warnings := warnings_to_notify(run.result):
        yield run_warning_finding(command, finished, warnings)
    if command == "backup" and run.result.succeeded:
        yield from _backup_findings(run)
    if run.result.restores:
        yield restored_finding(finished, run.result.restores)
    yield from run.safe_findings or ()


def _describe_work(command: str, target: str) -> str:
    preposition = "to" if command in {"backup", "copy"} else "of"
    return f"{command} {preposition} the target {target}" if target else command


def _backup_findings(run: RunReport) -> Iterator[Finding]:
    """Yield the findings of a successful backup: failed targets, retention, holds, encryption, expiry."""
    result = run.result
    finished = result.finished
    for name, attempt in run.target_results.items():
        if attempt.succeeded:
            continue
        if name:
            yield failure_finding(
                Code.COPY_FAILED,
                finished,
                _describe_work("copy", name),
                attempt.reason,
                attempt.message,
                subject=name,
            )
        else:
            message = describe_fallback(result.target, attempt.reason, attempt.message)
            yield build_finding(Code.PRIMARY_TARGET_FAILING, finished, message, reason=attempt.reason)
    if result.retention is not None and result.retention.failed:
        yield build_finding(
            Code.RETENTION_FAILED, finished, result.retention.failed[0], subject=run.backup_target
        )
    yield from _observed_findings(run)
    for expiry in result.expiries:
        if is_warning_due(expiry, run.schedule, finished):
            message = expiry.describe(finished)
            yield build_finding(
                Code.CREDENTIAL_EXPIRING, finished, message, remedy=expiry.remedy, subject=expiry.subject
            )


def _observed_findings(run: RunReport) -> Iterator[Finding]:
    """Yield the findings that a backup run observed in each of its targets.

    If the target that took the backup has a hold, it is not repeated for the targets that received copies.
    """
    found_by_backup = observe(run.target_results[run.backup_target]).found.keys() - PROTECTION_CODES
    forks = [result.forked for result in run.target_results.values()]
    for name, result in run.target_results.items():
        prefix = f"in the target {name}, " if name else ""
        for code, description in observe(result).found.items():
            if name == run.backup_target or code not in found_by_backup:
                # Only a backup can end `EncryptionStopped`, and a fallback target may never take another.
                subject = run.selected_target if code == Code.ENCRYPTION_STOPPED else name
                yield observed_finding(code, run.result.finished, prefix + description, subject, forks)
