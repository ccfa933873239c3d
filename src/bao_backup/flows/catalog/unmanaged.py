"""Finds the backups that a changed document left behind in other folders, or made unusable in its own.

Finds out whether two clusters, or two managers of one cluster, have their backups in one folder.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup, Trigger
from bao_backup.core.catalog.listing import ClusterBackups, catalogue_of_all
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.catalog.unmanaged import Misfit, Unmanaged, left_behind, misfits
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
    StorageKeyError,
)
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.flows.attestations.signatures import signer_of
from bao_backup.flows.storage.read import Readable, concurrently, read_receipt

#: A shared bucket may hold millions of objects. So many are listed, and so many other folders are looked at.
_OBJECTS, _FOLDERS = 20_000, 50
#: So many receipts are read in the cluster's own folder.
_RECEIPTS = 1000
_DENIED = (StorageDeniedError, StorageKeyError)


def cluster_id_of(store: Readable, backups: Sequence[StoredBackup]) -> str:
    """The id of the server that made the newest good backup. Empty if that is not known."""
    for backup in islice(good_backups(backups), 1):
        with suppress(StorageError, VerificationError):
            return read_receipt(store, backup.key).cluster.id
    return ""


def find_unmanaged(
    store: Readable,
    prefix: str,
    backups: Sequence[StoredBackup],
    cluster_id: str,
    trusted: Sequence[PublicKey],
) -> list[Unmanaged]:
    """All that a check can see. `backups` are those at `prefix`. Raises StorageError."""
    cluster_id = cluster_id or cluster_id_of(store, backups)
    return [*_misfits(store, backups, cluster_id, trusted), *_elsewhere(store, prefix, backups, cluster_id)]


def find_after_change(
    store: Readable, receipt: Receipt, backups: Sequence[StoredBackup], trusted: Sequence[PublicKey]
) -> list[Unmanaged]:
    """The same for a run, but only if its receipt is the first, or differs from the one before.

    Otherwise it costs one request. Raises StorageError.
    """
    if receipt.previous is None:
        return []
    if not receipt.previous:
        return list(_elsewhere(store, receipt.key.rpartition("/")[0], backups, receipt.cluster.id))
    try:
        before = read_receipt(store, receipt.previous)
    except _DENIED:
        pass
    except (ObjectNotFoundError, ObjectArchivedError, VerificationError):
        return []
    else:
        if before.cluster.id in {"", receipt.cluster.id} and before.trust == receipt.trust:
            return []
    return list(_misfits(store, backups, receipt.cluster.id, trusted))


def _misfits(
    store: Readable, backups: Sequence[StoredBackup], cluster_id: str, trusted: Sequence[PublicKey]
) -> Iterator[Unmanaged]:
    good = [backup.key for backup in backups if backup.good]
    others: set[str] = set()

    def misfit(key: str) -> Misfit | None:
        try:
            receipt = read_receipt(store, key)
            # A safety backup holds whatever a restore overwrote, such as the empty server of a recovery.
            safety = receipt.trigger is Trigger.PRE_RESTORE
            if cluster_id and not safety and receipt.cluster.id not in {"", cluster_id}:
                others.add(receipt.cluster.id)
                return Misfit.OTHER_CLUSTER
            if trusted:
                signer_of(store, receipt, trusted)
        except UntrustedBackupError:
            return Misfit.UNTRUSTED
        except _DENIED:
            return Misfit.DENIED
        except (ObjectNotFoundError, ObjectArchivedError, VerificationError):
            return None  # no change of the document causes these
        return None

    counts = Counter(concurrently(misfit, good[:_RECEIPTS]).values())
    for kind in Misfit:
        if counts[kind]:
            yield misfits(kind, counts[kind], more=len(good) > _RECEIPTS, cluster_ids=sorted(others))


def _elsewhere(
    store: Readable, prefix: str, backups: Sequence[StoredBackup], cluster_id: str
) -> Iterator[Unmanaged]:
    """The folders of the same server whose backups ended before those at `prefix` began."""
    if not cluster_id:
        return
    first = min((backup.modified for backup in backups), default=None)
    ended = [each for each in _other_folders(store, prefix) if not first or each.backups[0].modified <= first]
    for each in sorted(ended, key=lambda each: each.backups[0].taken, reverse=True)[:_FOLDERS]:
        if cluster_id_of(store, each.backups) == cluster_id:
            yield left_behind(each)


def _other_folders(store: Readable, prefix: str) -> list[ClusterBackups]:
    """The clusters below the same path prefix, and in the rest of the bucket, as far as it may be listed."""
    found: dict[str, ClusterBackups] = {}
    for above in dict.fromkeys(("/".join(prefix.split("/")[:-2]), "")):
        with suppress(StorageDeniedError):  # least-privilege credentials list only their own folder
            for each in catalogue_of_all(islice(store.list(above), _OBJECTS), above):
                found.setdefault(each.backups[0].key.rpartition("/")[0], each)
    return [each for folder, each in found.items() if folder != prefix]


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
