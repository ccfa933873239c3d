"""Exempts pinned backups from the store's lifecycle rules, and ends their exemptions.

A snapshot is exempted after the objects that must stay with it, and loses its exemption before them. So its
tag alone shows whether an exemption is complete.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import attestation_key, parse_attestation_keys, pin_key, receipt_key
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError, wrap_if_unexpected
from bao_backup.core.errors.storage import (
    ObjectNotFoundError,
    PinNotExemptError,
    StorageError,
)
from bao_backup.core.retention.exemption import Exemption, ExemptionAttempt, Lifecycle, judge_exemption
from bao_backup.core.retention.holds import (
    MARK_KINDS,
    PINNED,
    rule_deletes_before,
)
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES, UnknownFact
from bao_backup.flows.run_context import RunContext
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


class Unexempted(NamedTuple):
    """What failed when a backup run or a copy exempted a target's pinned backups."""

    warnings: tuple[str, ...] = ()
    #: Set if a rule must be expected to delete one of them before its pin ends.
    error: PinNotExemptError | None = None


def exempt_pinned(
    store: Store, target: Target, backup: StoredBackup, until: datetime, *, tags_are_known: bool
) -> Exemption:
    """Exempt a newly pinned backup from lifecycle rules.

    `tags_are_known` is false for a target from a URL, whose backups may have tags that it does not name.
    """
    if not target.provider.facts.remote:
        return Exemption(is_safe=True)
    is_untagged = tags_are_known and EXPIRY_TAG not in target.tags
    never_known = is_untagged and not target.provider.facts.traits.reports_lifecycle_rules
    lifecycle = _read_lifecycle(store, backup, until, is_routinely_unknown=never_known)
    if not (lifecycle.rules or lifecycle.unknown_reason or EXPIRY_TAG in target.tags):
        return Exemption(is_safe=True)
    is_exempt = False
    failure = None
    try:
        is_exempt = _exempt(store, backup, until, pin_key(backup.key, until))
    except StorageError as error:
        failure = _describe_failure(error)
    tags: Mapping[str, str] | None = target.tags if tags_are_known else None
    with suppress(StorageError):  # the printed policies allow this only if the target has tags
        tags = store.read_tags(backup.key)
    attempt = ExemptionAttempt(f"{store.location}/{backup.key}", until, is_exempt, failure, tags)
    return judge_exemption(attempt, lifecycle)


def _read_lifecycle(
    store: Store, backup: StoredBackup, until: datetime, *, is_routinely_unknown: bool
) -> Lifecycle:
    try:
        rules = store.describe().lifecycle
    except StorageError as error:
        return Lifecycle((), error.why, is_routinely_unknown)
    if isinstance(rules, UnknownFact):
        # Backups work without the permission to read the rules, so only `check` mentions that it is missing.
        is_routinely_unknown |= rules is UnknownFact.NOT_PERMITTED
        return Lifecycle((), "the store does not report them", is_routinely_unknown)
    return Lifecycle(tuple(rule for rule in rules if rule_deletes_before(rule, backup, until)))


def _describe_failure(error: BaoBackupError) -> str:
    return "; ".join(filter(None, (error.why, error.hint)))


def exempt_pinned_copies(
    store: Store, target: Target, prefix: str, context: RunContext, *, has_new_pin: bool
) -> Unexempted:
    """Exempt each backup below `prefix` whose pin is in force.

    Earlier pins are included: that retries a failure, and a repaired object has the target's tags again.
    With a new pin, the rules are judged as by `pin`, also if the target cannot exempt anything. Without one,
    a failure to tag only warns: the backups may all be exempt already.
    """
    try:
        copies = build_catalog(store.list(prefix), prefix)
    except StorageError as cause:
        return Unexempted((_describe_unexempted(store, cause, "copy"),))
    failures: list[StorageError] = []
    if target.provider.facts.traits.exempts_by_hold:
        warnings, error = _update_object_holds(store, target, copies, context)
    else:
        failures = _exempt_all_pinned(store, copies, context, lambda _copy: EXPIRY_TAG in target.tags)
        warnings, error = _describe_first(store, failures, "copy"), None
    if has_new_pin and not error:
        error = _find_endangered(store, target, _pins_in_force(copies, context), failures)
    if error and not warnings:
        warnings = (error.message,)
    return Unexempted(warnings, error)


def retry_exemptions(
    store: Store, target: Target, backups: Iterable[StoredBackup], context: RunContext
) -> Unexempted:
    """After a backup, exempt the pinned `backups` that are not exempt.

    A backup that is exempt by its tag costs one request. Without the tag on the target, none is sent. A
    failure to tag only warns: the backup may be exempt already, and otherwise `pin` has reported the error.
    """

    def expires(backup: StoredBackup) -> bool:
        return EXPIRY_TAG in target.tags and store.read_tags(backup.key).get(EXPIRY_TAG) == EXPIRY_TAG_EXPIRES

    try:
        if target.provider.facts.traits.exempts_by_hold:
            return _update_object_holds(store, target, backups, context)
        failures = _exempt_all_pinned(store, backups, context, expires)
        return Unexempted(_describe_first(store, failures, "backup"))
    except Exception as error:  # noqa: BLE001 - neither a signal nor a defect undoes the backup
        cause = wrap_if_unexpected("exempt pinned backups", error)
        return Unexempted((_describe_unexempted(store, cause, "backup"),))


