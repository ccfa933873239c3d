"""Which differences count as a change of a secret, in cases that need days or luck on a real server."""

from datetime import UTC, datetime

import pytest

from bao_backup.core.secrets.changes import (
    SecretState,
    build_secret_state,
    choose_restore_source,
    find_change,
)
from bao_backup.core.secrets.kv import SecretMetadata, VersionState

VALUE = {"a": 1, "b": 2}


def state(
    day: int, version: int = 1, written: int = 1, ends: int = 0, fields: dict | None = VALUE
) -> SecretState:
    """Return the secret's state in the backup of this day in January."""
    times = [f"2026-01-{each:02}T00:00:00Z" if each else "" for each in (written, ends)]
    current = VersionState(version=version, created_time=times[0], deletion_time=times[1])
    metadata = SecretMetadata(name="db", current=version, versions=(current,), custom={})
    return build_secret_state(("", "kv/db"), metadata, fields, datetime(2026, 1, day, 12, tzinfo=UTC))


@pytest.mark.parametrize(
    ("old", "new", "kind", "note"),
    [
        (state(1, ends=5), state(4, ends=5), None, ""),
        (state(4, ends=5), state(5, ends=5), "deleted", "deleted 2026-01-05"),
        (state(1), state(2, fields={"b": 2, "a": 1}), None, ""),
        (state(1), state(2, version=2, written=2), "changed", "same value"),
        (state(1), state(2, written=2, fields={"a": 3}), "changed", "written 2026-01-02"),
        (state(1), state(3, version=2, written=2, ends=3), "deleted", "written 2026-01-02"),
        (state(2, ends=2), state(3, version=2, written=3), "changed", "written 2026-01-03"),
    ],
    ids=[
        "will expire",
        "expires",
        "other order",
        "written again",
        "made anew",
        "both",
        "written after a delete",
    ],
)
def test_a_secret_is_changed_by_a_new_write_and_deleted_once_its_version_expires(
    old: SecretState, new: SecretState, kind: str | None, note: str
) -> None:
    """Two backups of a secret are compared. Expiry is judged at the time of each backup, not today.

    A different order of fields is not a change.
    """
    found, notes = find_change(old, new) or (None, [])
    assert (found, note in ", ".join(notes)) == (kind, True)


def test_a_soft_deleted_secret_has_a_restore_source_only_if_the_backup_holds_its_value() -> None:
    """No earlier backup has the secret alive, but the last backup can restore it while the value remains."""
    assert choose_restore_source(state(3, ends=2), "last", None) == "last"
    assert choose_restore_source(state(3, fields=None), "last", None) is None
