"""When a receiver gets its next message: a flood of one kind of finding is gathered into summaries."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from bao_backup.core.notify.message import Notice

#: After so many notices of one kind within `WINDOW`, the next ones wait for so many seconds.
PAUSES = ((50, 600.0), (5, 60.0))
WINDOW = 3600.0
FIRST_RETRY, LONGEST_RETRY = 2.0, 300.0


class Sent(NamedTuple):
    """An accepted message: its monotonic time, and how many notices of each kind it had."""

    at: float
    kinds: Counter[tuple[str, str]]


def with_sent(history: Sequence[Sent], notices: Iterable[Notice], now: float) -> tuple[Sent, ...]:
    """The history with one more message, and without those that no longer count."""
    return (*(each for each in history if now - each.at < WINDOW), Sent(now, Counter(map(_kind, notices))))


def is_due(history: Sequence[Sent], notices: Iterable[Notice], now: float) -> bool:
    """Whether any of the notices may go now. A kind that is new never waits."""
    for kind in set(map(_kind, notices)):
        recent = [each for each in history if kind in each.kinds and now - each.at < WINDOW]
        count = sum(each.kinds[kind] for each in recent)
        pause = next((seconds for least, seconds in PAUSES if count >= least), None)
        if pause is None or now - recent[-1].at >= pause:
            return True
    return False


def retry_after(failures: int) -> float:
    """Seconds until the next attempt, after so many failures in a row."""
    return min(FIRST_RETRY * 2.0 ** min(failures - 1, 20), LONGEST_RETRY)


def _kind(notice: Notice) -> tuple[str, str]:
    return notice.label, notice.code
