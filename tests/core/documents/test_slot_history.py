"""The slot history stays small, and tolerates entries that other programs wrote."""

from datetime import UTC, datetime, timedelta

from bao_backup.core.documents.slot_history import (
    MAX_HISTORY_SLOTS,
    PastSlot,
    SlotState,
    parse_slot_history,
    with_slot,
)

SLOT = datetime(2026, 11, 22, 2, tzinfo=UTC)
DONE = PastSlot(SLOT, SlotState.DONE, size=1 << 30, duration=timedelta(seconds=72.5))


def test_the_slot_history_keeps_only_the_newest_slots_and_stays_under_1_kib() -> None:
    """Each slot records a backup of 100 MiB. Larger sizes need more digits."""
    slots = [DONE._replace(slot=SLOT + timedelta(days=day), size=100 << 20) for day in range(100)]
    history = ""
    for each in slots:
        history = with_slot(history, each)
    assert parse_slot_history(history) == slots[-MAX_HISTORY_SLOTS:]
    assert len(history) < 1024


def test_a_successful_retry_replaces_the_failed_entry_of_its_slot() -> None:
    assert parse_slot_history(with_slot(with_slot("", PastSlot(SLOT, SlotState.FAILED)), DONE)) == [DONE]


def test_unknown_slot_history_entries_are_preserved_on_write_and_skipped_on_read() -> None:
    """A later version may have written them."""
    foreign = f"1:skipped:1:0:0 {'9' * 30}:done:1:0:0 nonsense"
    history = with_slot(foreign, DONE)
    assert history.startswith(foreign)
    assert parse_slot_history(history) == [DONE]
