"""Looks for backups in the folders around the one that was asked for, so that an error can name them."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from itertools import islice

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.spellings import backup_path, find_backups
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.catalog.read import Readable

#: How many objects are listed. A shared bucket may hold millions.
_MAX_OBJECTS = 2000
#: How many folders a message names.
_MAX_NAMED = 5


def backups_by_folder(store: Readable, below: str) -> dict[str, tuple[StoredBackup, ...]]:
    """Folder -> its backups, from the start of one LIST. A failed LIST gives what it had found."""
    objects: dict[str, list[Stored]] = defaultdict(list)
    with suppress(StorageError):  # least-privilege credentials list only their own folder
        for stored in islice(store.list(below), _MAX_OBJECTS):
            if backup_path(stored.key):
                objects[stored.key.rpartition("/")[0]].append(stored)
    return {folder: found for folder, inside in objects.items() if (found := catalogue(inside, folder))}


def describe_nearby(store: Readable, prefix: str, name: str = "") -> str:
    """Name the other folders that have the backup `name`, or without a name any backup. May be empty."""
    path_prefix = "/".join(prefix.split("/")[:-2])
    folders = [
        folder
        for folder, backups in sorted(backups_by_folder(store, path_prefix).items())
        if folder != prefix and (not name or find_backups(backups, name))
    ]
    if not folders:
        return ""
    locations = [f"{store.location}/{folder}".removesuffix("/") for folder in folders]
    more = f" and {len(locations) - _MAX_NAMED} more" if len(locations) > _MAX_NAMED else ""
    what = "a backup of this name is" if name else "there are backups"
    if folders == [path_prefix]:
        return f"{what} directly in {locations[0]}: remove NAMESPACE/NAME from the end of the target's path"
    return f"{what} in {', '.join(locations[:_MAX_NAMED])}{more}: select that cluster and target"
