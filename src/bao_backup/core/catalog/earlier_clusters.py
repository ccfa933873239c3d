"""Finds the clusters that a backup's cluster may have replaced, and that held more data."""

from collections.abc import Iterable
from datetime import datetime, timedelta
from itertools import takewhile

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.snapshot.inventory_diff import count_engine_entries, count_lasting_entries

#: For this long after a cluster's last backup, an emptier successor may be an accident.
RECENT = timedelta(days=30)
#: A successor that lacks this percentage of the engines' entries has not been filled again.
_MISSING_PERCENT = 10


def find_fuller_earlier_clusters(selected: Receipt, receipts: Iterable[Receipt]) -> list[Receipt]:
    """Return each earlier cluster's newest backup, if it has more data than `selected`.

    A cluster is earlier if all its backups were taken before the first one of the selected cluster. A live
    neighbour is not, nor is the empty cluster that a recovered one has replaced.

    `receipts` are those of the folder, oldest first if their times are equal. The fullest is returned first.
    """
    cluster_id = selected.cluster.id
    if not cluster_id:
        return []
    by_time = sorted((*receipts, selected), key=lambda receipt: receipt.taken or FOREVER)
    before_first = list(takewhile(lambda receipt: receipt.cluster.id != cluster_id, by_time))
    later_ids = {receipt.cluster.id for receipt in by_time[len(before_first) :]}
    newest_by_id = {receipt.cluster.id: receipt for receipt in before_first}
    # An adopted backup has no cluster id.
    earlier_ids = sorted(newest_by_id.keys() - later_ids - {""})
    newest = [newest_by_id[earlier_id] for earlier_id in earlier_ids]
    fuller = [
        receipt
        for receipt in newest
        if _lasting_entries(receipt) > _lasting_entries(selected) or _lacks_engine_entries(selected, receipt)
    ]
    return sorted(fuller, key=_lasting_entries, reverse=True)


def is_recent_loss(earlier: Receipt, selected: Receipt, now: datetime) -> bool:
    """Whether the cluster of `earlier` ended recently, and `selected` lacks a tenth of its engines' data."""
    return (earlier.taken or FOREVER) >= now - RECENT and _lacks_engine_entries(selected, earlier)


def _lacks_engine_entries(selected: Receipt, earlier: Receipt) -> bool:
    """Compare the totals, since a mount that is created again has another UUID."""
    before = count_engine_entries(earlier.inventory)
    missing = before - count_engine_entries(selected.inventory)
    return selected.inventory.complete and missing > 0 and missing * 100 >= before * _MISSING_PERCENT


def _lasting_entries(receipt: Receipt) -> int:
    return count_lasting_entries(receipt.inventory)
