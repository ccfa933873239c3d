"""Decides which backups a target should get copies of. `copy` makes them, and `health` expects them.

Says where copies differ from what the recipients of their target promise.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_order
from bao_backup.core.catalog.names import (
    KINDS_BY_NAME,
    attestation_key,
    is_encrypted,
    named_statements,
    plain_key,
)
from bao_backup.core.catalog.selection import Selection, newest_good
from bao_backup.core.retention.holds import PINNED
from bao_backup.core.retention.plan import plan_retention
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.text import count_in_words

#: An RSA key has hundreds of characters, and a result has room for few warnings. An age key fits.
_MAX_SHOWN = 62


def missing_copies(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
) -> tuple[StoredBackup, ...]:
    """The good backups that have no good copy, the newest first."""
    there = {plain_key(copy.key) for copy in copies if copy.proven}
    return tuple(backup for backup in backups if backup.good and plain_key(backup.key) not in there)


def to_decrypt(
    missing: Iterable[StoredBackup], copies: Iterable[StoredBackup], *, repairs_primary: bool
) -> frozenset[str]:
    """The keys of the encrypted backups that a target without recipients must get as plain ones.

    Those are the ones that it has plain and broken: an encrypted copy beside them would repair nothing. A
    primary target gets all back as it made them, so that its next backup is no end of encryption.
    """
    there = {copy.key for copy in copies}

    def was_plain(backup: StoredBackup) -> bool:
        of_fallback = backup.taken_by_fallback or backup.relayed
        return plain_key(backup.key) in there or (
            repairs_primary and not of_fallback and backup.key not in there
        )

    return frozenset(backup.key for backup in missing if is_encrypted(backup.key) and was_plain(backup))


def among_plain(backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """The backups as they count in a target without recipients.

    What a fallback encrypted is `relayed` there even if it is signed: it says nothing about that target's
    encryption, and a backup that needs a private key justifies no deletion of one that does not.
    """
    return tuple(
        replace(backup, relayed=True) if backup.taken_by_fallback and is_encrypted(backup.key) else backup
        for backup in backups
    )


def as_copies(backups: Iterable[StoredBackup], *, signed: bool) -> tuple[StoredBackup, ...]:
    """The backups as they count in another target. `signed`: each one needs a trusted signature."""
    return tuple(
        replace(backup, relayed=True) if backup.taken_by_fallback and not signed else backup
        for backup in backups
    )


def offered_by_fallback(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup], *, signed: bool
) -> tuple[StoredBackup, ...]:
    """What another target, which holds `copies`, takes from a fallback: only what that took itself.

    Whoever writes to the fallback can claim that of any name. So a backup of a class that retention never
    deletes stays there, and an unsigned one replaces nothing that came from elsewhere. Of the statements,
    only signatures and pins go along, and no hold in the fallback brings a backup back that the other
    target has pruned.
    """
    taken = set() if signed else {plain_key(copy.key) for copy in copies if not copy.relayed}
    own = (
        _as_offered(backup)
        for backup in backups
        if backup.taken_by_fallback
        and backup.kind not in KINDS_BY_NAME
        and plain_key(backup.key) not in taken
    )
    return as_copies(own, signed=signed)


def wanted_copies(
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    selection: Selection,
    policy: RetentionPolicy | None,
    now: datetime,
) -> tuple[StoredBackup, ...]:
    """The selected backups that the policy would keep, and the marked ones since the oldest copy.

    A later backup may have caught up with a fork's index, so only the marked one shows it. All are newest
    first.
    """
    wanted = selection.of(backups)
    if policy is not None:
        wanted = kept_there(wanted, copies, policy, now)
    if not wanted or not copies:
        return wanted
    keys = {backup.key for backup in wanted}
    oldest, newest = copies[-1].taken, wanted[0].taken
    return tuple(
        backup
        for backup in backups
        if backup.key in keys or (backup.marked and oldest < backup.taken < newest)
    )


def kept_there(
    wanted: Sequence[StoredBackup], copies: Sequence[StoredBackup], policy: RetentionPolicy, now: datetime
) -> tuple[StoredBackup, ...]:
    """The backups without those that the second target's policy would delete at once."""
    late = missing_copies(wanted, copies)
    keys = {backup.key for backup in late}
    replaced = set(map(plain_key, keys))
    # A lock would only delay the deletion of a copy that nobody wants.
    rules = replace(policy, locked_for=None)
    planned = plan_retention(
        [*late, *(copy for copy in copies if plain_key(copy.key) not in replaced)], rules, now
    )
    dropped = keys & {decision.backup.key for decision in planned.dropped}
    return tuple(backup for backup in wanted if backup.key not in dropped)


