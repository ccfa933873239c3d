"""`status.backup.history`: how the last slots ended.

It is one short text, because a manager holds 10,000 of them and people read the status around it. Spaces
separate its entries, the oldest first. Each is `SLOT:STATE:COUNT:SIZE:MILLISECONDS`, with the slot in Unix
seconds.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

#: A month of daily backups, in less than 1 KiB.
KEPT_SLOTS = 30
_MILLISECOND = timedelta(milliseconds=1)


class SlotState(StrEnum):
    """How a slot ended."""

    DONE = "done"
    FAILED = "failed"
    MISSED = "missed"


class PastSlot(NamedTuple):
    """A slot, or a manual run, that has ended."""

    slot: datetime
    state: SlotState
    #: How many slots in a row were missed, up to this one.
    slots: int = 1
    size: int = 0
    duration: timedelta = timedelta()


_ENTRY = re.compile(rf"(\d{{1,11}}):({'|'.join(SlotState)}):(\d{{1,9}}):(\d{{1,19}}):(\d{{1,12}})", re.ASCII)


def read_history(history: str) -> list[PastSlot]:
    """The slots, oldest first. Entries that this version cannot read are left out."""
    found = filter(None, map(_ENTRY.fullmatch, history.split()[-KEPT_SLOTS:]))
    return [
        PastSlot(
            datetime.fromtimestamp(int(slot), UTC),
            SlotState(state),
            int(n),
            int(size),
            int(ms) * _MILLISECOND,
        )
        for slot, state, n, size, ms in (each.groups() for each in found)
    ]


def with_slot(history: str, past: PastSlot) -> str:
    """The history with this slot at its end. A retry replaces the slot's earlier entry."""
    slot = f"{int(past.slot.timestamp())}:"
    entry = f"{slot}{past.state}:{past.slots}:{max(past.size, 0)}:{max(past.duration // _MILLISECOND, 0)}"
    others = [each for each in history.split() if not each.startswith(slot)]
    return " ".join([*others, entry][-KEPT_SLOTS:])
