"""The geometry of charts, in percent, so that they fit any screen and their texts keep their size."""

from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.core.documents.slot_history import PastSlot, SlotState
from bao_backup.core.formatting import format_size, format_time, humanize_duration

#: In percent of the chart. With few slots, bars are spread out instead of getting wider.
_MAX_BAR_WIDTH = 8.0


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


def build_charts(slots: Sequence[PastSlot]) -> list[Chart]:
    """Build the size and duration charts, or none if no slot succeeded."""
    if not any(slot.state is SlotState.DONE for slot in slots):
        return []
    return [
        _build_chart("Size", slots, lambda slot: slot.size, format_size),
        _build_chart("Duration", slots, lambda slot: slot.duration.total_seconds(), _format_seconds),
    ]


def percent_elapsed(start: datetime, moment: datetime, end: datetime) -> float:
    """Return the position of `moment` between `start` and `end`, clamped to 0 to 100."""
    if end <= start:
        return 100
    fraction = (moment - start) / (end - start)
    return round(min(max(fraction, 0), 1) * 100, 2)


def _build_chart(
    name: str,
    slots: Sequence[PastSlot],
    get_value: Callable[[PastSlot], float],
    format_value: Callable[[float], str],
) -> Chart:
    successful = [(index, slot) for index, slot in enumerate(slots) if slot.state is SlotState.DONE]
    highest = max(get_value(slot) for _, slot in successful)
    width = min(80 / len(slots), _MAX_BAR_WIDTH)
    step = (100 - width) / max(len(slots) - 1, 1)  # the first and last slots are at the ends of the axis
    bars = [
        Bar(
            left=round(index * step, 2),
            width=round(width, 2),
            height=max(round(100 * get_value(past) / (highest or 1), 2), 1),
            title=f"{format_time(past.slot)}: {format_value(get_value(past))}",
        )
        for index, past in successful
    ]
    return Chart(
        name,
        bars,
        last=format_value(get_value(successful[-1][1])),
        scale=(format_value(highest), format_value(highest / 2), "0"),
    )


def _format_seconds(seconds: float) -> str:
    return humanize_duration(timedelta(seconds=seconds))
