"""Decides whether a backup with a receipt counts as good.

Anybody who can write to the bucket can add objects and receipts. So retention never deletes a backup because
of names and times alone. It reads the receipts of the backups that stay, and counts only those without a
doubt.
"""

from datetime import timedelta

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.values import Value


class Doubt(Value, frozen=True, kw_only=True):
    """The human-readable reason why a backup does not count."""

    why: str
    #: Whether to keep the backup despite the policy: it may be a good backup of another cluster.
    keep: bool = False
    #: The options of `discard` that select the backups with this doubt. Empty if there are none.
    discard: tuple[str, ...] = ()


def find_doubt(
    backup: StoredBackup, receipt: Receipt, *, cluster_id: str = "", count_adopted: bool = False
) -> Doubt | None:
    """Return the reason why retention must not count a backup as good, or None if its receipt gives none.

    Args:
        backup: the backup from the store's listing.
        receipt: the decoded receipt of the backup.
        cluster_id: the id of the policy's cluster; "" if unknown.
        count_adopted: whether to count backups that `verify` adopted.
    """
    receipt_cluster_id = receipt.cluster.id
    if cluster_id and receipt_cluster_id and receipt_cluster_id != cluster_id:
        return Doubt(
            why=f"belongs to another cluster ({receipt_cluster_id}) that shares this folder",
            keep=True,
            discard=("--cluster-id", receipt_cluster_id),
        )
    if receipt.moved:
        return Doubt(
            why=f"moved here from {receipt.moved_from}, so it may belong to another cluster",
            keep=True,
            discard=("--moved",),
        )
    if receipt.size != backup.size:
        return Doubt(why=f"its receipt is for {receipt.size} bytes, not {backup.size}")
    slot = receipt.slot
    if slot is not None and abs(slot - backup.taken) >= timedelta(seconds=1):
        return Doubt(why="its receipt is for another slot")
    if receipt.trigger is None and not count_adopted:
        return Doubt(why="adopted, not taken by a bao-backup run")
    return None
