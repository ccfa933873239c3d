"""Finds backups of the same server in other folders, and those that a changed document made unusable.

`describe_shared_folder` detects a related mistake: two clusters, or two managers, that write to one folder.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from itertools import islice

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup, Trigger
from bao_backup.core.catalog.listing import ClusterBackups, build_cluster_catalogs
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.catalog.unmanaged import (
    MismatchKind,
    UnmanagedBackups,
    describe_mismatches,
    describe_other_folder,
)
from bao_backup.core.catalog.unsigned import unsigned_keys
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
    StorageKeyError,
)
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.flows.attestations.signatures import verify_receipt_signature
from bao_backup.flows.storage.read import Readable, map_concurrently, read_receipt

#: A shared bucket may hold millions of objects, so the search for other folders is limited.
_MAX_LISTED_OBJECTS = 20_000
_MAX_INSPECTED_FOLDERS = 50
#: At most this many receipts are read in the cluster's own folder.
_MAX_RECEIPTS = 1000
_ACCESS_ERRORS = (StorageDeniedError, StorageKeyError)


def read_newest_receipt(store: Readable, backups: Sequence[StoredBackup]) -> Receipt | None:
    """Return the newest good backup's receipt. None if there is none, or it cannot be read."""
    for backup in islice(good_backups(backups), 1):
        with suppress(StorageError, VerificationError):
            return read_receipt(store, backup.key)
    return None


def read_cluster_id(store: Readable, backups: Sequence[StoredBackup]) -> str:
    """Return the cluster id in the newest good backup's receipt. Empty if it is unknown."""
    receipt = read_newest_receipt(store, backups)
    return receipt.cluster.id if receipt else ""


def find_unmanaged(
    store: Readable,
    prefix: str,
    backups: Sequence[StoredBackup],
    cluster_id: str,
    trusted: Sequence[PublicKey],
    *,
    target_name: str | None,
    now: datetime,
) -> list[UnmanagedBackups]:
    """Describe the backups that the cluster's current document no longer manages. Raises StorageError.

    In the cluster's folder, these are the `backups` that belong to another cluster, are untrusted, or may not
    be read. In other folders, they are the same server's backups under another name or path prefix. A
    folder's last good backup is no cause for a warning, since nothing deletes it.

    `target_name` is for the printed commands. It is None without a document.
    """
    cluster_id = cluster_id or read_cluster_id(store, backups)
    return [
        *find_mismatches(store, backups, cluster_id, trusted, now, target_name),
        *(
            describe_other_folder(other)
            for other in _find_earlier_folders(store, prefix, backups, cluster_id)
            if any(not backup.is_pinned(now) for backup in islice(good_backups(other.backups), 1, None))
        ),
    ]


def find_unmanaged_after_change(
    store: Readable,
    receipt: Receipt,
    backups: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    *,
    target_name: str | None,
    now: datetime,
) -> list[UnmanagedBackups]:
    """Find unmanaged backups after a run, if the run's `receipt` suggests that the document changed.

    If the new backup is the first in its folder, other folders are searched. The folder's own `backups` are
    checked if the cluster id or the trusted keys differ from those in the previous receipt, or if that
    receipt may not be read. Otherwise this costs one request. Raises StorageError.
    """
    if receipt.previous is None:
        return []
    if not receipt.previous:
        folders = _find_earlier_folders(store, receipt.key.rpartition("/")[0], backups, receipt.cluster.id)
        return list(map(describe_other_folder, folders))
    try:
        previous = read_receipt(store, receipt.previous)
    except _ACCESS_ERRORS:
        pass
    except ObjectNotFoundError, ObjectArchivedError, VerificationError:
        return []
    else:
        if previous.cluster.id in {"", receipt.cluster.id} and previous.trust == receipt.trust:
            return []
    return list(find_mismatches(store, backups, receipt.cluster.id, trusted, now, target_name))


