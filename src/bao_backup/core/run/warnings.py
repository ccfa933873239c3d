"""Which warnings of a run its receivers are told."""

from __future__ import annotations

from bao_backup.core.catalog.selection import ENCRYPTION_STOPPED
from bao_backup.core.run.outcome import NOT_CHECKED, SHRUNK, Result


def warnings_to_tell(result: Result, *, reports_holds: bool = True) -> tuple[str, ...]:
    """The result's warnings, without those that a finding of its own tells already.

    `reports_holds`: whether a loss or a fork in this result becomes a finding.
    """
    told = [failure.message for failure in result.failed_targets]
    told += result.retention.failed if result.retention else ()
    told += (result.key,) if result.key and not result.succeeded else ()
    told += (ENCRYPTION_STOPPED,) if result.encryption_stopped else ()
    if reports_holds:
        # A long result is cut short. The backup's name is enough to recognise the fork.
        told += (result.forked.partition(":")[0],) if result.forked else ()
        told += (SHRUNK, f"{result.shrunk} has shrunk") if result.shrunk else ()
    return tuple(
        warning
        for warning in result.warnings
        if not warning.startswith(NOT_CHECKED) and not any(text in warning for text in told)
    )
