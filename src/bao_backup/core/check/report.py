"""The result of a configuration check: its lines, their states, and the exit code.

A failed line does not stop the later ones, unless they depend on it.
"""

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from typing import TYPE_CHECKING

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import ServerClockError
from bao_backup.core.errors.storage import StorageClockError
from bao_backup.core.formatting import format_age, format_time, humanize_duration
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, is_warning_due
from bao_backup.core.values import Value

if TYPE_CHECKING:
    from bao_backup.core.schedule.cron import Schedule

#: Clock skew above this is not an error yet, but needs attention.
CLOCK_SKEW_WARNING = timedelta(seconds=30)
#: The skew that servers tolerate in JWT logins (OpenBao documentation, "JWT/OIDC auth method",
#: `clock_skew_leeway`); S3 tolerates 15 minutes.
MAX_CLOCK_SKEW = timedelta(seconds=60)

SLOTS_SHOWN = 5
#: More than one slot an hour is probably a mistake in the schedule.
MAX_SLOTS_PER_DAY = 24


class LineState(StrEnum):
    """The state of a line."""

    PASSED = "Passed"
    #: Backups work now, but somebody must act. It does not change the exit code.
    WARNING = "Warning"
    FAILED = "Failed"
    #: The identity lacks the permission for this, and runs do not need it.
    NOT_PERMITTED = "NotPermitted"
    #: It was not tested, or does not apply.
    SKIPPED = "Skipped"


class CheckLine(Value, frozen=True, kw_only=True):
    """One thing that was checked."""

    name: str
    state: LineState
    #: The human-readable message.
    words: str
    #: What to do about it. A passed line may also have one, if something needs attention.
    remedy: str = ""
    #: The error's reason and exit code, for a failed line.
    reason: str = ""
    exit_code: int = 0


class CheckReport(Value, frozen=True, kw_only=True):
    """All lines of one check, in the order in which they were tried."""

    namespace: str
    name: str
    lines: tuple[CheckLine, ...]
    #: When the credentials expire, earliest first.
    expiries: tuple[Expiry, ...] = ()

    @property
    def failed(self) -> tuple[CheckLine, ...]:
        """The lines that failed."""
        return tuple(line for line in self.lines if line.state is LineState.FAILED)

    @property
    def exit_code(self) -> int:
        """The exit code of the first failed line. 0 if none failed."""
        return next((line.exit_code for line in self.failed), 0)


# --- lines -------------------------------------------------------------------------------------


def passed_line(name: str, message: str, remedy: str = "") -> CheckLine:
    """Build a passed line. With a `remedy`, it still needs attention."""
    return CheckLine(name=name, state=LineState.PASSED, words=message, remedy=remedy)


def warning_line(name: str, message: str, remedy: str) -> CheckLine:
    """Build a warning: something works now, but will break or go unnoticed unless the user acts."""
    return CheckLine(name=name, state=LineState.WARNING, words=message, remedy=remedy)


def failed_line(name: str, error: BaoBackupError) -> CheckLine:
    """Build a failed line from an error."""
    return CheckLine(
        name=name,
        state=LineState.FAILED,
        words=error.summary,
        remedy=error.hint,
        reason=error.reason,
        exit_code=error.exit_code,
    )


def not_permitted_line(name: str, message: str, remedy: str = "") -> CheckLine:
    """Build a line for something that the identity has no permission for, and that runs do not need."""
    return CheckLine(name=name, state=LineState.NOT_PERMITTED, words=message, remedy=remedy)


def skipped_line(name: str, message: str) -> CheckLine:
    """Build a line for something that was not checked."""
    return CheckLine(name=name, state=LineState.SKIPPED, words=message)


def summarize_copy_target(lines: Sequence[CheckLine]) -> CheckLine:
    """Reduce the secondary target's lines to one: its first failure, or else the line with its location."""
    failures = (line for line in lines if line.state is LineState.FAILED)
    return replace(next(failures, lines[0]), name="copies")


# --- findings ----------------------------------------------------------------------------


def evaluate_server_clock(offset: timedelta | None) -> CheckLine:
    """Report whether clock skew will break logins. `offset` is None if the server reports no time."""
    doing = "compare this machine's clock with the server's"
    return _evaluate_clock("serverClock", "server", offset, lambda why: ServerClockError(doing, why))


def evaluate_store_clock(offset: timedelta) -> CheckLine:
    """Report whether clock skew will break requests to the store."""
    doing = "compare this machine's clock with the store's"
    return _evaluate_clock("storeClock", "store", offset, lambda why: StorageClockError(doing, why))


