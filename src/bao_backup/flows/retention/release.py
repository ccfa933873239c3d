"""Releases holds for `accept` and `unpin`, and propagates releases to other targets.

A release writes an attestation with the user and the reason, and deletes the marks or pins.
`accept_everywhere` does so in every target that marked the same event, and `copy` and `unpin` use the
`propagate_*` functions.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from bao_backup import __version__
from bao_backup.core import shell
from bao_backup.core.attestations.statement import (
    MAX_ATTESTATION_BYTES,
    AttestationKind,
    PublicKey,
    SigningKey,
)
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import find_forms
from bao_backup.core.catalog.names import (
    AttestationName,
    attestation_key,
    companion_key_for,
    parse_attestation_keys,
    plain_key,
    twin_key,
)
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectArchivedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
)
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.retention.continuity import break_from_mark, is_explained, is_same_event
from bao_backup.core.retention.holds import MARK_KINDS, MARKS_BY_RELEASE, PINNED, ClearedMark, ReleasedBackup
from bao_backup.flows.attestations.statements import attest, read_attestation
from bao_backup.flows.retention.automatic_pins import TargetBackups
from bao_backup.flows.retention.holds import (
    marks_still_stored,
    read_acceptances,
    read_break_mark,
    read_breaks,
    read_digest,
    read_hold,
    releasable_marks,
)
from bao_backup.flows.retention.missing_pins import pin_before_forks, read_forks
from bao_backup.flows.retention.pins import delete_mark, delete_pin
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.read import Readable, read_receipt, read_small
from bao_backup.ports import Store

_COMMANDS = {AttestationKind.ACCEPTED: "accept", AttestationKind.UNPINNED: "unpin"}


def release_hold(
    store: Store,
    backup: StoredBackup,
    kind: AttestationKind,
    *,
    by: str,
    reason: str,
    now: datetime,
    signing_key: SigningKey | None = None,
) -> str:
    """Release a hold: record the user and the reason, then delete the backup's marks or pins.

    `kind` is `ACCEPTED` to delete `shrunk` and `forked` marks, or `UNPINNED` to delete pins.

    If the record is denied or does not fit, the hold is released anyway and a warning is returned. So delete
    permission is enough, and a hold cannot keep a full disk full. Raises StorageError.
    """
    marks = []
    for name in parse_attestation_keys(backup.attestations, MARKS_BY_RELEASE[kind]):
        key = attestation_key(*name)
        hold = read_hold(store, name)
        digest = ""
        with suppress(ObjectArchivedError):  # an archived pin can be released, too
            digest = read_digest(store, key) or ""
        cleared = ClearedMark(key=key, sha256=digest, said=f"{hold.kind} {hold.description}")
        if name.kind in MARK_KINDS and (break_mark := read_break_mark(store, name)):
            cleared = replace(
                cleared, previous=break_mark.previous, areas=break_from_mark(backup.key, break_mark).areas
            )
        marks.append(cleared)
    released = ReleasedBackup(
        time=now, by=by, reason=reason, marks=tuple(marks), tool=f"bao-backup {__version__}"
    )
    warning = ""
    try:
        _attest_release(store, backup, kind, released, signing_key)
    except (StorageDeniedError, StorageFullError) as error:
        warning = f"this change was not recorded, so reports and copies will not reflect it: {error.why}"
    for mark in marks:
        _delete_hold(store, mark.key)
    return warning


def _delete_hold(store: Store, key: str) -> None:
    """Delete the mark or the pin at `key`."""
    if pins := parse_attestation_keys([key], {PINNED}):
        delete_pin(store, key, pins[0].moment)
    else:
        delete_mark(store, key)


def _attest_release(
    store: Store,
    backup: StoredBackup,
    kind: AttestationKind,
    released: ReleasedBackup,
    signing_key: SigningKey | None,
) -> None:
    """Write the `accepted` or `unpinned` attestation of a release, under a key that is still free."""
    try:
        sha256 = read_receipt(store, backup.key).sha256
    except ObjectNotFoundError, ObjectArchivedError, VerificationError:
        sha256 = ""  # a hold outlasts the loss of the receipt
    # Keys have a resolution of one second, so avoid those of earlier releases.
    used_times = {name.moment for name in parse_attestation_keys(backup.attestations, {kind})}
    while released.time.replace(microsecond=0) in used_times:
        released = replace(released, time=released.time + timedelta(seconds=1))
    attest(store, kind, backup.key, sha256, released, signing_key)


def propagate_releases(
    source: Store,
    destination: Store,
    copies: Sequence[StoredBackup],
    trusted: Sequence[PublicKey],
    context: RunContext,
    kinds: Collection[str] = MARKS_BY_RELEASE,
) -> Iterator[str]:
    """Delete the marks in `destination` that a user released in `source`. Yields a warning per failure.

    The source may have deleted the backup since. A pin that only the destination has stays. With `trusted`
    keys, one of them must have signed the release. Only releases of these `kinds` are repeated. Raises
    StorageError if the LIST fails.
    """
    held_copies = [copy for copy in copies if copy.marked or copy.pinned_until is not None]
    if not held_copies:
        return
    listed = source.list(held_copies[0].key.rpartition("/")[0])
    for name in parse_attestation_keys([stored.key for stored in listed], kinds):
        for copy in find_forms(held_copies, name.backup):
            context.cancellation.raise_if_cancelled()
            try:
                if _propagate_release(source, destination, name, copy.key, trusted):
                    context.reporter.report(f"{name.backup} is {name.kind} in {destination.location}, too")
            except (StorageError, VerificationError) as error:
                yield _propagation_warning(name.backup, AttestationKind(name.kind), destination, error.why)


def propagate_acceptances(
    source: Store,
    destination: Store,
    prefix: str,
    copies: Sequence[StoredBackup],
    percent: int,
    trusted: Sequence[PublicKey],
    context: RunContext,
) -> Iterator[str]:
    """Release the marks that `destination` wrote itself for events that a user accepted in `source`.

    A mark stays if its loss exceeds the accepted loss by more than `percent` of a mount's entries. Yields a
    warning for each release that fails. Raises StorageError if a target cannot be read.
    """
    marked = [copy for copy in copies if copy.marked]
    acceptances = list(read_acceptances(source, prefix, trusted)) if marked else []
    if not acceptances:
        return
    accepted = [acceptance.accepted_break for acceptance in acceptances]
    for copy in marked:
        context.cancellation.raise_if_cancelled()
        breaks = list(read_breaks(destination, copy))
        if not breaks or not all(is_explained(marked_break, accepted, percent) for marked_break in breaks):
            continue
        *_, last = (
            acceptance for acceptance in acceptances if is_same_event(breaks[0], acceptance.accepted_break)
        )
        try:
            now = context.clock.now()
            warning = release_hold(
                destination, copy, AttestationKind.ACCEPTED, by=last.by, reason=last.reason, now=now
            )
            if warning:
                yield warning
        except StorageError as error:
            yield _propagation_warning(copy.key, AttestationKind.ACCEPTED, destination, error.why)
        else:
            context.reporter.report(f"{copy.key} is accepted in {destination.location}, too")


def _propagation_warning(key: str, kind: AttestationKind, destination: Store, why: str) -> str:
    command = shell.join(["bao-backup", _COMMANDS[kind], key.rpartition("/")[2]])
    return f"{key} is not {kind} in {destination.location}: {why}; run `{command}` there"


def _propagate_release(
    source: Store, destination: Store, name: AttestationName, copy_key: str, trusted: Sequence[PublicKey]
) -> bool:
    """Repeat the source's release `name` for the backup `copy_key` in the destination.

    Copies the release's attestation, and deletes the marks or pins that it cleared in the source, unless
    the backup's twin there still has them. Returns False, without a change, if the destination has none.
    """
    marks = releasable_marks(name, read_attestation(source, name, ReleasedBackup).predicate)
    forms = (name.backup, twin_key(name.backup))
    ended = (
        mark for mark in marks if not marks_still_stored(source, [_mark_for_copy(key, mark) for key in forms])
    )
    to_delete = marks_still_stored(destination, (_mark_for_copy(copy_key, mark) for mark in ended))
    if not to_delete:
        return False
    signed = read_attestation(source, name, ReleasedBackup, trusted).predicate
    if releasable_marks(name, signed) != marks:
        raise UntrustedBackupError(
            f"read {attestation_key(*name)}", "the attestation changed while it was being read"
        )
    copy_unless_present(source, destination, attestation_key(*name), copy_key)
    for mark in to_delete:
        _delete_hold(destination, mark.key)
        for key in forms:
            with suppress(ObjectNotFoundError):  # it exists if a user pinned it again with the same expiry
                copy_unless_present(source, destination, companion_key_for(key, mark.key), copy_key)
    return True


def _mark_for_copy(copy_key: str, mark: ClearedMark) -> ClearedMark:
    return replace(mark, key=companion_key_for(copy_key, mark.key))


def copy_unless_present(source: Store, destination: Store, key: str, copy_key: str) -> None:
    """Copy the pin, mark or release `key` to the backup `copy_key`, unless that has its own of this name."""
    with suppress(ObjectExistsError):
        destination.create(companion_key_for(copy_key, key), read_small(source, key, MAX_ATTESTATION_BYTES))


def was_released(source: Readable, destination: Readable, key: str, destination_keys: Sequence[str]) -> bool:
    """Whether the source's mark or pin at `key` was already released in the destination.

    Copying it again would bring the hold back. `destination_keys` are the keys of the copy's attestations.
    Digests are compared, so a newer pin with the same key does not count as released.
    """
    for name in parse_attestation_keys(destination_keys, MARKS_BY_RELEASE):
        with suppress(VerificationError, ObjectNotFoundError):
            marks = releasable_marks(name, read_attestation(destination, name, ReleasedBackup).predicate)
            matching = (
                replace(mark, key=key) for mark in marks if mark.key == companion_key_for(name.backup, key)
            )
            if marks_still_stored(source, matching):
                return True
    return False


class MarkedBackup(NamedTuple):
    """A backup with a mark in one target."""

    target: str
    store: Store
    backup: StoredBackup

    @property
    def name(self) -> str:
        """The backup's file name."""
        return self.backup.key.rpartition("/")[2]


