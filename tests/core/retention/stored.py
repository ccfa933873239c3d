"""Backups as a listing shows them, for tests of retention."""

from datetime import UTC, datetime, timedelta

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import backup_key

NOW = datetime(2026, 11, 22, 12, 0, tzinfo=UTC)
SECOND = timedelta(seconds=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)


def aged(hours, **fields):
    """Return a backup that was taken and stored `hours` before `NOW`. It is good unless `fields` say not."""
    taken = NOW - hours * HOUR
    key = backup_key("ns/c", taken, "00000001", fields.get("kind", ""))
    return StoredBackup(**{"key": key, "taken": taken, "size": 1, "modified": taken, "proven": True} | fields)
