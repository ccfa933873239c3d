"""Decides which backups a target should get copies of. `copy` creates them, and `health` expects them.

The `describe_*` functions warn about copies whose encryption does not match their target's recipients.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import age_sort_key
from bao_backup.core.catalog.names import (
    EXPLICIT_ONLY_KINDS,
    attestation_key,
    is_encrypted,
    parse_attestation_keys,
    plain_key,
    twin_key,
)
from bao_backup.core.catalog.plaintext import judge_encryption
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.holds import PINNED, is_held_by, marked_backups
from bao_backup.core.retention.plan import plan_retention
from bao_backup.core.retention.policy import RetentionPolicy

#: An RSA key has hundreds of characters, and a result has little room for warnings. An age key fits.
_MAX_RECIPIENT_CHARS = 62


def missing_copies(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
) -> tuple[StoredBackup, ...]:
    """Return the good backups that have no good copy, newest first."""
    copied_keys = {plain_key(copy.key) for copy in copies if copy.proven}
    return tuple(backup for backup in backups if backup.good and plain_key(backup.key) not in copied_keys)


def new_plain_keys(missing: Iterable[StoredBackup], copies: Iterable[StoredBackup]) -> set[str]:
    """Return the keys of the `missing` backups that would add plaintext to a target without recipients.

    A backup that only repairs one of the target's `copies` adds none.
    """
    return {backup.key for backup in missing if not is_encrypted(backup.key)} - {copy.key for copy in copies}


def keys_to_decrypt(
    missing: Iterable[StoredBackup], copies: Iterable[StoredBackup], *, repairs_primary: bool
) -> frozenset[str]:
    """Return the keys of the `missing` backups that must be decrypted while they are copied.

    The destination has no recipients, and holds `copies`. An encrypted backup is decrypted if the destination
    originally had it in plaintext:

    Either the destination still has a broken plaintext copy, which an encrypted copy next to it would not
    repair. Or the destination is the primary target (`repairs_primary`), which gets its own backups back in
    their original form, so that its next backup does not look as if encryption had stopped.
    """
    copy_keys = {copy.key for copy in copies}

    def was_plain(backup: StoredBackup) -> bool:
        if plain_key(backup.key) in copy_keys:
            return True
        is_from_fallback = backup.taken_by_fallback or backup.relayed
        return repairs_primary and not is_from_fallback and backup.key not in copy_keys

    return frozenset(backup.key for backup in missing if is_encrypted(backup.key) and was_plain(backup))


def as_taken_by_fallback(backups: Iterable[StoredBackup]) -> tuple[StoredBackup, ...]:
    """Return a fallback's backups as if it had taken each encrypted one: 0.3.0 did not record that."""
    return tuple(
        replace(backup, taken_by_fallback=True) if is_encrypted(backup.key) else backup for backup in backups
    )


def as_copies(backups: Iterable[StoredBackup], *, signed: bool, encrypts: bool) -> tuple[StoredBackup, ...]:
    """Return the backups with the state that their copies would have in another target.

    Each backup that a fallback target took becomes `relayed`, so that it justifies no deletion. That is not
    needed if every backup must have a trusted signature (`signed`).

    Unless the other target `encrypts`, an encrypted one always becomes `relayed`: a backup that needs a
    private key must not displace one that does not. It is also no sign that the target encrypts its backups.
    """

    def may_displace(backup: StoredBackup) -> bool:
        return signed and (encrypts or not is_encrypted(backup.key))

    return tuple(
        replace(backup, relayed=True) if backup.taken_by_fallback and not may_displace(backup) else backup
        for backup in backups
    )


def offered_by_fallback(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup], *, signed: bool
) -> tuple[StoredBackup, ...]:
    """Return those of a fallback target's `backups` that may be copied to a target holding `copies`.

    Only backups that the fallback took itself qualify. Anyone with write access to the fallback can forge
    that claim, so there are further limits. A backup of a class that retention never deletes is not copied.
    Unless trusted signatures are required (`signed`), a backup never replaces a copy that came from
    elsewhere. Of the attestations, only signatures and pins are copied, and a hold in the fallback never
    brings back a backup that the destination has pruned.
    """
    protected_keys = set() if signed else {plain_key(copy.key) for copy in copies if not copy.relayed}
    return tuple(
        _strip_fallback_state(backup)
        for backup in backups
        if backup.taken_by_fallback
        and backup.kind not in EXPLICIT_ONLY_KINDS
        and plain_key(backup.key) not in protected_keys
    )


def wanted_copies(
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    selection: Selection,
    policy: RetentionPolicy | None,
    now: datetime,
    required: Collection[str] = (),
) -> tuple[StoredBackup, ...]:
    """Return the source's `backups` that a destination holding `copies` should have.

    These are the backups in `selection` that the destination's retention `policy` would keep, or whose keys
    are `required`. Marked backups between the oldest copy and the newest wanted backup are added: after a
    fork, the Raft index of later backups may have caught up, so that only the marked one shows it. All
    sequences are newest first.
    """
    wanted = selection.apply(backups)
    if policy is not None:
        wanted = kept_by_target(wanted, copies, policy, now, required)
    if not wanted or not copies:
        return wanted
    wanted_keys = {backup.key for backup in wanted}
    oldest_copy_time = copies[-1].taken
    newest_wanted_time = wanted[0].taken
    return tuple(
        backup
        for backup in backups
        if backup.key in wanted_keys
        or (backup.marked and oldest_copy_time < backup.taken < newest_wanted_time)
    )


