"""Looks for changes since retention was planned: new pins, and damage to the newest good backup."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.retention import Plan
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.storage.objects import Stored
from bao_backup.ports import Store


def check_newest_kept(store: Store, plan: Plan) -> None:
    """Raise VerificationError if the newest good backup that the plan keeps is not good any more."""
    newest = next((each.backup for each in plan.decisions if each.keep and each.counted), None)
    if newest is None or any(backup.good for backup in _backups_between(store, newest.key, newest.key)):
        return
    # rclone lists by age, so a part of its listing can miss the backup.
    folder = newest.key.rpartition("/")[0]
    if any(each.good and each.key == newest.key for each in catalogue(store.list(folder), folder)):
        return
    raise VerificationError(
        f"delete backups older than {newest.key}",
        "that backup, the newest good one, was deleted or found damaged after the plan was made",
        hint="run bao-backup prune again",
    )


def find_pinned(store: Store, keys: Sequence[str], now: datetime | None) -> set[str]:
    """Which of these backups, all in one folder, are pinned beyond `now`. None: every pin counts.

    Raises StorageError.
    """
    if not keys:
        return set()
    found = _backups_between(store, min(keys), max(keys))
    pinned = {b.key for b in found if b.pinned_until is not None and (now is None or b.pinned_until > now)}
    return pinned.intersection(keys)


def list_between(store: Store, first: str, last: str) -> Iterator[Stored]:
    """List the objects of a folder from the first key to the last one, with what is beside the last one.

    Raises StorageError.
    """
    for stored in store.list(first.rpartition("/")[0], after=first[:-1]):
        if stored.key > last and not stored.key.startswith(last):
            break
        yield stored


def _backups_between(store: Store, first: str, last: str) -> tuple[StoredBackup, ...]:
    return catalogue(list_between(store, first, last), first.rpartition("/")[0])
