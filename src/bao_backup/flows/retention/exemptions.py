"""Exempts pinned backups from the store's lifecycle rules, and ends their exemptions.

A snapshot is exempted after the objects that must stay with it, and loses its exemption before them. So its
tag shows whether an exemption was completed. Only the receipt can lose its exemption later, by being
rewritten.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from functools import cache, partial
from typing import NamedTuple

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.listing import build_catalog, find_forms, is_broken
from bao_backup.core.catalog.names import (
    AttestationName,
    attestation_key,
    parse_attestation_keys,
    pin_key,
    receipt_key,
)
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import (
    ObjectNotFoundError,
    PinNotExemptError,
    StorageError,
)
from bao_backup.core.retention.exemption import Exemption, ExemptionAttempt, Lifecycle, judge_exemption
from bao_backup.core.retention.holds import (
    MARK_KINDS,
    PINNED,
)
from bao_backup.core.storage.facts import EXPIRY_TAG, EXPIRY_TAG_EXPIRES, StoreFacts, UnknownFact
from bao_backup.flows.retention.holds import read_pin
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


class ListedTarget(NamedTuple):
    """A target, and a cluster's backups in it."""

    store: Store
    settings: Target
    backups: Sequence[StoredBackup]
    #: Whether this run may have copied a pin there. No run has exempted that pin's backup yet.
    has_new_pin: bool = False
    #: Set if the store has failed, so that nothing is exempted. If it could not be listed, `backups` are the
    #: originals of its copies.
    error: StorageError | None = None
    #: Selects it in a printed command, if the user's own options do not.
    option: tuple[str, ...] = ()


class Unexempted(NamedTuple):
    """What failed when a backup run or a copy exempted a target's pinned backups."""

    warnings: tuple[str, ...] = ()
    #: Set if a rule must be expected to delete one of them before its pin ends.
    error: PinNotExemptError | None = None
    #: Describes that danger, unless only automatic pins are affected.
    danger: str | None = None
    #: Whether a failure may have hidden such a danger.
    is_unchecked: bool = False
    #: The warnings that repeat the finding about `danger`.
    repetitions: tuple[str, ...] = ()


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
    lifecycle = _read_lifecycle(store, is_routinely_unknown=never_known).before(backup, until)
    if not (lifecycle.may_have_rules or EXPIRY_TAG in target.tags):
        return Exemption(is_safe=True)
    is_exempt = False
    failure = None
    try:
        is_exempt = _exempt(store, backup, until, pin_key(backup.key, until))
    except StorageError as error:
        failure = _describe_failure(error)
    tags = target.tags if tags_are_known else None
    attempt = ExemptionAttempt(f"{store.location}/{backup.key}", until, is_exempt, failure, tags)
    return _judge_pin(attempt, lifecycle, partial(_read_tags, store, backup))


