"""Writes, reads and clears `damaged` marks, which make `latest`, retention and `report` skip a backup."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from typing import cast

from bao_backup import __version__
from bao_backup.core import shell
from bao_backup.core.attestations.predicates import DamagedBackup
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.catalog.listing import MTIME_TOLERANCE, build_catalog
from bao_backup.core.catalog.names import AttestationName, attestation_key, display_id, parse_attestation_keys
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
from bao_backup.flows.attestations.history import save_attestation_to_history
from bao_backup.flows.attestations.statements import attest, read_attestation
from bao_backup.flows.retention.exemptions import exempt_if_pinned
from bao_backup.flows.retention.pins import delete_mark
from bao_backup.flows.verify.source import SnapshotSource, may_record
from bao_backup.ports import Store

#: The damage that any full read detects. Other damage needs the keys or a server, so `verify` cannot clear
#: it.
CORRUPTION_ERRORS = (ArchiveError, ArchiveTruncatedError, StoredDiffersError)
#: Why nothing is recorded where `may_record` forbids it.
FOREIGN_FOLDER = "this may be the OpenBao operator's folder"


def record_damage[E: VerificationError](source: SnapshotSource, error: E, reason: str = "") -> E:
    """Mark the backup as damaged, and return `error` with a hint that says whether the marking worked.

    The caller must be sure that the backup itself is at fault, and not the transfer. That is so for an error
    in bytes that `read_chunks` has verified. If `reason` is given, it is recorded instead of the error's
    reason code. A source without a receipt is not marked.
    """
    if source.receipt is None:
        return error
    if source.recorder and source.recorder.read_only:
        return _extend_hint(error, "a read-only verification does not mark the backup as damaged")
    damaged = DamagedBackup(
        time=source.stored.modified,
        found=source.context.clock.now(),
        reason=reason or error.reason,
        message=error.message,
        tool=f"bao-backup {__version__}",
    )
    store = _writable_store(source)
    key = source.stored.key
    sha256 = source.receipt.sha256
    try:
        if not may_record(source):
            return _extend_hint(error, f"the backup is not marked as damaged, since {FOREIGN_FOLDER}")
        mark_key = attest(store, AttestationKind.DAMAGED, key, sha256, damaged, _load_signing_key(source))
    except ObjectExistsError:
        outcome = f"the backup is already marked as damaged; {_repair_hint(source)}"
    except StorageError as failure:
        verify = source.command("verify", display_id(key))
        command = verify if type(error) in CORRUPTION_ERRORS else "this command again"
        outcome = (
            f"the backup still counts as good, because the damage could not be recorded ({failure.why}); "
            f"to record it, use credentials with write permission, and run {command}"
        )
    else:
        outcome = f"the backup is now marked as damaged, and no longer counts as good; {_repair_hint(source)}"
        if warning := exempt_if_pinned(store, key, mark_key):
            source.context.reporter.report(f"warning: {key} is marked as damaged; {warning}")
    return _extend_hint(error, outcome)


def _extend_hint[E: VerificationError](error: E, outcome: str) -> E:
    return type(error)(error.doing, error.why, hint=f"{error.hint}; {outcome}", details=error.details)


def read_damage_mark(source: SnapshotSource) -> DamagedBackup | None:
    """Return the backup's newest `damaged` mark in force, or None. Raises VerificationError if invalid."""
    for name in reversed(_damage_mark_names(source)):
        with suppress(ObjectNotFoundError):
            return read_attestation(source.store, name, DamagedBackup).predicate
    return None


def find_content_damage(
    source: SnapshotSource, ruled_out: Collection[type[VerificationError]] = CORRUPTION_ERRORS
) -> DamagedBackup | None:
    """Return the backup's `damaged` mark for content damage, or None if it has no such mark.

    Content damage shows only on decrypting or restoring the backup, although its checksums match. Marks for
    the errors in `ruled_out` are ignored here.
    """
    marks = (damaged for _, damaged in _read_damage_marks(source) if damaged)
    return next((damaged for damaged in marks if not _matches_reason(damaged, ruled_out)), None)


