"""Objects with other names than ours, which may be snapshots of another tool. They never count as backups."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from bao_backup.core.catalog.names import parse_key
from bao_backup.core.snapshot.wrapping import SIDECAR
from bao_backup.core.storage.objects import Stored

_LIKELY = re.compile(r"snap|raft|vault|bao|backup|\.(t?gz|tar|zst|xz|bz2|zip|gpg|age|enc)$", re.IGNORECASE)


def is_backup_key(key: str) -> bool:
    """Whether the key is one of ours: a backup's name in a cluster's folder."""
    folder = key.rpartition("/")[0]
    return "/" in folder and parse_key(key, folder) is not None


def other_snapshots(objects: Iterable[Stored]) -> Iterator[Stored]:
    """The objects that are not ours, and that are snapshots as far as a name can tell."""
    for stored in objects:
        key = stored.key
        if stored.size and _LIKELY.search(key) and not SIDECAR.search(key) and not is_backup_key(key):
            yield stored


def possible_keys(text: str, *folders: str) -> tuple[str, ...]:
    """The keys of other objects that `text` may mean: below one of the folders, or as a full key."""
    keys = dict.fromkeys(f"{folder}/{text}" if folder else text for folder in (*folders, ""))
    return tuple(key for key in keys if not is_backup_key(key))
