"""Finds the last backup of a restored backup's cluster, which alone may have the newest data."""

from collections.abc import Iterable

from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.restore.proposal import Proposal


def find_last_of_cluster(restored: Proposal, receipts: Iterable[Receipt]) -> Receipt | None:
    """Return the newest receipt of the restored backup's cluster, or None if none is known to be its.

    `receipts` are newest first, and are consumed only as far as needed.
    """
    newest_by_cluster: dict[str, Receipt] = {}
    for receipt in receipts:
        newest = newest_by_cluster.setdefault(receipt.cluster.id, receipt)
        if _is_same_cluster(restored, receipt):
            return newest
    return None


def _is_same_cluster(restored: Proposal, receipt: Receipt) -> bool:
    restored_id = restored.receipt.cluster.id if restored.receipt else ""
    if restored_id and receipt.cluster.id:
        return receipt.cluster.id == restored_id
    # A file and an adopted backup have no cluster ID, but no two clusters have the same key generation.
    return receipt.inventory.key_generation == restored.contents.inventory.key_generation