def shares_damage(damaged: DamagedBackup, original: Receipt | None, copy: Receipt | None) -> bool:
    """Whether the content damage that was found in a backup also affects its copy.

    It does if both hold the same snapshot. Damage from a faulty encryption is the exception: it affects the
    copy only if the encrypted objects are identical.
    """
    if original is None or copy is None:
        return False
    if _matches_reason(damaged, [DecryptedDiffersError]):
        return original.stored == copy.stored
    return original.before_encryption() == copy.before_encryption()


def content_damage_error(source: SnapshotSource, damaged: DamagedBackup) -> VerificationError:
    """Build the error for a backup with intact bytes, in which `prove` or a drill found damage."""
    why = f"its checksums match, but it was found damaged on {damaged.found:%Y-%m-%d} ({damaged.reason})"
    check = (
        "verify --identity"
        if damaged.reason == DecryptedDiffersError.reason
        else "the prove or drill that failed"
    )
    hint = f"do not rely on this backup; the mark is cleared when {check} passes in this target"
    return VerificationError(f"verify {source.name}", why, hint=f"{hint}; {_repair_hint(source)}")


def _repair_hint(source: SnapshotSource) -> str:
    name = display_id(source.stored.key)
    if source.recorder and (repair := source.recorder.describe_repair(source.stored.key)):
        return repair
    discard = f"bao-backup discard {shell.operands(name)}"
    # A command may read all targets, but `discard` defaults to the primary one.
    if source.recorder and source.recorder.target_name != PRIMARY:
        discard += f" --target-name {shell.quote(source.recorder.target_name)}"
    return f"repair it with bao-backup copy from a secondary target, or else run {discard}"


def clear_damage(source: SnapshotSource, *ruled_out: type[VerificationError]) -> DamagedBackup | None:
    """Delete the `damaged` marks that a successful check has disproved. Returns a remaining mark, if any.

    `ruled_out` are the errors that the check would have detected. A mark with the reason code of one of them
    is saved to the history and deleted. Invalid marks are deleted too. Raises StorageError.
    """
    if source.receipt is None:
        return None
    remaining = None
    for name, damaged in _read_damage_marks(source):
        if damaged and not _matches_reason(damaged, ruled_out):
            remaining = damaged
            continue
        if damaged:
            _save_mark_to_history(source, name)
        try:
            delete_mark(_writable_store(source), attestation_key(*name))
        except StorageDeniedError:
            # If the object was replaced, the caller's `verified` attestation overrides the mark anyway.
            replaced = source.stored.modified - name.moment >= MTIME_TOLERANCE
            if not (
                replaced and damaged and _matches_reason(damaged, (*CORRUPTION_ERRORS, DecryptedDiffersError))
            ):
                raise
    return remaining


def _save_mark_to_history(source: SnapshotSource, name: AttestationName) -> None:
    try:
        save_attestation_to_history(
            _writable_store(source), source.stored, attestation_key(*name), source.context.clock.now()
        )
    except StorageError as error:
        source.context.reporter.report(f"warning: reports will not show the earlier damage: {error.message}")


def _matches_reason(damaged: DamagedBackup, errors: Iterable[type[VerificationError]]) -> bool:
    return any(damaged.reason == error.reason for error in errors)


def _read_damage_marks(source: SnapshotSource) -> Iterator[tuple[AttestationName, DamagedBackup | None]]:
    """Yield the backup's `damaged` marks in force. The predicate of an invalid mark is None."""
    for name in _damage_mark_names(source):
        try:
            yield name, read_attestation(source.store, name, DamagedBackup).predicate
        except ObjectNotFoundError:
            continue
        except VerificationError:
            yield name, None


def _damage_mark_names(source: SnapshotSource) -> list[AttestationName]:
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
        for backup in build_catalog(source.store.list(folder), folder):
            if backup.key == key and backup.damaged:
                listed_keys.extend(backup.attestations)
    return parse_attestation_keys({*listed_keys, attestation_key(*current_name)}, {AttestationKind.DAMAGED})


def _writable_store(source: SnapshotSource) -> Store:
    """Return the source's store as a writable `Store`.

    Call this only if the source has a receipt. It is then in a real store, and not a local file.
    """
    return cast("Store", source.store)


def _load_signing_key(source: SnapshotSource) -> SigningKey | None:
    if source.recorder is None or source.recorder.signing_key is None:
        return None
    try:
        return source.recorder.signing_key()
    except ConfigurationError as error:  # damage counts without a signature, too
        source.context.reporter.report(f"warning: the damage record is not signed: {error.message}")
        return None
