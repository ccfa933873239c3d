"""Writes, reads and clears `damaged` marks, which make `latest`, retention and `report` skip a backup."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import TypeVar, cast

from bao_backup import __version__
from bao_backup.core.attestations.predicates import DamagedBackup
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.catalog.listing import SAME_OBJECT, catalogue
from bao_backup.core.catalog.names import AttestationName, attestation_key, named_statements, short_name
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectNotFoundError,
    StorageDeniedError,
    StorageError,
)
from bao_backup.core.errors.verification import (
    ArchiveError,
    ArchiveTruncatedError,
    DecryptedDiffersError,
    StoredDiffersError,
    VerificationError,
)
from bao_backup.flows.attestations.history import keep_statement
from bao_backup.flows.attestations.statements import attest, read_statement
from bao_backup.flows.retention.pins import delete_mark, exempt_if_pinned
from bao_backup.flows.verify.source import SnapshotSource
from bao_backup.ports import Store

E = TypeVar("E", bound=VerificationError)

#: The damage that any full read detects. Other damage needs the keys or a server, so `verify` cannot clear
#: it.
WRONG_BYTES = (ArchiveError, ArchiveTruncatedError, StoredDiffersError)


def record_damage(source: SnapshotSource, error: E, reason: str = "") -> E:
    """Mark the backup as damaged, and return the error to raise. Its hint says whether the marking worked.

    Call it only for evidence against the backup itself. Bytes that `read_chunks` has verified need no second
    read. `reason` is recorded instead of the error's own.
    """
    if source.receipt is None:
        return error
    damaged = DamagedBackup(
        time=source.stored.modified,
        found=source.context.clock.now(),
        reason=reason or error.reason,
        message=error.message,
        tool=f"bao-backup {__version__}",
    )
    store = _store_of(source)
    key = source.stored.key
    sha256 = source.receipt.sha256
    try:
        mark_key = attest(store, AttestationKind.DAMAGED, key, sha256, damaged, _signing_key(source))
    except ObjectExistsError:
        outcome = f"the backup is already marked as damaged; {_way_out(source)}"
    except StorageError as failure:
        verify = source.command("verify", short_name(key))
        command = verify if type(error) in WRONG_BYTES else "this command again"
        outcome = (
            f"the backup still counts as good, because the damage could not be recorded ({failure.why}); "
            f"to record it, use credentials with write permission, and run {command}"
        )
    else:
        outcome = f"the backup is now marked as damaged, and no longer counts as good; {_way_out(source)}"
        if warning := exempt_if_pinned(store, key, mark_key):
            source.context.reporter.report(f"warning: {key} is marked as damaged; {warning}")
    return type(error)(error.doing, error.why, hint=f"{error.hint}; {outcome}", details=error.details)


def recorded_damage(source: SnapshotSource) -> DamagedBackup | None:
    """Return the backup's newest `damaged` mark in force, or None. Raises VerificationError if invalid."""
    for name in reversed(_names_of(source)):
        with suppress(ObjectNotFoundError):
            return read_statement(source.store, name, DamagedBackup).predicate
    return None


def damage_inside(source: SnapshotSource) -> DamagedBackup | None:
    """Return a mark for damage that only keys or a server can detect. None if all are for corrupt bytes."""
    marks = (damaged for _, damaged in _records_of(source) if damaged)
    return next((damaged for damaged in marks if not _is_for(damaged, WRONG_BYTES)), None)


def shares_damage(damaged: DamagedBackup, original: Receipt | None, copy: Receipt | None) -> bool:
    """Whether a backup's content damage also affects its copy.

    A faulty encryption does only if the two objects are identical.
    """
    if original is None or copy is None:
        return False
    if _is_for(damaged, [DecryptedDiffersError]):
        return original.stored == copy.stored
    return original.before_encryption() == copy.before_encryption()


