"""Inspects the age recipients of the backups that a target stores.

Encrypted backups are copied byte for byte, so a copy may not match its target's recipients. And a target
given as a URL has no recipients, so a write must infer from the stored backups whether and to whom to
encrypt. Anyone with write access can forge a receipt, so its recipients count only if the user has an
identity for one of them.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import is_encrypted, plain_key
from bao_backup.core.catalog.plaintext import PlaintextRule, plaintext_refusal
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.configuration import ConfigurationError, Problem
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.targets.copies import (
    describe_encrypted_copies,
    describe_plain_copies,
    describe_recipient_mismatches,
)
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import map_concurrently, read_receipt
from bao_backup.flows.transfer.age import can_decrypt
from bao_backup.ports import Store

#: This many receipts of earlier copies are sampled, evenly spread. If one has other recipients, all are read.
_MAX_SAMPLES = 32


def recipient_warnings(
    store: Store,
    recipients: Sequence[str],
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    copied: Mapping[str, tuple[str, ...]],
    context: RunContext,
) -> Iterator[str]:
    """Yield warnings about the encryption of the copies of `backups`, from this run or an earlier one.

    Args:
        store: the target of the copies.
        recipients: that target's recipients.
        backups: the selected originals, newest first.
        copies: what the target held before this run.
        copied: the keys of the originals that this run has copied, with the recipients of their copies.
        context: the run's context.
    """
    if not recipients:
        yield from describe_plain_copies(copied, backups, copies, store.location)
        yield from describe_encrypted_copies(copied, backups, store.location)
        return
    selected = {plain_key(backup.key) for backup in backups}
    earlier_keys = [
        copy.key
        for copy in copies
        if copy.good and is_encrypted(copy.key) and plain_key(copy.key) in selected
    ]

    def read_recipients(key: str) -> tuple[str, ...] | None:
        """Return a copy's recipients: an empty tuple if they are unknown, and None if the copy is gone."""
        if context.cancellation.peek_error() is not None:
            return ()
        try:
            return read_receipt(store, key).recipients
        except ObjectNotFoundError:
            return None  # retention has deleted it since the LIST
        except StorageError, VerificationError:
            return ()

    recipients_by_key: dict[str, tuple[str, ...] | None] = {
        key: actual for key, actual in copied.items() if is_encrypted(key)
    }

    def read_and_check(keys: Iterable[str]) -> list[str]:
        """Read the receipts of these copies, and return the warnings about all copies read so far."""
        unread_keys = sorted(set(keys) - recipients_by_key.keys())
        recipients_by_key.update(map_concurrently(read_recipients, unread_keys))
        existing = {key: actual for key, actual in recipients_by_key.items() if actual is not None}
        return list(describe_recipient_mismatches(recipients, existing, store.location))

    # Recipients change rarely. So a copy after each backup need not read the receipts of all earlier ones.
    step = max(1, math.ceil(len(earlier_keys) / _MAX_SAMPLES))
    if read_and_check((*earlier_keys[::step], *earlier_keys[-1:])):
        yield from read_and_check(earlier_keys)


def confirmed_recipients(receipt: Receipt | None, identities: Sequence[object]) -> tuple[str, ...]:
    """Return the recipients in a receipt, provided that the user has an identity for one of them.

    Otherwise the result is empty: anyone with write access could have forged the receipt.
    """
    recipients = receipt.recipients if receipt else ()
    return recipients if recipients and can_decrypt(identities, recipients) else ()


def find_one_off_refusal(
    store: Store, prefix: str, rule: PlaintextRule, requests: Sequence[Problem] = ()
) -> ConfigurationError | None:
    """Return the error that refuses a plain safety backup or resealed copy in this folder, or None.

    A folder that may not be listed counts as empty. Raises any other StorageError.
    """
    backups: Sequence[StoredBackup] = ()
    with suppress(StorageDeniedError):  # a write by key needs no list permission
        backups = build_catalog(store.list(prefix), prefix)
    return plaintext_refusal(rule, backups, requests, is_one_off=True)
