"""Pins backups, and exempts pinned backups from the store's lifecycle rules.

Retention does not delete a backup until its pin expires, even if a prune is already running. If a lifecycle
rule may still delete it, the functions here return a warning.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, parse_attestation_keys, pin_key, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectLockedError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.retention.holds import (
    MARK_KINDS,
    PIN_EXEMPTION_HINT,
    PINNED,
    can_exempt_pin,
    rule_deletes_before,
)
from bao_backup.core.storage.facts import EXPIRY_TAG, UnknownFact
from bao_backup.core.storage.providers import Provider
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import read_small
from bao_backup.ports import Store

#: The attestations that must be exempted with a backup. Without them it would not count, would look better
#: than it is, or would lose its pin.
_ESSENTIAL_KINDS = {
    AttestationKind.TAKEN,
    AttestationKind.DAMAGED,
    AttestationKind.RELAYED,
    PINNED,
    *MARK_KINDS,
}


class Exemption(NamedTuple):
    """The outcome of exempting a pinned backup from lifecycle rules."""

    #: Whether it is exempt, or no rule would delete it. False if that is unknown.
    is_safe: bool
    warning: str | None = None


def pin_backup(store: Store, backup: StoredBackup, until: datetime, body: bytes) -> None:
    """Write a pin next to the backup. `body` is its content: who pinned the backup, and why.

    Raises ConfigurationError for a backup without a receipt, ObjectNotFoundError if retention is deleting the
    backup at this moment, and StorageError.
    """
    if not (backup.proven or backup.damaged):
        hint = (
            f"run bao-backup verify --adopt {shell.operands(backup.id)} first; in the folder of a running "
            "OpenBao operator, which may count a pin as a backup, download the backup instead"
        )
        raise ConfigurationError(f"pin {backup.key}", "the backup has no receipt", hint=hint)
    name = pin_key(backup.key, until)
    with suppress(ObjectExistsError):  # the same pin exists
        store.create(name, body)
    try:
        # Retention deletes the receipt and then checks for pins, so in a race one side always sees the other.
        store.head(receipt_key(backup.key))
    except ObjectNotFoundError:
        _delete_if_orphaned(store, backup.key, name)
        hint = "bao-backup list shows whether the backup still exists; if it does, pin it again"
        raise ObjectNotFoundError(
            f"pin {backup.key}", "retention is deleting the backup", hint=hint
        ) from None


def renew_pin(store: Store, key: str, body: bytes) -> str | None:
    """Rewrite the pin `key`, so that no earlier `unpin` matches it. Returns a warning on failure."""
    try:
        if read_small(store, key, len(body)) != body:
            store.replace(store.head(key), body)
    except StorageError as error:
        return (
            f"the earlier pin in {store.location} was not rewritten: {error.why}. If you have unpinned the "
            "backup in the primary target, the next copy removes that pin; "
            "to prevent that, pin it with a different --until"
        )
    return None


def _delete_if_orphaned(store: Store, key: str, pin: str) -> None:
    """Delete the pin if its backup is gone. Otherwise keep it: another user may have set the same pin."""
    try:
        store.head(key)
    except ObjectNotFoundError:
        store.delete(pin)


def exempt_pinned(
    store: Store, target: Target, backup: StoredBackup, until: datetime, *, tags_are_known: bool
) -> Exemption:
    """Exempt a newly pinned backup from lifecycle rules.

    `tags_are_known` is false for a target from a URL, whose backups may have tags that it does not name.
    """
    if not target.provider.facts.remote:
        return Exemption(is_safe=True)
    unknown_reason = ""
    try:
        lifecycle = store.describe().lifecycle
    except StorageError as error:
        lifecycle = ()
        unknown_reason = error.why
    # Backups work without the permission to read the rules, so only `check` mentions that it is missing.
    may_read_rules = lifecycle is not UnknownFact.NOT_PERMITTED
    if isinstance(lifecycle, UnknownFact):
        unknown_reason = "the store does not report them"
        lifecycle = ()
    rules = [rule for rule in lifecycle if rule_deletes_before(rule, backup, until)]
    if not (rules or unknown_reason or EXPIRY_TAG in target.tags):
        return Exemption(is_safe=True)
    is_exempt = False
    failure = ""
    try:
        is_exempt = _set_exemption(store, [*_essential_keys(backup), pin_key(backup.key, until)], until)
    except StorageError as error:
        failure = f" (it was not exempted: {'; '.join(filter(None, (error.why, error.hint)))})"
    for rule in rules:
        if not can_exempt_pin(rule, until):
            return Exemption(False, f"{rule.description}, despite the pin{failure}; {PIN_EXEMPTION_HINT}")
    if failure and (rules or EXPIRY_TAG in target.tags):
        danger = (
            rules[0].description
            if rules
            else f"a lifecycle rule for the tag {EXPIRY_TAG} would delete the backup"
        )
        return Exemption(False, f"{danger}, despite the pin{failure}")
    is_safe = is_exempt or not unknown_reason
    # Azure never reports its rules, so each pin would warn.
    is_untagged_azure = target.provider is Provider.AZURE and tags_are_known and EXPIRY_TAG not in target.tags
    if is_safe or is_untagged_azure or not may_read_rules:
        return Exemption(is_safe)
    warning = (
        f"the store's lifecycle rules are unknown: {unknown_reason}. If one expires backups, the pin "
        f"does not stop it{failure}; in that case: {PIN_EXEMPTION_HINT}"
    )
    return Exemption(False, warning)


def exempt_pinned_copies(store: Store, prefix: str, context: RunContext) -> list[str]:
    """Exempt each backup below `prefix` whose pin is in force. Returns a warning if any of that fails.

    Earlier pins are included: that retries a failure, and a repaired object has the target's tags again.
    """
    try:
        copies = build_catalog(store.list(prefix), prefix)
    except StorageError as error:
        return [_describe_unexempted(store, error)]
    warnings = []
    for copy in copies:
        if copy.is_pinned(context.clock.now()):
            context.cancellation.raise_if_cancelled()
            try:
                with suppress(ObjectNotFoundError):  # the copy is lost
                    _set_exemption(store, _essential_keys(copy), copy.pinned_until)
            except StorageError as error:
                warnings.append(_describe_unexempted(store, error))
    return warnings[:1]


def _describe_unexempted(store: Store, error: StorageError) -> str:
    return (
        f"a lifecycle rule may delete pinned backups in {store.location}, because they were not exempted "
        f"({'; '.join(filter(None, (error.why, error.hint)))}); the next copy into that target tries again"
    )


def remove_exemption(
    store: Store, target: Target, backup: StoredBackup, *, pins_are_deleted: bool = False
) -> str:
    """Let lifecycle rules expire the backup again. Returns a warning if its tags cannot be reset.

    An object hold that cannot be removed needs no warning: the store then refuses to delete the pin.
    """
    # Amazon S3 is reported to answer 405, not 404, for the tags of a delete marker.
    kinds = _ESSENTIAL_KINDS - {PINNED} if pins_are_deleted else _ESSENTIAL_KINDS
    try:
        _set_exemption(store, _essential_keys(backup, kinds), None)
    except StorageError as error:
        if EXPIRY_TAG in target.tags:
            return f"the backup is still exempt from lifecycle rules: {error.why}"
    return ""


def exempt_if_pinned(store: Store, key: str, mark_key: str) -> str:
    """Exempt a new mark from lifecycle rules if its backup `key` is pinned. Returns a warning on failure."""
    folder = key.rpartition("/")[0]
    try:
        for backup in build_catalog(store.list(folder), folder):
            if backup.key == key and backup.pinned_until is not None:
                store.exempt(mark_key, backup.pinned_until)
    except StorageError as error:
        return f"if it is pinned, pin it again, or a lifecycle rule may delete that record ({error.why})"
    return ""


def delete_mark(store: Store, mark_key: str) -> None:
    """Delete a mark, removing the object hold that a pin may have put on it. Raises StorageError."""
    try:
        store.delete(mark_key)
    except ObjectLockedError:
        if not store.exempt(mark_key, None):
            raise
        store.delete(mark_key)


def _essential_keys(backup: StoredBackup, kinds: set[str] = _ESSENTIAL_KINDS) -> list[str]:
    """Return the keys of the snapshot and of the objects that must stay with it."""
    names = parse_attestation_keys(backup.attestations, kinds)
    return [backup.key, receipt_key(backup.key), *(attestation_key(*name) for name in names)]


def _set_exemption(store: Store, keys: list[str], until: datetime | None) -> bool:
    """Exempt the objects from lifecycle rules until the given time, or remove the exemption if it is None.

    Returns the result of `Store.exempt` for the first key, which is the snapshot's.
    """
    exempt = store.exempt(keys[0], until)
    for key in keys[1:]:
        with suppress(ObjectNotFoundError):
            store.exempt(key, until)
    return exempt