def still_bad(source: SnapshotSource, damaged: DamagedBackup) -> VerificationError:
    """Build the error for a backup with intact bytes, in which `prove` or a drill found damage."""
    why = f"its checksums match, but it was found damaged on {damaged.found:%Y-%m-%d} ({damaged.reason})"
    check = (
        "verify --identity"
        if damaged.reason == DecryptedDiffersError.reason
        else "the prove or drill that failed"
    )
    hint = f"do not rely on this backup; the mark is cleared when {check} passes in this target"
    return VerificationError(f"verify {source.name}", why, hint=f"{hint}; {_way_out(source)}")


def _way_out(source: SnapshotSource) -> str:
    name = short_name(source.stored.key)
    if source.recorder and (repair := source.recorder.describe_repair(source.stored.key)):
        return repair
    discard = f"bao-backup discard {name}"
    # A command may read all targets, but `discard` defaults to the primary one.
    if source.recorder and source.recorder.target_name != PRIMARY:
        discard += f" --target-name {source.recorder.target_name}"
    return f"repair it with bao-backup copy from a secondary target, or else run {discard}"


def clear_damage(source: SnapshotSource, *ruled_out: type[VerificationError]) -> DamagedBackup | None:
    """Delete the `damaged` marks whose reason a check has ruled out. Returns a remaining mark, if any.

    Raises StorageError.
    """
    if source.receipt is None:
        return None
    remaining = None
    for name, damaged in _records_of(source):
        if damaged and not _is_for(damaged, ruled_out):
            remaining = damaged
            continue
        if damaged:
            _keep_in_history(source, name)
        try:
            delete_mark(_store_of(source), attestation_key(*name))
        except StorageDeniedError:
            # If the object was replaced, the caller's `verified` attestation overrides the mark anyway.
            replaced = source.stored.modified - name.moment >= SAME_OBJECT
            if not (replaced and damaged and _is_for(damaged, (*WRONG_BYTES, DecryptedDiffersError))):
                raise
    return remaining


def _keep_in_history(source: SnapshotSource, name: AttestationName) -> None:
    try:
        keep_statement(_store_of(source), source.stored, attestation_key(*name), source.context.clock.now())
    except StorageError as error:
        source.context.reporter.report(f"warning: reports will not show the earlier damage: {error.message}")


def _is_for(damaged: DamagedBackup, errors: Iterable[type[VerificationError]]) -> bool:
    return any(damaged.reason == error.reason for error in errors)


def _records_of(source: SnapshotSource) -> Iterator[tuple[AttestationName, DamagedBackup | None]]:
    """Yield the backup's `damaged` marks in force. The predicate of an invalid mark is None."""
    for name in _names_of(source):
        try:
            yield name, read_statement(source.store, name, DamagedBackup).predicate
        except ObjectNotFoundError:
            continue
        except VerificationError:
            yield name, None


def _names_of(source: SnapshotSource) -> list[AttestationName]:
    """Return the names under which the backup may have `damaged` marks, oldest first.

    A mark is named after the object's modification time when the damage was found.
    """
    key = source.stored.key
    folder = key.rpartition("/")[0]
    current_name = AttestationName(
        key, AttestationKind.DAMAGED, source.stored.modified.replace(microsecond=0)
    )
    listed_keys: list[str] = []
    with suppress(StorageDeniedError):  # reading a backup by its key needs no list permission
        for backup in catalogue(source.store.list(folder), folder):
            if backup.key == key and backup.damaged:
                listed_keys.extend(backup.attestations)
    return named_statements({*listed_keys, attestation_key(*current_name)}, {AttestationKind.DAMAGED})


def _store_of(source: SnapshotSource) -> Store:
    """Return the source's store as a full `Store`. Only for a source with a receipt, which no file has."""
    return cast("Store", source.store)


def _signing_key(source: SnapshotSource) -> SigningKey | None:
    if source.recorder is None or source.recorder.signing_key is None:
        return None
    try:
        return source.recorder.signing_key()
    except ConfigurationError as error:  # damage counts without a signature, too
        source.context.reporter.report(f"warning: the damage record is not signed: {error.message}")
        return None