def find_mismatches(
    store: Readable,
    backups: Sequence[StoredBackup],
    cluster_id: str,
    trusted: Sequence[PublicKey],
    now: datetime,
    target_name: str | None,
) -> Iterator[UnmanagedBackups]:
    """Describe the good backups that belong to another cluster, are untrusted, or may not be read.

    Pinned backups, safety backups and break-glass copies are meant to stay. Raises StorageError.
    """
    good_keys = [backup.key for backup in good_backups(backups) if not backup.is_pinned(now)]
    # Whoever turns signing on has such backups, and there is nothing to do about them.
    known_unsigned = unsigned_keys(backups)
    other_cluster_ids: set[str] = set()

    def classify(key: str) -> MismatchKind | None:
        try:
            receipt = read_receipt(store, key)
            # A safety backup holds whatever a restore overwrote, such as the empty server of a recovery.
            is_safety_backup = receipt.trigger is Trigger.PRE_RESTORE
            if cluster_id and not is_safety_backup and receipt.cluster.id not in {"", cluster_id}:
                other_cluster_ids.add(receipt.cluster.id)
                return MismatchKind.OTHER_CLUSTER
            if trusted and key not in known_unsigned:
                verify_receipt_signature(store, receipt, trusted)
        except UntrustedBackupError:
            return MismatchKind.UNTRUSTED
        except _ACCESS_ERRORS:
            return MismatchKind.DENIED
        except ObjectNotFoundError, ObjectArchivedError, VerificationError:
            return None  # no change of the document causes these
        return None

    counts = Counter(map_concurrently(classify, good_keys[:_MAX_RECEIPTS]).values())
    for kind in MismatchKind:
        if counts[kind]:
            yield describe_mismatches(
                kind,
                counts[kind],
                target_name,
                is_lower_bound=len(good_keys) > _MAX_RECEIPTS,
                cluster_ids=sorted(other_cluster_ids),
            )


def _find_earlier_folders(
    store: Readable, prefix: str, backups: Sequence[StoredBackup], cluster_id: str
) -> Iterator[ClusterBackups]:
    """Yield the other folders in which this cluster's backups were stored before any went to `prefix`.

    Such a folder has the same cluster id, and got no new backup after the first of `backups` was stored.
    It may still be in use: its next backup may not be due yet.
    """
    if not cluster_id:
        return
    first_stored = min((backup.modified for backup in backups), default=None)
    inactive = [
        cluster
        for cluster in _list_other_clusters(store, prefix)
        if not first_stored or cluster.backups[0].modified <= first_stored
    ]
    inactive.sort(key=lambda cluster: cluster.backups[0].taken, reverse=True)
    for cluster in inactive[:_MAX_INSPECTED_FOLDERS]:
        if read_cluster_id(store, cluster.backups) == cluster_id:
            yield cluster


def _list_other_clusters(store: Readable, prefix: str) -> list[ClusterBackups]:
    """List the other clusters below the same path prefix and in the whole bucket, as permissions allow."""
    by_folder: dict[str, ClusterBackups] = {}
    path_prefix = "/".join(prefix.split("/")[:-2])
    for root in dict.fromkeys((path_prefix, "")):
        with suppress(StorageDeniedError):  # least-privilege credentials list only their own folder
            for cluster in build_cluster_catalogs(islice(store.list(root), _MAX_LISTED_OBJECTS), root):
                by_folder.setdefault(cluster.backups[0].key.rpartition("/")[0], cluster)
    return [cluster for folder, cluster in by_folder.items() if folder != prefix]


def describe_shared_folder(store: Readable, backups: Iterable[StoredBackup]) -> str:
    """Return a warning if these backups come from two clusters or two managers, and "" otherwise.

    Backups with unreadable receipts are ignored. A single slot with two backups proves nothing: a manager
    that never got a run's result starts another run.
    """
    receipts = []
    for backup in backups:
        with suppress(BaoBackupError):
            receipts.append(read_receipt(store, backup.key))
    # A safety backup holds whatever a restore overwrote, such as the empty server of a recovery.
    ids = {receipt.cluster.id for receipt in receipts if receipt.trigger is not Trigger.PRE_RESTORE} - {""}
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