def kept_by_target(
    wanted: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    policy: RetentionPolicy,
    now: datetime,
    required: Collection[str] = (),
) -> tuple[StoredBackup, ...]:
    """Filter out the missing backups that the destination's policy has no use for, unless `required`.

    A hold stops deletions, but is no reason to copy the source's whole history. Each mark only adds the
    backups around its loss or fork. A broken copy that is pinned in the destination is always repaired.
    """
    missing = missing_copies(wanted, copies)
    missing_keys = {backup.key for backup in missing}
    replaced = set(map(plain_key, missing_keys))
    existing = [copy for copy in copies if plain_key(copy.key) not in replaced]
    backups = [*missing, *existing]
    kept = _kept_without_holds(backups, policy, now) | set(required)
    for marked in marked_backups(backups, now):
        kept |= _kept_around_break(marked, backups, copies, policy)
    pinned = {copy.key for copy in copies if copy.is_pinned(now)}
    dropped = missing_keys - kept - pinned - set(map(twin_key, pinned))
    return tuple(backup for backup in wanted if backup.key not in dropped)


def _kept_without_holds(backups: Iterable[StoredBackup], policy: RetentionPolicy, now: datetime) -> set[str]:
    """Return the keys of the backups that the policy would keep if none were marked or locked."""
    unmarked = [replace(backup, shrunk=False, forked=False) for backup in backups]
    # A lock would only delay the deletion of a copy that nobody wants.
    plan = plan_retention(unmarked, replace(policy, locked_for=None), now)
    return {decision.backup.key for decision in plan.kept}


def _kept_around_break(
    marked: StoredBackup,
    backups: Sequence[StoredBackup],
    copies: Sequence[StoredBackup],
    policy: RetentionPolicy,
) -> set[str]:
    """Return the keys of the `backups` that a destination holding `copies` needs because of a mark.

    These are the backups that its policy kept when the break happened, and the held ones since.
    """
    since = marked.taken
    if marked in copies:
        # The destination may have marked it itself. The break can then lie anywhere after its previous copy.
        since = next((copy.taken for copy in copies if copy.taken < marked.taken), marked.taken)
    earlier = (backup for backup in backups if backup.taken < marked.taken)
    held = {backup.key for backup in backups if backup.taken >= since and is_held_by(marked, backup)}
    return _kept_without_holds(earlier, policy, marked.taken) | held


def _strip_fallback_state(backup: StoredBackup) -> StoredBackup:
    """Return the backup without its holds, and with only the attestations of its signature and pins."""
    names = parse_attestation_keys(backup.attestations, {AttestationKind.TAKEN, PINNED})
    attestations = tuple(attestation_key(*name) for name in names)
    return replace(
        backup, attestations=attestations, unknown=(), pinned_until=None, shrunk=False, forked=False
    )


def describe_recipient_mismatches(
    wanted: Sequence[str], copies: Mapping[str, Collection[str]], location: str
) -> Iterator[str]:
    """Yield warnings about encrypted copies that a recipient of their target cannot decrypt.

    Args:
        wanted: the recipients of the target.
        copies: each copy's key -> the recipients in its receipt; none if they are not known.
        location: the target's location, for the message.
    """
    recipients_by_unreadable_keys: dict[tuple[str, ...], list[str]] = {}
    for recipient in wanted:
        if keys := tuple(key for key, actual in copies.items() if actual and recipient not in actual):
            recipients_by_unreadable_keys.setdefault(keys, []).append(recipient)
    total = format_count(len(copies), "encrypted backup")
    for keys, recipients in recipients_by_unreadable_keys.items():
        yield (
            f"{_format_recipients(recipients)} cannot decrypt "
            f"{len(keys)} of {total} in {location}, such as {max(keys)}:"
            " encrypted backups are copied without re-encryption. Keep the earlier identities;"
            " bao-backup show KEY lists the recipients"
        )
    if unknown := [key for key, actual in copies.items() if not actual]:
        yield (
            f"cannot tell whether {_format_recipients(wanted)} "
            f"can decrypt {len(unknown)} of {total} in {location},"
            f" such as {max(unknown)}: no readable receipt names the recipients. Keep the earlier identities"
        )


def describe_plain_copies(
    copied: Collection[str], backups: Sequence[StoredBackup], copies: Sequence[StoredBackup], location: str
) -> Iterator[str]:
    """Yield a warning if older backups were copied in plaintext although the newest one is encrypted.

    `backups` are the originals, and `copies` what the target held before. Both are newest first.
    """
    count = sum(not is_encrypted(key) for key in copied)
    if count and judge_encryption(sorted((*backups, *copies), key=age_sort_key, reverse=True)).is_in_use:
        yield (
            f"{format_count(count, 'older backup')} went to {location} in plaintext, although the newest"
            " one is encrypted: that target has no recipients. Set recipients to encrypt such copies"
        )


def describe_encrypted_copies(
    copied: Collection[str], backups: Sequence[StoredBackup], location: str
) -> Iterator[str]:
    """Yield a warning if a fallback's encrypted backups were copied to a target without recipients."""
    keys = [
        backup.key
        for backup in backups
        if backup.taken_by_fallback and backup.key in copied and is_encrypted(backup.key)
    ]
    if keys:
        yield (
            f"{location} has no recipients, but has {format_count(len(keys), 'encrypted backup')} from a"
            f" fallback target, such as {max(keys)}: only the fallback's identities can decrypt these copies"
        )


def _format_recipients(recipients: Sequence[str]) -> str:
    """Format the first recipient, abbreviated if it is long, and the number of others."""
    first = recipients[0]
    shown = first if len(first) <= _MAX_RECIPIENT_CHARS else f"{first.partition(' ')[0]} ...{first[-24:]}"
    more = len(recipients) - 1
    return f"{shown} and {format_count(more, 'other recipient')}" if more else shown
