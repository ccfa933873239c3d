"""Compares the copies in a target with its recipients. Encrypted backups are copied byte for byte.

Finds recipients for a write into a target that has none: a URL does not say that its target encrypts.

Whoever may write to the bucket may write receipts. So their recipients count only with proof.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import is_encrypted, plain_key
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import newest_good
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.targets.copies import (
    describe_encrypted_copies,
    describe_other_recipients,
    describe_plain_copies,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import concurrently, read_receipt
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.ports import Store

#: So many receipts of earlier copies are read, evenly spread. If one has other recipients, all are.
_MAX_SAMPLES = 32


def recipient_warnings(
    store: Store,
    recipients: Sequence[str],
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    copied: Collection[str],
    context: RunContext,
) -> Iterator[str]:
    """Warnings about the copies of `backups`, whether this run or an earlier one has made them.

    Args:
        store: the target of the copies.
        recipients: those of that target.
        backups: the selected originals, newest first.
        copies: what the target held before this run.
        copied: the keys of the originals that this run has copied.
        context: of the run.
    """
    if not recipients:
        yield from describe_plain_copies(copied, backups, copies, store.location)
        yield from describe_encrypted_copies(copied, backups, store.location)
        return
    selected = {plain_key(backup.key) for backup in backups}
    earlier = [
        copy.key
        for copy in copies
        if copy.good and is_encrypted(copy.key) and plain_key(copy.key) in selected
    ]

    def recipients_of(key: str) -> tuple[str, ...] | None:
        if context.cancellation.peek() is not None:
            return ()
        try:
            return read_receipt(store, key).recipients
        except ObjectNotFoundError:
            return None  # retention has deleted it since the LIST
        except (StorageError, VerificationError):
            return ()

    found: dict[str, tuple[str, ...] | None] = {}

    def warnings_after(keys: Iterable[str]) -> list[str]:
        found.update(concurrently(recipients_of, sorted(filter(is_encrypted, set(keys) - found.keys()))))
        there = {key: actual for key, actual in found.items() if actual is not None}
        return list(describe_other_recipients(recipients, there, store.location))

    # Recipients change rarely. So a copy after each backup need not read the receipts of all earlier ones.
    step = max(1, math.ceil(len(earlier) / _MAX_SAMPLES))
    if warnings_after((*copied, *earlier[::step], *earlier[-1:])):
        yield from warnings_after(earlier)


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
