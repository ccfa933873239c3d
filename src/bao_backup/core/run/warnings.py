"""Selects the warnings of a run that are sent to its receivers."""

from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX, Result


def warnings_to_notify(result: Result) -> tuple[str, ...]:
    """Return the result's warnings, except repetitions of a finding and notes about what was not checked."""
    return tuple(
        warning
        for warning in result.warnings
        if not warning.startswith(NOT_CHECKED_PREFIX) and not result.is_repetition(warning)
    )
