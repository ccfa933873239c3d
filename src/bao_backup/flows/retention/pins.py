"""Pins backups, and exempts pinned backups from the store's lifecycle rules.

Retention does not delete a backup until its pin expires, even if a prune is already running. If a lifecycle
rule may still delete it, the functions here return a warning.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import catalogue
from bao_backup.core.catalog.names import attestation_key, named_statements, pin_key, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.retention.holds import MARKS, PINNED, SPARE_PINS, expires, spares
from bao_backup.core.storage.facts import EXPIRY_TAG, UnknownFact
from bao_backup.ports import Store

#: The attestations that must be exempted with a backup. Without them it would not count, would look better
#: than it is, or would lose its pin.
_STAYING = {AttestationKind.TAKEN, AttestationKind.DAMAGED, AttestationKind.RELAYED, PINNED, *MARKS}
_UNREAD = {
    UnknownFact.NOT_PERMITTED: "these credentials lack permission to read them",
    UnknownFact.NOT_OFFERED: "the store does not report them",
}


def pin_backup(store: Store, backup: StoredBackup, end: datetime, about: bytes) -> None:
    """Write a pin next to the backup. `body` is its content: who pinned the backup, and why.

    Raises ConfigurationError for a backup without a receipt, ObjectNotFoundError if retention is deleting the
    backup at this moment, and StorageError.
    """
    if not (backup.proven or backup.damaged):
        hint = "run bao-backup verify first"
        raise ConfigurationError(f"pin {backup.key}", "the backup has no receipt", hint=hint)
    name = pin_key(backup.key, end)
    with suppress(ObjectExistsError):  # the same pin exists
        store.create(name, about)
    try:
        # Retention deletes the receipt and then checks for pins, so in a race one side always sees the other.
        store.head(receipt_key(backup.key))
    except ObjectNotFoundError:
        _delete_if_orphaned(store, backup.key, name)
        hint = "bao-backup list shows whether the backup still exists; if it does, pin it again"
        raise ObjectNotFoundError(
            f"pin {backup.key}", "retention is deleting the backup", hint=hint
        ) from None


def _delete_if_orphaned(store: Store, key: str, pin: str) -> None:
    """Delete the pin if its backup is gone. Otherwise keep it: another user may have set the same pin."""
    try:
        store.head(key)
    except ObjectNotFoundError:
        store.delete(pin)


def exempt_pinned(store: Store, target: Target, backup: StoredBackup, until: datetime) -> str:
    """Exempt a newly pinned backup from lifecycle rules. Returns a warning if one may still delete it."""
    if not target.provider.facts.remote:
        return ""
    unknown_reason = ""
    try:
        lifecycle = store.describe().lifecycle
    except StorageError as error:
        lifecycle = ()
        unknown_reason = error.why
    if isinstance(lifecycle, UnknownFact):
        unknown_reason = _UNREAD[lifecycle]
        lifecycle = ()
    rules = [rule for rule in lifecycle if expires(rule, backup, until)]
    if not (rules or unknown_reason or EXPIRY_TAG in target.tags):
        return ""
    is_exempt = False
    failure = ""
    try:
        is_exempt = _exempt(store, [*_objects_of(backup), pin_key(backup.key, until)], until)
    except StorageError as error:
        failure = f" (it was not exempted: {error.why})"
    for rule in rules:
        if failure or not spares(rule, until):
            return f"{rule.words}, despite the pin{failure}; {SPARE_PINS}"
    if unknown_reason and not is_exempt:
        return (
            f"the store's lifecycle rules are unknown: {unknown_reason}. If one expires backups, the pin "
            f"does not stop it{failure}; in that case: {SPARE_PINS}"
        )
    if failure:
        return f"no lifecycle rule deletes the backup now, but a rule added later could{failure}"
    return ""


def end_exemption(store: Store, target: Target, backup: StoredBackup) -> str:
    """Let lifecycle rules expire the backup again. Returns a warning if its tags cannot be reset.

    An object hold that cannot be removed needs no warning: the store then refuses to delete the pin.
    """
    try:
        _exempt(store, _objects_of(backup), None)
    except StorageError as error:
        if EXPIRY_TAG in target.tags:
            return f"the backup is still exempt from lifecycle rules: {error.why}"
    return ""


def exempt_if_pinned(store: Store, key: str, mark: str) -> str:
    """Exempt a new mark from lifecycle rules if its backup `key` is pinned. Returns a warning on failure."""
    folder = key.rpartition("/")[0]
    try:
        for backup in catalogue(store.list(folder), folder):
            if backup.key == key and backup.pinned_until is not None:
                store.exempt(mark, backup.pinned_until)
    except StorageError as error:
        return f"if it is pinned, pin it again, or a lifecycle rule may delete that record ({error.why})"
    return ""


def delete_mark(store: Store, mark: str) -> None:
    """Delete a mark, removing the object hold that a pin may have put on it. Raises StorageError."""
    try:
        store.delete(mark)
    except ObjectLockedError:
        if not store.exempt(mark, None):
            raise
        store.delete(mark)


def _objects_of(backup: StoredBackup) -> list[str]:
    """Return the keys of the snapshot and of the objects that must stay with it."""
    names = named_statements(backup.attestations, _STAYING)
    return [backup.key, receipt_key(backup.key), *(attestation_key(*name) for name in names)]


def _exempt(store: Store, keys: list[str], until: datetime | None) -> bool:
    """Exempt the objects from lifecycle rules until the given time, or remove the exemption if it is None.

    Returns the result of `Store.exempt` for the first key, which is the snapshot's.
    """
    exempt = store.exempt(keys[0], until)
    for key in keys[1:]:
        with suppress(ObjectNotFoundError):
            store.exempt(key, until)
    return exempt