def may_need_object_hold_update(backup: StoredBackup) -> bool:
    """Whether the backup may lack an object hold that it needs, or may have one that it no longer needs."""
    was_unpinned = parse_attestation_keys(backup.attestations, {AttestationKind.UNPINNED})
    return backup.pinned_until == FOREVER or bool(was_unpinned)


def _update_object_holds(
    store: Store, target: Target, backups: Iterable[StoredBackup], context: RunContext
) -> Unexempted:
    """Put an object hold on the backups that are pinned forever, as `pin` does. Release unpinned ones."""
    warnings: list[str | None] = []
    error = None
    for backup in filter(may_need_object_hold_update, backups):
        context.cancellation.raise_if_cancelled()
        if backup.pinned_until != FOREVER:
            warnings.append(remove_exemption(store, target, backup))
        elif not backup.lost:
            exemption = exempt_pinned(store, target, backup, FOREVER, tags_are_known=True)
            warnings.append(exemption.warning)
            error = error or exemption.error
    return Unexempted(tuple(filter(None, warnings)), error)


def _pins_in_force(
    backups: Iterable[StoredBackup], context: RunContext
) -> Iterator[tuple[StoredBackup, datetime]]:
    """Yield each pinned backup that is not lost, with the end of its pin."""
    for backup in backups:
        if backup.pinned_until and backup.is_pinned(context.clock.now()) and not backup.lost:
            context.cancellation.raise_if_cancelled()
            yield backup, backup.pinned_until


def _exempt_all_pinned(
    store: Store,
    backups: Iterable[StoredBackup],
    context: RunContext,
    needs_exemption: Callable[[StoredBackup], bool],
) -> list[StorageError]:
    """Exempt the backups whose pin is in force, and return the failures."""
    failures = []
    for backup, until in _pins_in_force(backups, context):
        try:
            with suppress(ObjectNotFoundError):  # deleted since the listing
                if needs_exemption(backup):
                    _exempt(store, backup, until)
        except StorageError as error:
            failures.append(error)
            if error.transient:
                break  # each further backup would wait for the same retries
    return failures


def _find_endangered(
    store: Store,
    target: Target,
    pins: Iterable[tuple[StoredBackup, datetime]],
    failures: Sequence[StorageError],
) -> PinNotExemptError | None:
    """Return the first error that `pin` would raise. After any failure, no backup counts as exempt."""
    failure = _describe_failure(failures[0]) if failures else None
    for backup, until in pins:
        attempt = ExemptionAttempt(f"{store.location}/{backup.key}", until, False, failure, target.tags)
        lifecycle = _read_lifecycle(store, backup, until, is_routinely_unknown=False)
        if error := judge_exemption(attempt, lifecycle).error:
            return error
    return None


def _describe_first(store: Store, failures: Sequence[StorageError], command: str) -> tuple[str, ...]:
    return tuple(_describe_unexempted(store, failure, command) for failure in failures[:1])


def _describe_unexempted(store: Store, error: BaoBackupError, command: str) -> str:
    return (
        f"a lifecycle rule may delete pinned backups in {store.location}, because they were not exempted "
        f"({_describe_failure(error)}); the next {command} into that target tries again"
    )


def remove_exemption(store: Store, target: Target, backup: StoredBackup, *, except_pins: bool = False) -> str:
    """Let lifecycle rules expire the backup again. Returns a warning if its tags or object holds remain."""
    # Amazon S3 is reported to answer 405, not 404, for the tags of a deleted pin's delete marker.
    kinds = _ESSENTIAL_KINDS - {PINNED} if except_pins else _ESSENTIAL_KINDS
    try:
        _set_exemption(store, [backup.key, *_companion_keys(backup, kinds)], None)
    except StorageError as error:
        if target.provider.facts.traits.exempts_by_hold:
            return (
                f"{store.location}/{backup.key} may still have an object hold, which blocks its deletion "
                f"({_describe_failure(error)}); the next backup or copy into that target tries again"
            )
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


def _companion_keys(backup: StoredBackup, kinds: set[str] = _ESSENTIAL_KINDS) -> list[str]:
    """Return the keys of the objects that must stay with the snapshot."""
    names = parse_attestation_keys(backup.attestations, kinds)
    return [receipt_key(backup.key), *(attestation_key(*name) for name in names)]


def _exempt(store: Store, backup: StoredBackup, until: datetime | None, *new_keys: str) -> bool:
    """Exempt the backup, and those of its objects that are newer than its listing, the snapshot last.

    Returns the result of `Store.exempt` for the snapshot.
    """
    _set_exemption(store, [*_companion_keys(backup), *new_keys], until)
    return store.exempt(backup.key, until)


def _set_exemption(store: Store, keys: list[str], until: datetime | None) -> None:
    """Exempt the objects from lifecycle rules until the given time, or remove the exemption if it is None."""
    for key in keys:
        with suppress(ObjectNotFoundError):
            store.exempt(key, until)
