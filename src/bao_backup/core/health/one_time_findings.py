"""One-time findings: the warnings of a run, a past restore, and the outcome of a finished OpenBaoRestore.

A manager cannot detect when they are resolved, so receivers are notified once, and health is not affected.
"""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from zlib import crc32

from bao_backup.core import shell
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import ANNOUNCED_RESTORES, RunWarnings
from bao_backup.core.health.finding import CODES, Code, Finding, build_finding
from bao_backup.core.reconcile.restore.final_status import RESTART_REQUIRED, summarize_restart
from bao_backup.core.reconcile.restore.next_steps import ACTION_REQUIRED, summarize_action
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, status_warnings
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX

#: What varies between runs, and is ignored when warnings are compared. Names such as dr1 and vault-0 do not.
_VARYING_TEXT_PATTERN = re.compile(
    r"""
    [^\s/]*                                  # a word, or a part of a path, that contains
    (?: (?<![a-z\d]) (?<![a-z\d][-_]) \d     # a number that continues no name: a count, a size, a time
      | [\da-f]{8}                           # or an ID
    ) [^\s/]*
    | s\b                                    # a plural ending
    """,
    re.VERBOSE,
)

#: A restore's status without any of these strings has no finding, and need not be decoded.
RESTORE_FINDING_MARKERS = (RestorePhase.FAILED, ACTION_REQUIRED, RESTART_REQUIRED, RUN_WARNING)


def run_warning_finding(work: str, at: datetime, warnings: Sequence[str]) -> Finding:
    """Build the finding for the warnings of the last run of `work`, such as "scrub"."""
    causes = dict.fromkeys(
        f"{crc32(_VARYING_TEXT_PATTERN.sub('', warning).encode()):08x}" for warning in warnings
    )
    return build_finding(
        Code.RUN_WARNING, at, f"the {work} warned: {'; '.join(warnings)}", subject=work, causes=causes
    )


def restored_finding(at: datetime, warnings: Sequence[str]) -> Finding:
    """Build the finding for the restores that a backup announces.

    Unlike other warnings, two of them differ even if only their times do.
    """
    causes = (f"{crc32(warning.encode()):08x}" for warning in warnings)
    return build_finding(Code.CLUSTER_RESTORED, at, "; ".join(warnings), causes=causes)


def saved_warnings_finding(run: RunWarnings) -> Finding:
    """Build the finding for warnings that a manager has saved in a cluster's status."""
    if run.work == ANNOUNCED_RESTORES:
        return restored_finding(run.time, run.warnings)
    return run_warning_finding(run.work, run.time, run.warnings)


def restore_findings(namespace: str, name: str, status: RestoreStatus) -> Iterator[Finding]:
    """Yield the findings of a finished restore: its failure, remaining manual steps, and warnings."""
    completed_at = status.completion_time
    if completed_at is None:
        return

    def restore_finding(code: Code, message: str, *, critical: bool = False) -> Finding:
        command = shell.join(["kubectl", "-n", namespace, "describe", "openbaorestore", name])
        remedy = f"{CODES[code].remedy}: {command}"
        return build_finding(
            code, completed_at, message, critical=critical, remedy=remedy, subject=name, reason=status.reason
        )

    if status.phase is RestorePhase.FAILED:
        # Any other reason means that the server is sealed, or that it is unknown whose data it holds.
        complete = status.condition("RestoreComplete")
        critical = complete is not None and complete.reason != "RestoreFailed"
        message = f"the restore {name} failed; {status.reason}: {status.message}"
        yield restore_finding(Code.RESTORE_FAILED, message, critical=critical)
    if action := status.condition(ACTION_REQUIRED):
        message = f"the restore {name} needs manual action: {summarize_action(action)}"
        yield restore_finding(Code.RESTORE_UNFINISHED, message)
    if restart := status.condition(RESTART_REQUIRED):
        yield build_finding(
            Code.STALE_STANDBYS, restart.last_transition_time, summarize_restart(restart), subject=name
        )
    if warnings := [
        warning for warning in status_warnings(status) if not warning.startswith(NOT_CHECKED_PREFIX)
    ]:
        yield run_warning_finding(f"restore {name}", completed_at, warnings)