def _as_offered(backup: StoredBackup) -> StoredBackup:
    names = named_statements(backup.attestations, {AttestationKind.TAKEN, PINNED})
    statements = tuple(attestation_key(*name) for name in names)
    return replace(backup, attestations=statements, unknown=(), pinned_until=None, shrunk=False, forked=False)


def describe_other_recipients(
    wanted: Sequence[str], copies: Mapping[str, Collection[str]], location: str
) -> Iterator[str]:
    """Warnings about encrypted copies that a recipient of their target cannot open.

    Args:
        wanted: the recipients of the target.
        copies: each copy's key -> the recipients in its receipt; none if they are not known.
        location: of the target, for people.
    """
    lacking: dict[tuple[str, ...], list[str]] = {}
    for recipient in wanted:
        if keys := tuple(key for key, actual in copies.items() if actual and recipient not in actual):
            lacking.setdefault(keys, []).append(recipient)
    total = count_in_words(len(copies), "encrypted backup")
    for keys, recipients in lacking.items():
        yield (
            f"{_name(recipients)} cannot decrypt {len(keys)} of {total} in {location}, such as {max(keys)}:"
            " encrypted backups are copied without re-encryption. Keep the earlier identities;"
            " bao-backup show KEY lists the recipients"
        )
    if unknown := [key for key, actual in copies.items() if not actual]:
        yield (
            f"cannot tell whether {_name(wanted)} can decrypt {len(unknown)} of {total} in {location},"
            f" such as {max(unknown)}: no readable receipt names the recipients. Keep the earlier identities"
        )


def describe_plain_copies(
    copied: Collection[str], backups: Sequence[StoredBackup], copies: Sequence[StoredBackup], location: str
) -> Iterator[str]:
    """A warning if older plain backups were copied as they are, although the newest backup is encrypted.

    `backups` are the originals, and `copies` what the target held before. Both are newest first.
    """
    plain = sum(not is_encrypted(key) for key in copied)
    newest = max((*newest_good(backups), *newest_good(copies)), key=age_order, default=None)
    if plain and newest is not None and is_encrypted(newest.key):
        yield (
            f"{count_in_words(plain, 'older backup')} went to {location} in plaintext, although the newest"
            " one is encrypted: that target has no recipients. Set recipients to encrypt such copies"
        )


def describe_encrypted_copies(
    copied: Collection[str], backups: Sequence[StoredBackup], location: str
) -> Iterator[str]:
    """A warning if a fallback's encrypted backups went to a target without recipients."""
    keys = [b.key for b in backups if b.taken_by_fallback and b.key in copied and is_encrypted(b.key)]
    if keys:
        yield (
            f"{location} has no recipients, but has {count_in_words(len(keys), 'encrypted backup')} from a"
            f" fallback target, such as {max(keys)}: only the fallback's identities can decrypt these copies"
        )


def _name(recipients: Sequence[str]) -> str:
    first = recipients[0]
    shown = first if len(first) <= _MAX_SHOWN else f"{first.partition(' ')[0]} ...{first[-24:]}"
    more = len(recipients) - 1
    return f"{shown} and {count_in_words(more, 'other recipient')}" if more else shown
