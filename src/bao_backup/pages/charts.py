"""The geometry of charts, in percent, so that they fit any screen and their texts keep their size."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.text import duration_in_words, size_in_words, time_in_words

#: In percent of the chart: a few slots are spread out, and get no wider bars.
_WIDEST_BAR = 8.0


class Bar(NamedTuple):
    """One bar of a chart."""

    left: float
    width: float
    height: float
    title: str


class Chart(NamedTuple):
    """Bars from zero, one for each successful slot. Other slots leave a gap."""

    name: str
    bars: list[Bar]
    last: str
    #: The marks of the vertical axis, from the top.
    scale: tuple[str, ...]


def charts_of(slots: Sequence[PastSlot]) -> list[Chart]:
    """The charts of size and duration; none without a successful slot."""
    if not any(each.state is SlotState.DONE for each in slots):
        return []
    return [
        _chart("Size", slots, lambda each: each.size, size_in_words),
        _chart("Duration", slots, lambda each: each.duration.total_seconds(), _seconds),
    ]


def share(start: datetime, moment: datetime, end: datetime) -> float:
    """Where a moment lies between two others, from 0 to 100."""
    return round(min(max((moment - start) / (end - start), 0), 1) * 100, 2) if end > start else 100


def _chart(
    name: str, slots: Sequence[PastSlot], value: Callable[[PastSlot], float], words: Callable[[float], str]
) -> Chart:
    done = [(place, each) for place, each in enumerate(slots) if each.state is SlotState.DONE]
    highest = max(value(each) for _, each in done)
    width = min(80 / len(slots), _WIDEST_BAR)
    step = (100 - width) / max(len(slots) - 1, 1)  # the first and the last bar are at the axis' two times
    bars = [
        Bar(
            left=round(place * step, 2),
            width=round(width, 2),
            height=max(round(100 * value(each) / (highest or 1), 2), 1),
            title=f"{time_in_words(each.slot)}: {words(value(each))}",
        )
        for place, each in done
    ]
    return Chart(name, bars, last=words(value(done[-1][1])), scale=(words(highest), words(highest / 2), "0"))


def _seconds(seconds: float) -> str:
    return duration_in_words(timedelta(seconds=seconds))
