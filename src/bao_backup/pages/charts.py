"""The geometry of charts, in percent, so that they fit any screen and their texts keep their size."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.text import duration_in_words, size_in_words, time_in_words

#: In percent of the chart. With few slots, bars are spread out instead of getting wider.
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
    #: The labels of the vertical axis, from the top.
    scale: tuple[str, ...]


def charts_of(slots: Sequence[PastSlot]) -> list[Chart]:
    """Build the size and duration charts, or none if no slot succeeded."""
    if not any(slot.state is SlotState.DONE for slot in slots):
        return []
    return [
        _chart("Size", slots, lambda slot: slot.size, size_in_words),
        _chart("Duration", slots, lambda slot: slot.duration.total_seconds(), _seconds),
    ]


def share(start: datetime, moment: datetime, end: datetime) -> float:
    """Return the position of `moment` between `start` and `end`, clamped to 0 to 100."""
    if end <= start:
        return 100
    fraction = (moment - start) / (end - start)
    return round(min(max(fraction, 0), 1) * 100, 2)


def _chart(
    name: str, slots: Sequence[PastSlot], value: Callable[[PastSlot], float], words: Callable[[float], str]
) -> Chart:
    successful = [(index, slot) for index, slot in enumerate(slots) if slot.state is SlotState.DONE]
    highest = max(value(slot) for _, slot in successful)
    width = min(80 / len(slots), _WIDEST_BAR)
    step = (100 - width) / max(len(slots) - 1, 1)  # the first and last slots are at the ends of the axis
    bars = [
        Bar(
            left=round(index * step, 2),
            width=round(width, 2),
            height=max(round(100 * value(past) / (highest or 1), 2), 1),
            title=f"{time_in_words(past.slot)}: {words(value(past))}",
        )
        for index, past in successful
    ]
    return Chart(
        name, bars, last=words(value(successful[-1][1])), scale=(words(highest), words(highest / 2), "0")
    )


def _seconds(seconds: float) -> str:
    return duration_in_words(timedelta(seconds=seconds))
