"""Finds recipients for a write into a target that has none: a URL does not say that its target encrypts.

Whoever may write to the bucket may write receipts. So their recipients count only with proof.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import is_encrypted
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import newest_good
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.ports import Store


def proven_recipients(receipt: Receipt | None, identities: Sequence[object]) -> tuple[str, ...]:
    """The recipients of a backup, if one of the identities belongs to one of them. Otherwise none."""
    recipients = receipt.recipients if receipt else ()
    return recipients if recipients and can_decrypt(identities, recipients) else ()


def seems_encrypted(store: Store, prefix: str) -> bool:
    """Whether the cluster's latest backup, or its newest of any class, is encrypted. Raises StorageError."""
    with suppress(StorageDeniedError):  # a write by key needs no right to list
        good = [backup for backup in catalogue(store.list(prefix), prefix) if backup.good]
        return any(is_encrypted(backup.key) for backup in (*good[:1], *newest_good(good)))
    return False
