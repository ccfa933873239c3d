"""Confirms and records damage that the keys showed in a part of a backup."""

from __future__ import annotations

from collections.abc import Mapping

from bao_backup.core.barrier.gaps import Gaps
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.keys import RecordsUnreadableError
from bao_backup.core.errors.storage import ReadingsDifferError
from bao_backup.flows.barrier.entries import SnapshotReading
from bao_backup.flows.catalog.damage import record_damage
from bao_backup.flows.catalog.source import SnapshotSource


def confirm_damage(source: SnapshotSource, records: Mapping[bytes, bytes], why: str) -> BaoBackupError:
    """The error for records whose authentication failed in a reading that was not verified.

    Reads the whole backup, and raises as `read_chunks`. The backup is bad only if it holds the same records.
    """
    doing = f"open {source.name}"
    source.context.reporter.report(f"{why}: reading all of {source.name} to confirm")
    again = {path: value for batch in SnapshotReading(source) for path, value in batch if path in records}
    if again != records:
        return ReadingsDifferError(doing, f"not checked: {why}, but a second read did not confirm it")
    return record_damage(source, RecordsUnreadableError(doing, why))


def raise_if_damaged(source: SnapshotSource, gaps: Gaps) -> None:
    """Raise the error of `confirm_damage` if a record failed its authentication."""
    if gaps.damaged is not None:
        raise confirm_damage(source, dict([gaps.damaged]), "a record fails authentication")
