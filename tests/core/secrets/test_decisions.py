"""How a restore decides what to do with one secret, given its state in the backup and on the server."""

from datetime import UTC, datetime

import msgspec
import pytest

from bao_backup.core.secrets.item import Item, same_value
from bao_backup.core.secrets.kv import SecretMetadata, VersionState, parse_json_object
from bao_backup.core.secrets.kv_plan import (
    EngineConfig,
    ServerMetadata,
    ValueMatch,
    compare_secret,
    plan_writes,
)
from bao_backup.core.secrets.plan import decide_action
from bao_backup.core.secrets.stored_items import secret_item

THEN, LATER, LAST = (f"2026-11-2{day}T02:00:00Z" for day in (2, 3, 4))
ITEM = Item("db", {"v": "hunter2"}, {"max_versions": 3}, created=THEN)


def server(version: int, written: str = LATER, updated: str = "", **settings) -> ServerMetadata:
    """Return a secret's metadata as a server reports it."""
    versions = {version: {"created_time": written}}
    answer = {"current_version": version, "versions": versions, "updated_time": updated or written}
    return msgspec.convert({"created_time": written} | answer | settings, ServerMetadata)


#: The server's metadata and value, then the action and its writes by default and with --overwrite.
CASES = {
    "gone": (None, ValueMatch.ABSENT, "create data metadata", "create data metadata"),
    "only the same metadata": (server(0, max_versions=3), ValueMatch.ABSENT, "create data", "create data"),
    "only other metadata": (
        server(0, max_versions=9),
        ValueMatch.ABSENT,
        "create data",
        "create data metadata",
    ),
    "deleted, other metadata": (server(1, THEN), ValueMatch.ABSENT, "create data", "create data metadata"),
    "a newer one is deleted": (server(2, max_versions=3), ValueMatch.ABSENT, "changed", "overwrite data"),
    "made anew, and deleted": (server(1), ValueMatch.ABSENT, "changed", "overwrite data metadata"),
    "same": (server(1, THEN, max_versions=3), ValueMatch.SAME, "unchanged", "unchanged"),
    "other value": (server(2, max_versions=3), ValueMatch.DIFFERENT, "changed", "overwrite data"),
    "made anew by another": (server(1), ValueMatch.DIFFERENT, "changed", "overwrite data metadata"),
    "killed after the value": (server(1), ValueMatch.SAME, "create metadata", "create metadata"),
    "only the value, twice": (server(2), ValueMatch.SAME, "create metadata", "create metadata"),
    "setting removed, and the value written again": (
        server(2, created_time=THEN),
        ValueMatch.SAME,
        "changed",
        "overwrite metadata",
    ),
    "setting removed": (server(1, THEN), ValueMatch.SAME, "changed", "overwrite metadata"),
    "setting removed after a restore": (
        server(1, LATER, LAST),
        ValueMatch.SAME,
        "changed",
        "overwrite metadata",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_a_secrets_restore_plans_only_missing_data_or_metadata_unless_overwrite_is_set(case: str) -> None:
    """Without --overwrite, no write is planned for a secret that was changed after the backup."""
    metadata, held, *expected = CASES[case]
    for overwrite, wanted in zip((False, True), expected, strict=True):
        found = compare_secret(ITEM, metadata, held, EngineConfig(0), overwrite=overwrite)
        action = decide_action(ITEM, found, overwrite=overwrite)
        parts = [write.part for write in plan_writes(ITEM, found)] if action.writes else []
        assert " ".join([action, *parts]) == wanted
        assert "hunter2" not in repr((ITEM, found))


@pytest.mark.parametrize(
    ("own", "engine", "losses", "current"),
    [
        (0, 0, ["destroys versions 1 to 3"], "stays"),
        (0, 12, ["destroys version 1"], "stays"),
        (13, 1, [], "stays"),
        (13, 20, [], "stays"),
        (1, 0, ["destroys versions 1 to 12"], "destroyed"),
        (1, 1, ["destroys versions 1 to 12"], "destroyed"),
        (12, 13, ["may destroy version 1"], "stays"),
        (2, 10, ["destroys versions 1 to 3", "may destroy versions 4 to 11"], "stays"),
        (1, 13, ["may destroy versions 1 to 12"], "at risk"),
        (1, 2, ["destroys versions 1 to 11", "may destroy version 12"], "at risk"),
    ],
)
def test_a_plan_says_that_a_write_destroys_versions_only_if_it_does_on_every_server(
    own, engine, losses, current
):
    """Restoring a secret writes a new version, which may push old ones beyond max_versions.

    Some servers apply the secret's max_versions, and others the higher of the secret's and the engine's.
    Where they differ, the plan says "may destroy".
    """
    answer = {"current_version": 12, "versions": {number: {} for number in range(1, 13)}, "max_versions": own}
    config = EngineConfig(engine)
    found = compare_secret(
        ITEM, msgspec.convert(answer, ServerMetadata), ValueMatch.DIFFERENT, config, overwrite=False
    )
    assert found.loss == "; ".join(f"the write {loss} (max_versions)" for loss in losses)
    assert (found.state["stays"], found.state["atRisk"]) == (current == "stays", current == "at risk")


@pytest.mark.parametrize(
    ("own", "engine", "ends", "expected_text"),
    [
        (0, "0s", "", ""),
        (0, "1h0m0s", "", "is deleted 3600 s after the write; deletion time in the backup: none"),
        (60, "1h0m0s", LAST, f"is deleted 60 s after the write; deletion time in the backup: {LAST}"),
        (60, "-1s", LAST, "has no deletion time"),
    ],
)
def test_a_plan_warns_if_the_restored_version_gets_a_different_deletion_time(
    own: int, engine: str, ends: str, expected_text: str
) -> None:
    """With delete_version_after, the lifetime of a restored KV secret begins anew with the write."""
    item = Item("db", {}, {"delete_version_after": own} if own else {}, deletion_time=ends)
    found = compare_secret(item, None, ValueMatch.ABSENT, EngineConfig(0, engine), overwrite=False)
    assert (expected_text in found.warning, bool(found.warning)) == (True, bool(expected_text))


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
def test_values_are_compared_by_json_type_and_value_not_as_text_or_python_objects(
    ours: str, theirs: str, *, exactly: bool, rounded: bool
) -> None:
    """These are secrets' values. In Python `true` equals 1, and as text 1.10 differs from 1.1.

    A large number matches its rounded form only if rounding is allowed.
    """
    values = [parse_json_object(f'{{"v":{text}}}'.encode()) for text in (ours, theirs)]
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
def test_a_secrets_restore_creates_a_version_only_if_it_was_alive_and_is_readable(
    state: dict, fields: dict | None, action: str
) -> None:
    """A KV version that was deleted or destroyed at the time of the backup is not alive.

    A value that cannot be read is not reported as deleted.
    """
    versions = (VersionState(version=1, created_time=THEN, **state),)
    metadata = SecretMetadata(name="db", current=1, versions=versions, custom={})
    item = secret_item("db", fields, metadata, datetime(2026, 11, 23, tzinfo=UTC))
    assert (
        decide_action(
            item,
            compare_secret(item, None, ValueMatch.ABSENT, EngineConfig(), overwrite=False),
            overwrite=False,
        )
        == action
    )
