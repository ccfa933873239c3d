"""Describes stored snapshots that no run manages.

Some are backups that a changed document leaves unmanaged or unusable: their messages give a count and a
remedy. Others are objects without a backup's name, which may be another tool's snapshots and never count as
backups.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import timedelta
from enum import Enum, auto
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.catalog.listing import ClusterBackups
from bao_backup.core.catalog.names import parse_key
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.formatting import format_count, format_time
from bao_backup.core.snapshot.wrapping import SIDECAR_PATTERN
from bao_backup.core.storage.objects import Stored

_SNAPSHOT_NAME_PATTERN = re.compile(
    r"snap|raft|vault|bao|backup|\.(t?gz|tar|zst|xz|bz2|zip|gpg|age|enc)$", re.IGNORECASE
)


class UnmanagedBackups(NamedTuple):
    """A description of some unmanaged backups, with the remedy."""

    description: str
    remedy: str

    @property
    def message(self) -> str:
        """The description and the remedy in one line."""
        return f"{self.description}; {self.remedy}"


class MismatchKind(Enum):
    """Why a backup in the cluster's own folder does not match its document."""

    OTHER_CLUSTER = auto()
    UNTRUSTED = auto()
    DENIED = auto()


def format_discard_command(arguments: Iterable[str]) -> str:
    """Format the command that deletes the good backups that these arguments select."""
    return f"bao-backup discard --good {shell.join(arguments)}"


def describe_left_behind(former: ClusterBackups, target_options: Sequence[str]) -> UnmanagedBackups:
    """Describe the same server's backups in another folder, left by a change of name or path prefix.

    `target_options` select the target that has this folder.
    """
    name = f"{former.namespace}/{former.cluster}"
    suffix = f" (path prefix {former.path_prefix})" if former.path_prefix else ""
    newest = next(good_backups(former.backups), former.backups[0])
    until = f"{newest.taken - timedelta(seconds=1):%Y-%m-%dT%H:%M:%SZ}"
    discard = format_discard_command((*target_options, "--cluster", name, "--until", until))
    return UnmanagedBackups(
        f"the same server has {format_count(len(former.backups), 'backup')} as {name}{suffix}, the last at "
        f"{format_time(former.backups[0].taken)}: if its document was renamed or moved, no run prunes them",
        f"bao-backup health --retired {shell.quote(name)} clears the alert; "
        f"to delete all but the newest, run {discard}",
    )


def describe_mismatches(
    kind: MismatchKind, count: int, *, is_lower_bound: bool, cluster_ids: Sequence[str] = ()
) -> UnmanagedBackups:
    """Describe `count` backups that do not match the cluster's document.

    `is_lower_bound` means that not all receipts were read. `cluster_ids` are the IDs of the other clusters.
    """
    amount = f"{'at least ' if is_lower_bound else ''}{format_count(count, 'earlier backup')}"
    match kind:
        case MismatchKind.OTHER_CLUSTER:
            discard = format_discard_command(word for each in cluster_ids for word in ("--cluster-id", each))
            listed_ids = ", ".join(map(shell.quote, cluster_ids[:3]))  # an ID could pose as a command
            return UnmanagedBackups(
                f"the folder has {amount} of another cluster ({listed_ids}), which retention "
                "neither counts nor deletes",
                "if you have restored that cluster, or may want to, keep them; if it runs beside this one, "
                f"give it its own name; if it is gone for good, run {discard}",
            )
        case MismatchKind.UNTRUSTED:
            return UnmanagedBackups(
                f"no key in trustedKeys signed {amount}: latest and restore refuse them, and only maxAge "
                "deletes them",
                "add the former public key to trustedKeys; restore an unsigned one with --target and without "
                "--trusted-key; to delete all backups without a trusted signature, run "
                f"{format_discard_command(['--untrusted'])}",
            )
        case MismatchKind.DENIED:
            return UnmanagedBackups(
                f"these credentials lack permission to read {amount}, which retention keeps",
                "if the target's encryption key or identity was changed, allow it to use the former key",
            )


def retirement_hint(name: str, count: int, successor: str) -> str:
    """Return a watchdog's hint for a cluster name that gets no new backups, and may be retired.

    `successor` is another name whose backups come from the same server, or empty.
    """
    count_text = format_count(count, "backup")
    if successor:
        explanation = (
            f"its {count_text} came from the same server as {successor}, so it was probably renamed; if so"
        )
    else:
        explanation = f"it has {count_text}; if it was renamed or shut down"
    return f"{explanation}, --retired {shell.quote(name)} clears this alert without deleting anything"


def is_backup_key(key: str) -> bool:
    """Whether the key has a backup's name, inside a cluster's folder."""
    folder = key.rpartition("/")[0]
    return "/" in folder and parse_key(key, folder) is not None


def foreign_snapshots(objects: Iterable[Stored]) -> Iterator[Stored]:
    """Yield the objects that are not bao-backup's, but whose names suggest a snapshot."""
    for stored in objects:
        key = stored.key
        if (
            stored.size
            and _SNAPSHOT_NAME_PATTERN.search(key)
            and not SIDECAR_PATTERN.search(key)
            and not is_backup_key(key)
        ):
            yield stored


def foreign_key_candidates(text: str, *folders: str) -> tuple[str, ...]:
    """Return the keys to try if the user's `text` names a snapshot that another tool stored.

    The text is tried relative to each of `folders`, and then as a full key. Keys that have the form of
    bao-backup's own backups are omitted.
    """
    keys = dict.fromkeys(f"{folder}/{text}" if folder else text for folder in (*folders, ""))
    return tuple(key for key in keys if not is_backup_key(key))
