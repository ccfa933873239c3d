"""Secrets of KV engines, from records as servers write them."""

from datetime import UTC, datetime

import msgspec
import pytest

from bao_backup.cli.commands.secrets.formatting import format_value
from bao_backup.core.secrets.kv import VersionState, parse_json_object

NOW = datetime(2026, 12, 24, 20, tzinfo=UTC)


@pytest.mark.parametrize(
    ("deletion_time", "deleted"),
    [("", False), ("2026-12-24T19:59:59.123456789Z", True), ("2027-02-04T11:49:08.76905757Z", False)],
)
def test_a_version_counts_as_deleted_only_after_its_deletion_time(deletion_time: str, deleted: bool) -> None:
    """With `delete_version_after`, a server stores the deletion time in advance."""
    state = VersionState(version=1, created_time="2026-12-24T10:00:00Z", deletion_time=deletion_time)
    assert state.is_deleted(NOW) is deleted


def test_numbers_in_a_secret_keep_all_their_digits_when_parsed_and_printed() -> None:
    """Version 1 of the engine returns a secret's JSON as it was written, and so must a restore."""
    text = (
        b'{"price":0.12345678901234567890123,"rate":1.10,"list":[2.50],"big":123456789012345678901234567890}'
    )
    data = parse_json_object(text)
    assert data is not None
    assert msgspec.json.encode(data) == text
    assert format_value(data["price"]) == "0.12345678901234567890123"
    assert format_value(data["list"]) == "[2.50]"