class AcceptResult(NamedTuple):
    """The result of `accept`."""

    released: list[MarkedBackup]
    #: The backups that are still marked: for other events, or in targets where the release failed.
    remaining: list[MarkedBackup]
    warnings: list[str]
    #: A line for each backup that was pinned.
    pin_messages: list[str]


def accept_everywhere(
    targets: Sequence[TargetBackups],
    key: str,
    percent: int,
    *,
    by: str,
    reason: str,
    now: datetime,
    signing_key: SigningKey | None,
    pin: bool,
) -> AcceptResult:
    """Release the marks on the backup `key`, and those that the same event left on other backups.

    Another backup's mark stays if its loss exceeds the accepted loss by more than `percent` of a mount's
    entries. `targets` start with the primary one. `pin` first pins the backups from before a fork.

    Raises ConfigurationError if no target has marked the backup, StorageError if the first release fails, and
    like `pin_before_forks`. All marks stay in these cases.
    """
    marked = [
        MarkedBackup(target.name, target.store, backup)
        for target in targets
        for backup in target.backups
        if backup.marked
    ]
    requested = [entry for entry in marked if plain_key(entry.backup.key) == plain_key(key)]
    if not requested:
        hint = f"marked: {', '.join(unique_backup_names(marked))}" if marked else "no backup is marked"
        raise ConfigurationError(f"accept {key}", "the backup is not marked as shrunk or forked", hint=hint)
    events = [event for entry in requested for event in read_breaks(entry.store, entry.backup)]
    result = AcceptResult([], [], [], [])

    def leave_marked(entry: MarkedBackup, error: StorageError) -> None:
        result.remaining.append(entry)
        result.warnings.append(
            f"{entry.name} is still marked in the target {entry.target}: {error.why}; "
            "run accept again with credentials that can delete the mark there"
        )

    accepted = list(requested)
    for entry in (other for other in marked if other not in requested):
        try:
            breaks = read_breaks(entry.store, entry.backup)
            is_same = all(is_explained(event, events, percent) for event in breaks)
            (accepted if is_same else result.remaining).append(entry)
        except StorageError as error:
            leave_marked(entry, error)
    if pin:
        forks = [fork for entry in accepted for fork in read_forks(entry.store, entry.backup)]
        notes = pin_before_forks(key, forks, targets, by=by, now=now)
        result.pin_messages.extend(notes.messages)
        result.warnings.extend(notes.warnings)
    for entry in accepted:
        try:
            kind = AttestationKind.ACCEPTED
            warning = release_hold(
                entry.store, entry.backup, kind, by=by, reason=reason, now=now, signing_key=signing_key
            )
        except StorageError as error:
            if not result.released:
                raise
            leave_marked(entry, error)
        else:
            result.released.append(entry)
            if warning:
                result.warnings.append(warning)
    return result


def unique_backup_names(marked: Sequence[MarkedBackup]) -> list[str]:
    """Return each backup's file name once, as it is in the first target that has marked it."""
    names: dict[str, str] = {}
    for entry in marked:
        names.setdefault(plain_key(entry.backup.key), entry.name)
    return list(names.values())
