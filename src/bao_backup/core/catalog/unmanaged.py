"""Describes stored snapshots that no run manages.

Some are backups that a changed document leaves unmanaged or unusable: their messages give a count and a
remedy. Others are objects without a backup's name, which may be another tool's snapshots and never count as
backups.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import ClusterBackups, is_broken
from bao_backup.core.catalog.names import BREAK_GLASS_KIND, EXPLICIT_ONLY_KINDS, parse_key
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


def format_discard_preview(filters: Iterable[str], target_name: str | None) -> str:
    """Format the command that lists what `discard` would delete from one target. It deletes nothing.

    People paste a command without its "if", so no message prints one that deletes good backups in bulk.
    `target_name` is None without a document.
    """
    target = ("--target-name", target_name) if target_name else ()
    # The filters come last, because a status or a notification may cut a long message short.
    return f"bao-backup discard --good --dry-run {shell.join((*target, *filters))}"


def describe_other_folder(other: ClusterBackups) -> UnmanagedBackups:
    """Describe the same server's backups under another name or path prefix, which may well be in use."""
    name = f"{other.namespace}/{other.cluster}"
    suffix = f" (path prefix {other.path_prefix})" if other.path_prefix else ""
    return UnmanagedBackups(
        f"the same server has {format_count(len(other.backups), 'backup')} in another folder, as "
        f"{name}{suffix}, the last at {format_time(other.backups[0].taken)}",
        "to back up into that folder, use its document, which may sign and encrypt the backups; "
        f"without a document, the usual mistake is a missing --cluster {shell.quote(name)}",
    )


def describe_mismatches(
    kind: MismatchKind,
    count: int,
    target_name: str | None,
    *,
    is_lower_bound: bool,
    cluster_ids: Sequence[str] = (),
) -> UnmanagedBackups:
    """Describe `count` backups in one target that do not match the cluster's document.

    `is_lower_bound` means that not all receipts were read. `cluster_ids` are the IDs of the other clusters.
    """
    amount = f"{'at least ' if is_lower_bound else ''}{format_count(count, 'earlier backup')}"
    match kind:
        case MismatchKind.OTHER_CLUSTER:
            filters = (word for cluster_id in cluster_ids for word in ("--cluster-id", cluster_id))
            listed_ids = ", ".join(map(shell.quote, cluster_ids[:3]))  # an ID could pose as a command
            return UnmanagedBackups(
                f"the folder has {amount} of another cluster ({listed_ids}), which retention "
                "neither counts nor deletes",
                "keep them if that cluster runs or may be restored; if both run, give each its own name; "
                f"to review them, run {format_discard_preview(filters, target_name)}",
            )
        case MismatchKind.UNTRUSTED:
            return UnmanagedBackups(
                f"no key in trustedKeys signed {amount}: latest and restore refuse them, and only maxAge "
                "deletes them",
                "add the former public key to trustedKeys; restore an unsigned one with --target and without "
                "--trusted-key; to review all backups without a trusted signature, run "
                f"{format_discard_preview(['--untrusted'], target_name)}",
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


def is_own_folder(backups: Sequence[StoredBackup]) -> bool:
    """Whether a folder with these backups is known to be bao-backup's, and not the OpenBao operator's.

    That operator names its snapshots as we do, but writes no receipts. Its retention counts every object, so
    each record that we add makes it delete a snapshot. A restore or `reseal` may have left a backup there.
    """
    with_receipt = (backup for backup in backups if backup.proven or is_broken(backup))
    has_regular_backup = any(backup.kind not in EXPLICIT_ONLY_KINDS for backup in with_receipt)
    return has_regular_backup or all(backup.kind == BREAK_GLASS_KIND for backup in backups)