def find_threatened_pins(
    store: Store, backups: Sequence[StoredBackup], facts: StoreFacts, tags: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield the key and a warning for each pinned backup that a rule may delete even if it is exempted.

    `backups` are pinned now, and `tags` are their target's. Changes nothing.
    """
    if isinstance(facts.lifecycle, UnknownFact):
        return
    for backup in backups:
        until = backup.pinned_until or FOREVER
        attempt = ExemptionAttempt(f"{store.location}/{backup.key}", until, True, None, tags)
        lifecycle = Lifecycle(facts.lifecycle).before(backup, until)
        if warning := _judge_pin(attempt, lifecycle, partial(_read_tags, store, backup)).warning:
            yield backup.key, warning


def _judge_pin(
    attempt: ExemptionAttempt, lifecycle: Lifecycle, read_tags: Callable[[], Mapping[str, str]]
) -> Exemption:
    """Judge a pin by its backup's own tags, if they matter. If they cannot be read, the target's count."""
    if attempt.failure or any(rule.tags for rule in lifecycle.rules):
        try:
            attempt = attempt._replace(tags=read_tags())
        except StorageError as error:  # the printed policies allow this only if the target has tags
            return judge_exemption(attempt, lifecycle)._replace(is_unchecked=error.transient)
    return judge_exemption(attempt, lifecycle)


def _read_tags(store: Store, backup: StoredBackup) -> Mapping[str, str]:
    """Return the snapshot's tags. The backup counts as expiring if its receipt does."""
    tags = store.read_tags(backup.key)
    if backup.proven and _is_expiring(store.read_tags(receipt_key(backup.key))):
        return {**tags, EXPIRY_TAG: EXPIRY_TAG_EXPIRES}
    return tags


def _is_expiring(tags: Mapping[str, str]) -> bool:
    return tags.get(EXPIRY_TAG) == EXPIRY_TAG_EXPIRES


def exempt_all_pinned(
    target: ListedTarget, context: RunContext, source: ListedTarget | None = None
) -> Unexempted:
    """Exempt a target's pinned backups after a backup, or after a copy from `source`.

    Every pin in force is judged as by `pin`, so runs fail for as long as a backup is known to be in danger.
    Without such a pin, no rules and no tags are read.
    """
    warnings: list[str | None] = []
    if target.error:
        warnings.append(describe_unexempted(target.store, target.error))
    elif target.settings.provider.facts.traits.exempts_by_hold:
        warnings += _release_object_holds(target, context)
    repetitions: list[str] = []
    error = danger = None
    is_unchecked = target.error is not None
    for pin, exemption in _judge_pins(target, context):
        warnings.append(exemption.warning)
        is_unchecked |= exemption.is_unchecked
        if exemption.error is None:
            continue
        if not _is_automatic(target.store, pin):
            error = exemption.error
            danger = f"the pinned backup {pin.backup} is in danger in {target.store.location}: {error.why}"
            repetitions.append(error.message)
        # Nobody asked for an automatic pin, so it fails only a copy whose source does not keep it either.
        elif source and not _keeps_original(source, pin, context):
            error = exemption.error
    return Unexempted(
        tuple(dict.fromkeys(filter(None, warnings))), error, danger, is_unchecked, tuple(repetitions)
    )


def was_ever_pinned(backup: StoredBackup) -> bool:
    """Whether the backup has a pin, or had one. Only such a backup concerns `exempt_all_pinned`."""
    return bool(parse_attestation_keys(backup.attestations, {PINNED, AttestationKind.UNPINNED}))


def describe_unexempted(store: Store, error: BaoBackupError) -> str:
    """Return the warning that the error kept a run from exempting the store's pinned backups."""
    return (
        f"a lifecycle rule may delete pinned backups in {store.location}, because they were not exempted "
        f"({_describe_failure(error)}); the next backup or copy into that target tries again"
    )


def _release_object_holds(target: ListedTarget, context: RunContext) -> Iterator[str]:
    """Release the object holds of unpinned backups. Yields warnings, which may be empty."""
    for backup in target.backups:
        was_unpinned = parse_attestation_keys(backup.attestations, {AttestationKind.UNPINNED})
        if was_unpinned and backup.pinned_until != FOREVER:
            context.cancellation.raise_if_cancelled()
            yield remove_exemption(target.store, target.settings, backup)


def _judge_pins(target: ListedTarget, context: RunContext) -> Iterator[tuple[AttestationName, Exemption]]:
    """Exempt the backup of each pin in force, and yield the pin with its judgement."""
    read_lifecycle = cache(partial(_read_lifecycle, target.store, is_routinely_unknown=True))
    for backup in target.backups:
        pins = parse_attestation_keys(backup.attestations, {PINNED})
        for pin in pins:
            if backup.lost or pin.moment <= context.clock.now():
                continue
            context.cancellation.raise_if_cancelled()
            lifecycle = read_lifecycle().before(backup, pin.moment)
            # The longest pin decides whether the backup can have an object hold.
            exemption, error = _exempt_and_judge(target, backup, pins[-1].moment, lifecycle)
            if error and error.transient:  # each further backup would wait for the same retries
                target = target._replace(error=error)
            yield pin, exemption


def _exempt_and_judge(
    target: ListedTarget, backup: StoredBackup, until: datetime, lifecycle: Lifecycle
) -> tuple[Exemption, StorageError | None]:
    """Exempt the backup if its target has a way to. Return the judgement, and the store's error, if any.

    A backup that is exempt by its tag costs two requests. If they fail, the backup may well be exempt, so
    the failure is only a warning.
    """
    store, tags = target.store, target.settings.tags
    # Runs into a target without tags have no permission to read any, and must not pay for others' rules.
    may_read_tags = bool(tags) and not target.error
    read_tags = cache(partial(_read_tags, store, backup)) if may_read_tags else tags.copy
    by_hold = target.settings.provider.facts.traits.exempts_by_hold
    can_exempt = lifecycle.may_have_rules if by_hold else EXPIRY_TAG in tags
    is_due = target.has_new_pin or by_hold
    is_exempt, error = can_exempt, target.error
    if can_exempt and not error:
        try:
            with suppress(ObjectNotFoundError):  # deleted since the listing
                is_due = is_due or _is_expiring(read_tags())
                if is_due:
                    is_exempt = _exempt(store, backup, until)
        except StorageError as caught:
            error = caught
    failure = _describe_failure(error) if error and is_due else None
    attempt = ExemptionAttempt(
        f"{store.location}/{backup.key}", until, is_exempt, failure, tags, target.option
    )
    exemption = _judge_pin(attempt, lifecycle, read_tags)
    if error and not exemption.error:
        return Exemption(False, describe_unexempted(store, error), is_unchecked=True), error
    if lifecycle.unknown_reason and not lifecycle.is_routinely_unknown:
        return exemption._replace(is_unchecked=True), error
    return exemption, error


def _is_automatic(store: Store, pin: AttestationName) -> bool:
    try:
        return read_pin(store, attestation_key(*pin)).automatic
    except StorageError:
        return False  # it may be a user's pin


def _keeps_original(source: ListedTarget, pin: AttestationName, context: RunContext) -> bool:
    """Whether the pinned backup is neither broken in the source, nor threatened by its rules."""
    originals = list(find_forms(source.backups, pin.backup))
    in_source = _judge_pins(source._replace(backups=originals), context)
    return not (any(map(is_broken, originals)) or any(exemption.error for _, exemption in in_source))


def _read_lifecycle(store: Store, *, is_routinely_unknown: bool) -> Lifecycle:
    """Read the store's rules. `is_routinely_unknown` applies if the store does not report them."""
    try:
        rules = store.describe().lifecycle
    except StorageError as error:
        return Lifecycle((), error.why)
    if isinstance(rules, UnknownFact):
        # Backups work without the permission to read the rules, so only `check` mentions that it is missing.
        is_routinely_unknown |= rules is UnknownFact.NOT_PERMITTED
        return Lifecycle((), "the store does not report them", is_routinely_unknown)
    return Lifecycle(rules)


def _describe_failure(error: BaoBackupError) -> str:
    return "; ".join(filter(None, (error.why, error.hint)))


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
