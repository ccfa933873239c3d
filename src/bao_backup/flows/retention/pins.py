"""Pins a backup: retention does not delete it before the end of the pin, even if it has begun already.

Exempts a pinned backup from the store's lifecycle rules, and says if that is impossible.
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

#: The statements without which a backup would not count, would look better than it is, or would lose its pin.
_STAYING = {AttestationKind.TAKEN, AttestationKind.DAMAGED, AttestationKind.RELAYED, PINNED, *MARKS}
_UNREAD = {
    UnknownFact.NOT_PERMITTED: "these credentials lack permission to read them",
    UnknownFact.NOT_OFFERED: "the store does not report them",
}


def pin_backup(store: Store, backup: StoredBackup, end: datetime, about: bytes) -> None:
    """Write the pin beside the backup. `about` tells people who wrote it, and why.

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
        # Retention deletes the receipt first, and looks for pins then. So one of the two sees the other.
        store.head(receipt_key(backup.key))
    except ObjectNotFoundError:
        _delete_if_orphaned(store, backup.key, name)
        hint = "bao-backup list shows whether the backup still exists; if it does, pin it again"
        raise ObjectNotFoundError(
            f"pin {backup.key}", "retention is deleting the backup", hint=hint
        ) from None


def _delete_if_orphaned(store: Store, key: str, pin: str) -> None:
    """Delete the pin of a backup that is gone. Otherwise it stays: it may be somebody else's, too."""
    try:
        store.head(key)
    except ObjectNotFoundError:
        store.delete(pin)


def exempt_pinned(store: Store, target: Target, backup: StoredBackup, until: datetime) -> str:
    """Exempt a backup that was just pinned. Returns a warning if a rule may still delete it."""
    if not target.provider.facts.remote:
        return ""
    unread = ""
    try:
        known = store.describe().lifecycle
    except StorageError as error:
        known, unread = (), error.why
    if isinstance(known, UnknownFact):
        unread, known = _UNREAD[known], ()
    rules = [each for each in known if expires(each, backup, until)]
    if not (rules or unread or EXPIRY_TAG in target.tags):
        return ""
    exempt, failure = False, ""
    try:
        exempt = _exempt(store, [*_objects_of(backup), pin_key(backup.key, until)], until)
    except StorageError as error:
        failure = f" (it was not exempted: {error.why})"
    if rule := next((each for each in rules if failure or not spares(each, until)), None):
        return f"{rule.words}, despite the pin{failure}; {SPARE_PINS}"
    if unread and not exempt:
        return (
            f"the store's lifecycle rules are unknown: {unread}. If one expires backups, the pin does not "
            f"stop it{failure}; in that case: {SPARE_PINS}"
        )
    return (
        f"no lifecycle rule deletes the backup now, but a rule added later could{failure}" if failure else ""
    )


def end_exemption(store: Store, target: Target, backup: StoredBackup) -> str:
    """Let the store's rules expire the backup again. Returns a warning if its tags stay changed.

    A hold that stays needs no warning: the store refuses to delete the pin then.
    """
    try:
        _exempt(store, _objects_of(backup), None)
    except StorageError as error:
        return (
            f"the backup is still exempt from lifecycle rules: {error.why}"
            if EXPIRY_TAG in target.tags
            else ""
        )
    return ""


def exempt_if_pinned(store: Store, key: str, mark: str) -> str:
    """Exempt a new mark of the backup `key`, if that is pinned. Returns a warning if that fails."""
    folder = key.rpartition("/")[0]
    try:
        for backup in catalogue(store.list(folder), folder):
            if backup.key == key and backup.pinned_until is not None:
                store.exempt(mark, backup.pinned_until)
    except StorageError as error:
        return f"if it is pinned, pin it again, or a lifecycle rule may delete that record ({error.why})"
    return ""


def delete_mark(store: Store, mark: str) -> None:
    """Delete a mark of a backup, also if a pin has exempted it by a hold. Raises StorageError."""
    try:
        store.delete(mark)
    except ObjectLockedError:
        if not store.exempt(mark, None):
            raise
        store.delete(mark)


def _objects_of(backup: StoredBackup) -> list[str]:
    """The backup, and the objects that must stay with it."""
    names = named_statements(backup.attestations, _STAYING)
    return [backup.key, receipt_key(backup.key), *(attestation_key(*name) for name in names)]


def _exempt(store: Store, keys: list[str], until: datetime | None) -> bool:
    """Whether the first object, which is the backup, is exempt now."""
    exempt = store.exempt(keys[0], until)
    for key in keys[1:]:
        with suppress(ObjectNotFoundError):
            store.exempt(key, until)
    return exempt