def _evaluate_clock(
    name: str, peer: str, offset: timedelta | None, build_error: Callable[[str], BaoBackupError]
) -> CheckLine:
    """Return the check line called `name` for the clock skew between this machine and `peer`.

    `peer` is "server" or "store", and `offset` is how far its clock is ahead. If the skew is too large,
    `build_error` turns the message into the line's error.
    """
    if offset is None:
        return skipped_line(name, f"the {peer} does not report its time")
    skew = abs(offset)
    if skew < timedelta(seconds=2):
        return passed_line(name, f"the clocks of this machine and the {peer} agree")
    direction = "ahead of" if offset > timedelta() else "behind"
    message = f"the {peer}'s clock is {humanize_duration(skew)} {direction} this machine's"
    if skew > MAX_CLOCK_SKEW:
        return failed_line(name, build_error(message))
    remedy = (
        "synchronize both clocks (NTP): with a larger skew, logins are rejected"
        if skew > CLOCK_SKEW_WARNING
        else ""
    )
    return passed_line(name, message, remedy)


def add_expiry_warnings(
    lines: Sequence[CheckLine], expiries: Sequence[Expiry], schedule: Schedule | None, now: datetime
) -> list[CheckLine]:
    """Return the lines, with a warning for each credential that expires soon.

    The warning for a token replaces the "login" line, unless that line has a warning of its own.
    """
    result = list(lines)
    for expiry in expiries:
        if not is_warning_due(expiry, schedule, now):
            continue
        warning = warning_line(
            "expiry", f"{expiry.describe(now)}, {format_age(expiry.time, now)}", expiry.remedy
        )
        login_passed = any(line.name == "login" and line.state is LineState.PASSED for line in result)
        if expiry.subject == Credential.TOKEN and login_passed:
            result = [replace(warning, name="login") if line.name == "login" else line for line in result]
        else:
            result.append(warning)
    return result


def evaluate_schedule(schedule: Schedule | None, now: datetime, *, suspended: bool = False) -> CheckLine:
    """Report the times of the next backups, with a remedy if they are suspended or too frequent."""
    if schedule is None:
        return skipped_line("nextSlot", "no schedule is configured: only a document can set one")
    first, *later = schedule.next_starts(now, MAX_SLOTS_PER_DAY + 1)
    later_times = ", ".join(format_time(start) for start in later[: SLOTS_SHOWN - 1])
    message = f"{format_time(first)}, {format_age(first, now)}; then {later_times}"
    if suspended:
        remedy = "set spec.backup.suspend to false to take backups"
        return passed_line(
            "nextSlot", f"none, because spec.backup.suspend is true; otherwise {message}", remedy
        )
    if later[-1] - first < timedelta(days=1):
        remedy = (
            f"that is more than {MAX_SLOTS_PER_DAY} backups a day: "
            "check the schedule's minute and hour fields (* "
            "*/6 * * * means every minute of every sixth hour)"
        )
        return passed_line("nextSlot", message, remedy)
    return passed_line("nextSlot", message)


# --- the result of a check that runs as a Job ---------------------------------------------------


def report_to_result(report: CheckReport, *, started: datetime, finished: datetime) -> Result:
    """Convert the report to an executor's result: all failures with their remedies, or a success."""
    failures = report.failed
    labels = {
        LineState.PASSED: "passed",
        LineState.WARNING: "with a warning",
        LineState.NOT_PERMITTED: "not permitted",
    }
    states = [line.state for line in report.lines]
    counts = ", ".join(f"{states.count(state)} {label}" for state, label in labels.items() if state in states)
    if skipped := [line.name for line in report.lines if line.state is LineState.SKIPPED]:
        counts += f"; not checked: {', '.join(skipped)}"
    return Result(
        outcome=Outcome.FAILED if failures else Outcome.SUCCEEDED,
        reason=failures[0].reason if failures else "ConfigurationProven",
        message=join_check_lines(failures) if failures else f"the configuration passed the check: {counts}",
        exit_code=report.exit_code,
        started=started,
        finished=finished,
        trigger=Trigger.MANUAL,
        expiries=report.expiries,
        warnings=tuple(join_check_lines([line]) for line in report.lines if line.state is LineState.WARNING),
    )


def join_check_lines(lines: Sequence[CheckLine]) -> str:
    """Format check lines and their remedies as one line of text."""
    parts = (
        f"{line.name}: {line.words}; {line.remedy}" if line.remedy else f"{line.name}: {line.words}"
        for line in lines
    )
    return " | ".join(parts)
