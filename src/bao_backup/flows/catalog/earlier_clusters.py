"""Warns if "latest" selects a backup with less data than an earlier cluster had.

This needs no `shrunk` mark: a small cluster loses too little to get one, and `accept` removes it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.earlier_clusters import find_fuller_earlier_clusters
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import folder_of, plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageDeniedError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.flows.attestations.signatures import read_trusted_receipt
from bao_backup.flows.catalog.hints import LookupHints
from bao_backup.flows.storage.read import Readable

#: How many of a target's newest backups are searched.
MAX_BACKUPS = 200


def describe_earlier_clusters(
    stores: Iterable[Readable], selected: Receipt, trusted: Sequence[PublicKey], hints: LookupHints
) -> tuple[str, ...]:
    """Return a warning for each earlier cluster whose newest backup has more data than `selected`.

    `stores` are the cluster's targets, in order of preference. A target that fails only adds a warning.
    """
    receipts: dict[str, Receipt] = {}
    failures = []
    for store in stores:
        try:
            _add_receipts(receipts, store, folder_of(selected.key), trusted)
        except BaoBackupError as error:
            failures.append(f"cannot check {store.location} for an earlier cluster's backups: {error.why}")
    warnings = (
        f"{receipt.key} is from an earlier cluster, and holds more data than the selected backup; "
        f"if this server replaces that cluster, {hints.restore_key(receipt.key)}"
        for receipt in find_fuller_earlier_clusters(selected, reversed(receipts.values()))
    )
    return (*warnings, *failures)


def _add_receipts(
    receipts: dict[str, Receipt], store: Readable, prefix: str, trusted: Sequence[PublicKey]
) -> None:
    """Add the receipts that `receipts` lacks from this target, by plain key, newest first.

    Raises StorageError: at once if the store fails, and after the other receipts if it denies one.
    """
    denial = None
    for backup in islice(good_backups(build_catalog(store.list(prefix), prefix)), MAX_BACKUPS):
        key = plain_key(backup.key)
        if key in receipts:
            continue
        try:
            receipts[key] = read_trusted_receipt(store, backup.key, trusted)
        except (ObjectNotFoundError, ObjectArchivedError, VerificationError):
            continue
        except StorageDeniedError as error:
            denial = error
    if denial is not None:
        raise denial
