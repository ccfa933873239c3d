"""What a restore makes of one secret, from what the backup and the server have."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec
import pytest

from bao_backup.core.barrier.kv import SecretMetadata, VersionState, read_data
from bao_backup.core.recovery.item import Item, same_value
from bao_backup.core.recovery.plan import decide
from bao_backup.core.recovery.stored import secret_item
from bao_backup.core.recovery.versioned import Held, ServerMetadata, compare, writes_of

THEN, LATER, LAST = (f"2026-11-2{day}T02:00:00Z" for day in (2, 3, 4))
ITEM = Item("db", {"v": "hunter2"}, {"max_versions": 3}, created=THEN)


def server(version: int, written: str = LATER, updated: str = "", **settings) -> ServerMetadata:
    """The metadata of a server."""
    versions = {str(version): {"created_time": written}}
    answer = {"current_version": version, "versions": versions, "updated_time": updated or written}
    return msgspec.convert(answer | settings, ServerMetadata)


#: Metadata and value at the server -> the action and its writes by default, and with --overwrite.
CASES = {
    "gone": (None, Held.NOTHING, "create data metadata", "create data metadata"),
    "only the same metadata": (server(0, max_versions=3), Held.NOTHING, "create data", "create data"),
    "only other metadata": (server(0, max_versions=9), Held.NOTHING, "create data", "create data metadata"),
    "deleted, other metadata": (server(2), Held.NOTHING, "create data", "create data metadata"),
    "same": (server(1, THEN, max_versions=3), Held.SAME, "unchanged", "unchanged"),
    "other value": (server(2, max_versions=3), Held.OTHER, "changed", "overwrite data"),
    "made anew by another": (server(1), Held.OTHER, "changed", "overwrite data metadata"),
    "killed after the value": (server(1), Held.SAME, "create metadata", "create metadata"),
    "setting removed": (server(1, THEN), Held.SAME, "changed", "overwrite metadata"),
    "setting removed after a restore": (server(1, LATER, LAST), Held.SAME, "changed", "overwrite metadata"),
}


@pytest.mark.parametrize("case", CASES)
def test_action_and_writes(case: str) -> None:
    """By default only what is lost is written."""
    metadata, held, *expected = CASES[case]
    for overwrite, wanted in zip((False, True), expected, strict=True):
        found = compare(ITEM, metadata, held, overwrite=overwrite)
        action = decide(ITEM, found, overwrite=overwrite)
        parts = [write.part for write in writes_of(ITEM, found)] if action.writes else []
        assert " ".join([action, *parts]) == wanted
        assert "hunter2" not in repr((ITEM, found))


@pytest.mark.parametrize(
    ("ours", "theirs", "exactly", "rounded"),
    [
        ("1.10", "1.1", True, True),
        ("1e3", "1000", True, True),
        ("12345678901234567890", "12345678901234567000", False, True),
        ("true", "1", False, False),
        ('"1"', "1", False, False),
        ("[0]", "[false]", False, False),
        ("[1]", "[1,1]", False, False),
        ('{"a":null}', "{}", False, False),
        ('{"a":1,"b":2}', '{"b":2,"a":1}', True, True),
    ],
)
def test_values_are_compared_as_json(ours: str, theirs: str, *, exactly: bool, rounded: bool) -> None:
    """Not as Python or as text would compare them."""
    values = [read_data(f'{{"v":{text}}}'.encode()) for text in (ours, theirs)]
    assert (same_value(*values), same_value(*values, rounded=True)) == (exactly, rounded)


@pytest.mark.parametrize(
    ("state", "fields", "action"),
    [
        ({"deletion_time": LAST}, {}, "create"),
        ({"deletion_time": THEN}, {}, "not alive"),
        ({"destroyed": True}, None, "not alive"),
        ({}, None, "unreadable"),
    ],
)
def test_what_was_alive(state: dict, fields: dict | None, action: str) -> None:
    """A value that cannot be read is not called deleted."""
    versions = (VersionState(version=1, created_time=THEN, **state),)
    metadata = SecretMetadata(name="db", current=1, versions=versions, custom={})
    item = secret_item("db", fields, metadata, datetime(2026, 11, 23, tzinfo=UTC))
    assert decide(item, compare(item, None, Held.NOTHING, overwrite=False), overwrite=False) == action
