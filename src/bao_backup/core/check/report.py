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

#: A difference between clocks that is not an error, but needs attention.
SUSPICIOUS = timedelta(seconds=30)
#: The difference that servers tolerate in JWT logins (OpenBao documentation, "JWT/OIDC auth method",
#: `clock_skew_leeway`); S3 tolerates 15 minutes.
TOLERATED = timedelta(seconds=60)
#: Probes of other checks that are older than this belong to killed checks.
DEAD_AFTER = timedelta(minutes=15)

#: The number of slots to show. More than one in an hour is probably a mistake in the schedule.
SLOTS_SHOWN = 5
MOST_A_DAY = 24


class LineState(StrEnum):
    """The state of a line."""

    PASSED = "Passed"
    #: Backups work now, but somebody must act. It does not change the exit code.
    WARNING = "Warning"
    FAILED = "Failed"
    #: The identity has no right to do or see it, and runs do not need it.
    NOT_PERMITTED = "NotPermitted"
    #: It was not tested, or does not apply.
    SKIPPED = "Skipped"


class CheckLine(Value, frozen=True, kw_only=True):
    """One thing that was checked."""

    name: str
    state: LineState
    #: The finding, for people.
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
    #: When the credentials end, the earliest first.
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
    """A line that passed. With a `remedy`, it still needs attention."""
    return CheckLine(name=name, state=LineState.PASSED, words=words, remedy=remedy)


def warned(name: str, words: str, remedy: str) -> CheckLine:
    """A line for something that works now, and will end or go unnoticed unless somebody acts."""
    return CheckLine(name=name, state=LineState.WARNING, words=words, remedy=remedy)


def failed(name: str, error: BaoBackupError) -> CheckLine:
    """A line that failed with this error."""
    return CheckLine(
        name=name,
        state=LineState.FAILED,
        words=error.summary,
        remedy=error.hint,
        reason=error.reason,
        exit_code=error.exit_code,
    )


def not_permitted(name: str, words: str, remedy: str = "") -> CheckLine:
    """A line for something that the identity has no right to, and that runs do not need."""
    return CheckLine(name=name, state=LineState.NOT_PERMITTED, words=words, remedy=remedy)


def skipped(name: str, words: str) -> CheckLine:
    """A line that was not checked."""
    return CheckLine(name=name, state=LineState.SKIPPED, words=words)


def judge_copies(lines: Sequence[CheckLine]) -> CheckLine:
    """One line for the second target, from those of its own check: the first that failed, or its place."""
    return replace(next((line for line in lines if line.state is LineState.FAILED), lines[0]), name="copies")


# --- findings ----------------------------------------------------------------------------


def judge_server_clock(offset: timedelta | None) -> CheckLine:
    """Whether logins will fail because of the clocks. `None`: the server does not report its time."""
    doing = "compare this machine's clock with the server's"
    return _judge_clock("serverClock", "server", offset, lambda why: ServerClockError(doing, why))


def judge_store_clock(offset: timedelta) -> CheckLine:
    """Whether requests will fail because of the clocks."""
    doing = "compare this machine's clock with the store's"
    return _judge_clock("storeClock", "store", offset, lambda why: StorageClockError(doing, why))


def _judge_clock(
    name: str, whose: str, offset: timedelta | None, error: Callable[[str], BaoBackupError]
) -> CheckLine:
    if offset is None:
        return skipped(name, f"the {whose} does not report its time")
    apart = abs(offset)
    if apart < timedelta(seconds=2):
        return passed(name, f"the clocks of this machine and the {whose} agree")
    ahead = "ahead of" if offset > timedelta() else "behind"
    words = f"the {whose}'s clock is {duration_in_words(apart)} {ahead} this machine's"
    if apart > TOLERATED:
        return failed(name, error(words))
    remedy = (
        "synchronize both clocks (NTP): with a larger skew, logins are rejected" if apart > SUSPICIOUS else ""
    )
    return passed(name, words, remedy)


def with_expiries(
    lines: Sequence[CheckLine], expiries: Sequence[Expiry], schedule: Schedule | None, now: datetime
) -> list[CheckLine]:
    """The lines, with a warning for each credential that ends soon. That of a token is the login's line."""
    judged = list(lines)
    for expiry in (each for each in expiries if is_due(each, schedule, now)):
        line = warned("expiry", f"{expiry.describe(now)}, {age_in_words(expiry.time, now)}", expiry.remedy)
        if expiry.subject == Credential.TOKEN:
            judged = [replace(line, name="login") if each.name == "login" else each for each in judged]
        else:
            judged.append(line)
    return judged


def judge_slots(schedule: Schedule | None, now: datetime, *, suspended: bool = False) -> CheckLine:
    """The times of the next backups."""
    if schedule is None:
        return skipped("nextSlot", "no schedule is configured: only a document can set one")
    first, *later = schedule.next_starts(now, MOST_A_DAY + 1)
    then = ", ".join(time_in_words(start) for start in later[: SLOTS_SHOWN - 1])
    words = f"{time_in_words(first)}, {age_in_words(first, now)}; then {then}"
    if suspended:
        remedy = "set spec.backup.suspend to false to take backups"
        return passed("nextSlot", f"none, because spec.backup.suspend is true; otherwise {words}", remedy)
    if later[-1] - first < timedelta(days=1):
        remedy = (
            f"that is more than {MOST_A_DAY} backups a day: check the schedule's minute and hour fields (* "
            "*/6 * * * means every minute of every sixth hour)"
        )
        return passed("nextSlot", words, remedy)
    return passed("nextSlot", words)


# --- the result of a check that runs as a Job ---------------------------------------------------


def result_of(report: CheckReport, *, started: datetime, finished: datetime) -> Result:
    """The report as an executor's result: all failures with their remedies, or a success."""
    bad = report.failed
    counts = ", ".join(
        f"{count} {words}"
        for state, words in (
            (LineState.PASSED, "passed"),
            (LineState.WARNING, "with a warning"),
            (LineState.NOT_PERMITTED, "not permitted"),
        )
        if (count := sum(line.state is state for line in report.lines))
    )
    return Result(
        outcome=Outcome.FAILED if bad else Outcome.SUCCEEDED,
        reason=bad[0].reason if bad else "ConfigurationProven",
        message=in_one_line(bad) if bad else f"the configuration passed the check: {counts}",
        exit_code=report.exit_code,
        started=started,
        finished=finished,
        trigger=Trigger.MANUAL,
        expiries=report.expiries,
        warnings=tuple(in_one_line([line]) for line in report.lines if line.state is LineState.WARNING),
    )


def in_one_line(lines: Sequence[CheckLine]) -> str:
    """Lines with their remedies, joined to one line."""
    told = (
        f"{line.name}: {line.words}; {line.remedy}" if line.remedy else f"{line.name}: {line.words}"
        for line in lines
    )
    return " | ".join(told)
