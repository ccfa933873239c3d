"""Describes stored snapshots that no run manages.

Some are backups that a changed document leaves unmanaged or unusable: their messages give a count and a
remedy. Others are objects without a backup's name, which may be another tool's snapshots and never count as
backups.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from bao_backup.core.catalog.listing import ClusterBackups
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.snapshot.wrapping import SIDECAR
from bao_backup.core.storage.objects import Stored
from bao_backup.core.text import count_in_words, time_in_words

_LIKELY = re.compile(r"snap|raft|vault|bao|backup|\.(t?gz|tar|zst|xz|bz2|zip|gpg|age|enc)$", re.IGNORECASE)


class Unmanaged(NamedTuple):
    """A description of some unmanaged backups, with the remedy."""

    words: str
    remedy: str

    @property
    def message(self) -> str:
        """The description and the remedy in one line."""
        return f"{self.words}; {self.remedy}"


class Misfit(Enum):
    """Why a backup in the cluster's own folder does not match its document."""

    OTHER_CLUSTER = auto()
    UNTRUSTED = auto()
    DENIED = auto()


def left_behind(former: ClusterBackups) -> Unmanaged:
    """Describe the same server's backups in another folder, left by a change of name or path prefix."""
    name = f"{former.namespace}/{former.cluster}"
    suffix = f" (path prefix {former.path_prefix})" if former.path_prefix else ""
    return Unmanaged(
        f"the same server has {count_in_words(len(former.backups), 'backup')} as {name}{suffix}, the last at "
        f"{time_in_words(former.backups[0].taken)}: if its document was renamed or moved, no run prunes them",
        f"read them with --target and --cluster {name}; prune with these options deletes "
        f"old ones, and bao-backup health --retired {name} clears the alert",
    )


def misfits(kind: Misfit, count: int, *, more: bool, cluster_ids: Sequence[str] = ()) -> Unmanaged:
    """Describe `count` backups that do not match the cluster's document.

    `is_lower_bound` means that not all receipts were read. `cluster_ids` are the IDs of the other clusters.
    """
    amount = f"{'at least ' if more else ''}{count_in_words(count, 'earlier backup')}"
    match kind:
        case Misfit.OTHER_CLUSTER:
            return Unmanaged(
                f"the folder has {amount} of another cluster ({', '.join(cluster_ids[:3])}), which retention "
                "neither counts nor deletes",
                f"if the servers were replaced, bao-backup prune --cluster-id {cluster_ids[0]} deletes old "
                "ones; otherwise give each cluster its own name",
            )
        case Misfit.UNTRUSTED:
            return Unmanaged(
                f"no key in trustedKeys signed {amount}: latest and restore refuse them, and only maxAge "
                "deletes them",
                "add the former public key to trustedKeys; for unsigned ones, restore and prune with "
                "--target and without --trusted-key",
            )
        case Misfit.DENIED:
            return Unmanaged(
                f"these credentials lack permission to read {amount}, which retention keeps",
                "if the target's encryption key or identity was changed, allow it to use the former key",
            )


def retirement_hint(name: str, count: int, successor: str) -> str:
    """Return a watchdog's hint for a cluster name that gets no new backups, and may be retired.

    `successor` is another name whose backups come from the same server, or empty.
    """
    count_text = count_in_words(count, "backup")
    if successor:
        explanation = (
            f"its {count_text} came from the same server as {successor}, so it was probably renamed; if so"
        )
    else:
        explanation = f"it has {count_text}; if it was renamed or shut down"
    return f"{explanation}, --retired {name} clears this alert without deleting anything"


def is_backup_key(key: str) -> bool:
    """Whether the key has a backup's name, inside a cluster's folder."""
    folder = key.rpartition("/")[0]
    return "/" in folder and parse_key(key, folder) is not None


def other_snapshots(objects: Iterable[Stored]) -> Iterator[Stored]:
    """Yield the objects that are not bao-backup's, but whose names suggest a snapshot."""
    for stored in objects:
        key = stored.key
        if stored.size and _LIKELY.search(key) and not SIDECAR.search(key) and not is_backup_key(key):
            yield stored


def possible_keys(text: str, *folders: str) -> tuple[str, ...]:
    """Return the keys of foreign objects that `text` may mean: relative to a folder, or as a full key."""
    keys = dict.fromkeys(f"{folder}/{text}" if folder else text for folder in (*folders, ""))
    return tuple(key for key in keys if not is_backup_key(key))
