"""Selects the warnings of a run that are sent to its receivers."""

from bao_backup.core.catalog.plaintext import ENCRYPTION_STOPPED
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX, SHRUNK_PREFIX, Result


def warnings_to_notify(result: Result, *, reports_holds: bool = True) -> tuple[str, ...]:
    """Return the result's warnings, except those that a separate finding already reports.

    Notes about what was not checked are omitted too. `reports_holds` means that a shrunk or forked backup in
    this result gets its own finding, so that the warnings about it are not needed.
    """
    already_reported = [failure.message for failure in result.failed_targets]
    already_reported.extend(result.restores)
    if result.retention:
        already_reported.extend(result.retention.failed)
    if result.key and not result.succeeded:
        already_reported.append(result.key)
    if result.encryption_stopped:
        already_reported.append(ENCRYPTION_STOPPED)
    if reports_holds and result.forked:
        # The description may be truncated. The backup's name is enough to recognise the fork.
        already_reported.append(result.forked.partition(":")[0])
    if reports_holds and result.shrunk:
        already_reported.extend((SHRUNK_PREFIX, f"{result.shrunk} has shrunk", result.loss_in_words))
    return tuple(
        warning
        for warning in result.warnings
        if not warning.startswith(NOT_CHECKED_PREFIX)
        and not any(text in warning for text in already_reported)
    )
