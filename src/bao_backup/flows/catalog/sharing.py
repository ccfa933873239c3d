"""Finds out whether two clusters, or two managers of one cluster, have their backups in one folder."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress

from bao_backup.core.catalog.backups import StoredBackup, Trigger
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.flows.catalog.read import Readable, read_receipt


def describe_sharing(store: Readable, backups: Iterable[StoredBackup]) -> str:
    """What to do if these backups are of two clusters, or of two managers; empty otherwise.

    Backups whose receipts cannot be read are left out. One slot with two backups shows nothing: a manager
    that never heard how a run ended starts another one.
    """
    receipts = []
    for backup in backups:
        with suppress(BaoBackupError):
            receipts.append(read_receipt(store, backup.key))
    # A safety backup holds whatever a restore overwrote, such as the empty server of a recovery.
    ids = {each.cluster.id for each in receipts if each.trigger is not Trigger.PRE_RESTORE} - {""}
    if len(ids) > 1:
        names = " and ".join(sorted(ids))
        return f"the clusters {names} share this folder: give each its own name or pathPrefix"
    slots = Counter(receipt.slot for receipt in receipts if receipt.trigger is Trigger.SCHEDULED)
    if sum(count > 1 for count in slots.values()) > 1:
        return (
            "two managers are backing up this cluster (slots have two backups each): stop one, because "
            "retention counts both"
        )
    return ""
