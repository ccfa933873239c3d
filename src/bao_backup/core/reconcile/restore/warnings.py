"""The warnings of a restore, for the status, the events and the receivers of both managers.

An OpenBaoRestore has them in a condition, one on each line: the OpenBao operator's CRD drops our fields.
"""

import re

from bao_backup.core import shell
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import RestoreStatus
from bao_backup.core.documents.status import Condition, RunWarnings
from bao_backup.core.reconcile.backup.observed import RecordEvent
from bao_backup.core.reconcile.restore.observed import ObservedRestore
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX, Result

#: The type and the reason of the condition, and the reason of the events.
RUN_WARNING = "RunWarning"
_RESTORE_WORK_PREFIX = "restore of "
#: Matches warnings that were truncated to fit the result into a termination message.
_TRUNCATED_PATTERN = re.compile(r"^and \d+ more$|…$")


def warning_condition(observed: ObservedRestore, result: Result) -> Condition | None:
    """Build the RunWarning condition from the result's warnings, or return None if it has none."""
    if not result.warnings:
        return None
    lines = [options_to_fields(warning) for warning in result.warnings]
    if any(map(_TRUNCATED_PATTERN.search, lines)):
        job = f"job/{restore_run_name(observed.name)}"
        logs = shell.join(["kubectl", "-n", observed.namespace, "logs", job])
        lines.append(f"the Job's log has all warnings in full: {logs}")
    return Condition(
        type=RUN_WARNING,
        status="True",
        reason=RUN_WARNING,
        message="\n".join(lines),
        last_transition_time=result.finished,
        observed_generation=observed.generation,
    )


def status_warnings(status: RestoreStatus) -> list[str]:
    """Return the warnings in the status of a restore that has ended."""
    condition = status.condition(RUN_WARNING)
    return condition.message.splitlines() if condition else []


def warning_events(status: RestoreStatus) -> tuple[RecordEvent, ...]:
    """Return one event for each warning. They are recorded when the restore ends."""
    return tuple(
        RecordEvent(reason=RUN_WARNING, message=warning, warning=not warning.startswith(NOT_CHECKED_PREFIX))
        for warning in status_warnings(status)
    )


def command_warnings(result: Result) -> RunWarnings:
    """Convert the warnings of a command-line restore to a `runWarnings` entry in the cluster's status.

    The manager that `bao-backup serve` runs reports them from there. The entry's name contains the time, so
    that each restore's warnings count as new.
    """
    warnings = (text for text in result.warnings if not text.startswith(NOT_CHECKED_PREFIX))
    work = f"{_RESTORE_WORK_PREFIX}{result.finished:%Y-%m-%dT%H:%M:%SZ}"
    return RunWarnings(work=work, time=result.finished, warnings=tuple(warnings))


def is_restore_work(work: str) -> bool:
    """Whether `work`, the name of a `runWarnings` entry, stands for a command-line restore."""
    return work.startswith(_RESTORE_WORK_PREFIX)
