"""Collects the lines of a check."""

from collections.abc import Callable, Iterable

from bao_backup.core.check.report import CheckLine, failed_line, skipped_line, warning_line
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.flows.cancellation import Cancellation


class CheckLines:
    """The lines of a check so far, in order."""

    def __init__(self, stop: Cancellation) -> None:
        self._stop = stop
        self.all: list[CheckLine] = []

    def add(self, line: CheckLine) -> None:
        """Add a line."""
        self.all.append(line)

    def replace(self, line: CheckLine) -> None:
        """Replace the earlier line that has the same name."""
        names = [earlier.name for earlier in self.all]
        self.all[names.index(line.name)] = line

    def attempt(self, name: str, check: Callable[[], CheckLine]) -> BaoBackupError | None:
        """Add the line that `check` returns, or a failed line for its error. Returns the error.

        Raises InterruptedRunError if the check was interrupted.
        """
        self._stop.raise_if_cancelled()
        try:
            self.add(check())
        except InterruptedRunError:
            raise
        except BaoBackupError as error:
            self._stop.raise_if_cancelled()
            self.add(failed_line(name, error))
            return error
        return None

    def attempt_or_warn(self, name: str, check: Callable[[], CheckLine], remedy: str) -> None:
        """Like `attempt`, for something that backups do not need: an error only warns, with `remedy`."""
        if error := self.attempt(name, check):
            self.replace(warning_line(name, error.summary, remedy))

    def skip(self, names: Iterable[str], why: str) -> None:
        """Add a skipped line for each name."""
        self.all += [skipped_line(name, why) for name in names]
