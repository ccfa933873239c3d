"""The findings of a cluster as the condition `Ready`, which kubectl, Flux and Argo CD read."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from bao_backup.core.documents.status import BackupStatus, Condition
from bao_backup.core.health.finding import Finding
from bao_backup.core.text import time_in_words

READY = "Ready"
#: How the message begins. It tells our condition from another operator's, whose reasons may be the same.
MARK = "bao-backup: "


def ready_condition(findings: Sequence[Finding], status: BackupStatus, now: datetime) -> Condition | None:
    """False with the worst finding, or else True. None for a cluster that asks for no backups."""
    if findings:
        worst, *others = findings
        also = f" (also: {', '.join(dict.fromkeys(each.code for each in others))})" if others else ""
        verdict, reason, message = "False", worst.code.value, f"{worst.message}; {worst.remedy}{also}"
    elif status.schedule is None:
        return None
    elif status.last_backup_time is None:
        verdict, reason, message = "True", "AwaitingFirstBackup", "no findings, and no backup yet"
    else:
        verdict, reason = "True", "Healthy"
        message = f"no findings; the last good backup was taken at {time_in_words(status.last_backup_time)}"
    return Condition(
        type=READY,
        status=verdict,
        reason=reason,
        message=MARK + message,
        last_transition_time=now,
        observed_generation=status.observed_generation,
    )
