"""`status.backup.history`: the outcomes of the most recent slots.

The history is one compact string, because a manager holds 10,000 of them and users read the status that
contains it. Entries are separated by spaces, oldest first. Each is `SLOT:STATE:COUNT:SIZE:MILLISECONDS`, with
the slot in Unix seconds.
"""

import re
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

#: A month of daily backups, in less than 1 KiB.
MAX_HISTORY_SLOTS = 30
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


_ENTRY_PATTERN = re.compile(
    rf"(\d{{1,11}}):({'|'.join(SlotState)}):(\d{{1,9}}):(\d{{1,19}}):(\d{{1,12}})", re.ASCII
)


def parse_slot_history(history: str) -> list[PastSlot]:
    """Parse a history into its slots, oldest first. Unrecognised entries are skipped."""
    past_slots = []
    for entry in history.split()[-MAX_HISTORY_SLOTS:]:
        match = _ENTRY_PATTERN.fullmatch(entry)
        if match is None:
            continue
        timestamp, state, count, size, milliseconds = match.groups()
        past_slots.append(
            PastSlot(
                datetime.fromtimestamp(int(timestamp), UTC),
                SlotState(state),
                int(count),
                int(size),
                int(milliseconds) * _MILLISECOND,
            )
        )
    return past_slots


def with_slot(history: str, past: PastSlot) -> str:
    """Return the history with this slot appended. A retry replaces the slot's earlier entry."""
    prefix = f"{int(past.slot.timestamp())}:"
    entry = f"{prefix}{past.state}:{past.slots}:{max(past.size, 0)}:{max(past.duration // _MILLISECOND, 0)}"
    other_entries = [other for other in history.split() if not other.startswith(prefix)]
    return " ".join([*other_entries, entry][-MAX_HISTORY_SLOTS:])
