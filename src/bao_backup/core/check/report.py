"""The result of a configuration check: its lines, their states, and the exit code.

A failed line does not stop the later ones, unless they depend on it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from enum import StrEnum
from typing import TYPE_CHECKING

from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.server import ServerClockError
from bao_backup.core.errors.storage import StorageClockError
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.schedule.credential_expiry import Credential, Expiry, is_due
from bao_backup.core.text import age_in_words, duration_in_words, time_in_words
from bao_backup.core.values import Value

if TYPE_CHECKING:
    from bao_backup.core.schedule.cron import Schedule

#: Clock skew above this is not an error yet, but needs attention.
SUSPICIOUS = timedelta(seconds=30)
#: The skew that servers tolerate in JWT logins (OpenBao documentation, "JWT/OIDC auth method",
#: `clock_skew_leeway`); S3 tolerates 15 minutes.
TOLERATED = timedelta(seconds=60)
#: Probes of other checks that are older than this belong to killed checks.
DEAD_AFTER = timedelta(minutes=15)

SLOTS_SHOWN = 5
#: More than one slot an hour is probably a mistake in the schedule.
MOST_A_DAY = 24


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


def passed(name: str, words: str, remedy: str = "") -> CheckLine:
    """Build a passed line. With a `remedy`, it still needs attention."""
    return CheckLine(name=name, state=LineState.PASSED, words=words, remedy=remedy)


def warned(name: str, words: str, remedy: str) -> CheckLine:
    """Build a warning: something works now, but will break or go unnoticed unless the user acts."""
    return CheckLine(name=name, state=LineState.WARNING, words=words, remedy=remedy)


def failed(name: str, error: BaoBackupError) -> CheckLine:
    """Build a failed line from an error."""
    return CheckLine(
        name=name,
        state=LineState.FAILED,
        words=error.summary,
        remedy=error.hint,
        reason=error.reason,
        exit_code=error.exit_code,
    )


def not_permitted(name: str, words: str, remedy: str = "") -> CheckLine:
    """Build a line for something that the identity has no permission for, and that runs do not need."""
    return CheckLine(name=name, state=LineState.NOT_PERMITTED, words=words, remedy=remedy)


def skipped(name: str, words: str) -> CheckLine:
    """Build a line for something that was not checked."""
    return CheckLine(name=name, state=LineState.SKIPPED, words=words)


def judge_copies(lines: Sequence[CheckLine]) -> CheckLine:
    """Reduce the secondary target's lines to one: its first failure, or else the line with its location."""
    failures = (line for line in lines if line.state is LineState.FAILED)
    return replace(next(failures, lines[0]), name="copies")


# --- findings ----------------------------------------------------------------------------


def judge_server_clock(offset: timedelta | None) -> CheckLine:
    """Report whether clock skew will break logins. `offset` is None if the server reports no time."""
    doing = "compare this machine's clock with the server's"
    return _judge_clock("serverClock", "server", offset, lambda why: ServerClockError(doing, why))


def judge_store_clock(offset: timedelta) -> CheckLine:
    """Report whether clock skew will break requests to the store."""
    doing = "compare this machine's clock with the store's"
    return _judge_clock("storeClock", "store", offset, lambda why: StorageClockError(doing, why))


def _judge_clock(
    name: str, whose: str, offset: timedelta | None, error: Callable[[str], BaoBackupError]
) -> CheckLine:
    if offset is None:
        return skipped(name, f"the {whose} does not report its time")
    skew = abs(offset)
    if skew < timedelta(seconds=2):
        return passed(name, f"the clocks of this machine and the {whose} agree")
    direction = "ahead of" if offset > timedelta() else "behind"
    message = f"the {whose}'s clock is {duration_in_words(skew)} {direction} this machine's"
    if skew > TOLERATED:
        return failed(name, error(message))
    remedy = (
        "synchronize both clocks (NTP): with a larger skew, logins are rejected" if skew > SUSPICIOUS else ""
    )
    return passed(name, message, remedy)


def with_expiries(
    lines: Sequence[CheckLine], expiries: Sequence[Expiry], schedule: Schedule | None, now: datetime
) -> list[CheckLine]:
    """Return the lines, with a warning for each credential that expires soon.

    The warning for a token replaces the "login" line.
    """
    result = list(lines)
    for expiry in expiries:
        if not is_due(expiry, schedule, now):
            continue
        warning = warned("expiry", f"{expiry.describe(now)}, {age_in_words(expiry.time, now)}", expiry.remedy)
        if expiry.subject == Credential.TOKEN:
            result = [replace(warning, name="login") if line.name == "login" else line for line in result]
        else:
            result.append(warning)
    return result


def judge_slots(schedule: Schedule | None, now: datetime, *, suspended: bool = False) -> CheckLine:
    """Report the times of the next backups, with a remedy if they are suspended or too frequent."""
    if schedule is None:
        return skipped("nextSlot", "no schedule is configured: only a document can set one")
    first, *later = schedule.next_starts(now, MOST_A_DAY + 1)
    later_times = ", ".join(time_in_words(start) for start in later[: SLOTS_SHOWN - 1])
    message = f"{time_in_words(first)}, {age_in_words(first, now)}; then {later_times}"
    if suspended:
        remedy = "set spec.backup.suspend to false to take backups"
        return passed("nextSlot", f"none, because spec.backup.suspend is true; otherwise {message}", remedy)
    if later[-1] - first < timedelta(days=1):
        remedy = (
            f"that is more than {MOST_A_DAY} backups a day: check the schedule's minute and hour fields (* "
            "*/6 * * * means every minute of every sixth hour)"
        )
        return passed("nextSlot", message, remedy)
    return passed("nextSlot", message)


# --- the result of a check that runs as a Job ---------------------------------------------------


def result_of(report: CheckReport, *, started: datetime, finished: datetime) -> Result:
    """Convert the report to an executor's result: all failures with their remedies, or a success."""
    failures = report.failed
    labels = {
        LineState.PASSED: "passed",
        LineState.WARNING: "with a warning",
        LineState.NOT_PERMITTED: "not permitted",
    }
    states = [line.state for line in report.lines]
    counts = ", ".join(f"{states.count(state)} {label}" for state, label in labels.items() if state in states)
    return Result(
        outcome=Outcome.FAILED if failures else Outcome.SUCCEEDED,
        reason=failures[0].reason if failures else "ConfigurationProven",
        message=in_one_line(failures) if failures else f"the configuration passed the check: {counts}",
        exit_code=report.exit_code,
        started=started,
        finished=finished,
        trigger=Trigger.MANUAL,
        expiries=report.expiries,
        warnings=tuple(in_one_line([line]) for line in report.lines if line.state is LineState.WARNING),
    )


def in_one_line(lines: Sequence[CheckLine]) -> str:
    """Format check lines and their remedies as one line of text."""
    parts = (
        f"{line.name}: {line.words}; {line.remedy}" if line.remedy else f"{line.name}: {line.words}"
        for line in lines
    )
    return " | ".join(parts)
