"""The one place where a run's warnings reach the terminal and its result."""

from __future__ import annotations

from msgspec.structs import replace

from bao_backup.core.run.outcome import NOT_CHECKED, Result
from bao_backup.terminal.output import print_message
from bao_backup.terminal.warnings import WARNING, collected_warnings, is_collecting


def publish_warnings(result: Result) -> Result:
    """Print the result's own warnings, and return it with those that were reported on the way, too.

    Without `collecting_warnings`, the result is the caller's to show.
    """
    if not is_collecting():
        return result
    for warning in result.warnings:
        if not warning.startswith(NOT_CHECKED):
            print_message(WARNING + warning)
    return replace(result, warnings=collected_warnings(result.warnings))
