"""Chooses the backups that a restore pins, since the cluster's next backups could push them out of retention.

They are the restored backup, which shows what the restore undid, and the last backup of its cluster.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import batched

from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.last_backup import find_last_of_cluster
from bao_backup.core.restore.proposal import Proposal
from bao_backup.flows.retention.automatic_pins import Copy, TargetBackups, backup_name, copies_by_name
from bao_backup.flows.storage.read import CONCURRENCY, find_concurrently, read_receipt


def choose_pins(
    restored: Proposal, copies: Mapping[str, Sequence[Copy]], *, has_safety_backup: bool
) -> dict[str, str]:
    """Return the reason for each pin, by the backup's name. `copies` are those of the cluster's folder.

    If the newest backup is restored, and no safety backup goes into its folder, nothing needs a pin. That is
    also what a rehearsal does, and a nightly refresh of staging, whose pins would pile up.
    """
    good = [name for name, (best, *_) in copies.items() if best.backup.good]
    good.sort(key=lambda name: age_sort_key(copies[name][0].backup), reverse=True)
    if not good:  # another tool's folder
        return {}
    unreadable: set[str] = set()

    @cache
    def receipt_of(name: str) -> Receipt | None:
        target, backup = copies[name][0]
        try:
            return read_receipt(target.store, backup.key)
        except StorageError, VerificationError:
            unreadable.add(name)
            return None

    def receipts() -> Iterator[Receipt]:
        for keys in batched(good, CONCURRENCY, strict=False):
            yield from find_concurrently(receipt_of, keys).values()

    def is_restored(receipt: Receipt | None) -> bool:
        return receipt is not None and receipt.plain.sha256 == restored.contents.sha256

    if is_restored(receipt_of(good[0])) and not has_safety_backup:
        return {}
    found = find_last_of_cluster(restored, receipts())
    last = backup_name(found.key) if found else good[0]
    # A newer backup whose receipt is unreadable may be the cluster's real last one.
    doubtful = [name for name in good[: good.index(last)] if name in unreadable]
    reasons = dict.fromkeys((*doubtful[:1], last), "the last backup before a restore")
    # A file may have been downloaded from this folder.
    original = restored.receipt or next(filter(is_restored, receipts()), restored.stored)
    reasons[backup_name(original.key)] = "the restored backup"
    return {name: reason for name, reason in reasons.items() if name in copies}


def share_backups(first: Sequence[TargetBackups], second: Sequence[TargetBackups]) -> bool:
    """Whether these two groups of targets have a backup in common, and so belong to one cluster.

    The cluster ID cannot tell: staging has production's once it was filled from production's backup.
    """
    return not copies_by_name(first).keys().isdisjoint(copies_by_name(second))
