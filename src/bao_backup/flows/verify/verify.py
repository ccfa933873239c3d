"""Verifies stored backups by reading them back. Adopts those without a receipt.

The result is stored next to the backup as a `verified` or `damaged` attestation. A damaged backup does not
count as good until a later verification succeeds. In what may be another tool's folder, nothing is stored.
"""

import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from enum import StrEnum

from msgspec.structs import asdict

from bao_backup import __version__
from bao_backup.core.attestations.statement import AttestationKind, SigningKey
from bao_backup.core.catalog.backups import StoredBackup, VerifyLevel
from bao_backup.core.catalog.names import is_encrypted, parse_attestation_keys, receipt_key
from bao_backup.core.catalog.receipt import (
    EncryptedContents,
    Receipt,
    Verification,
    adopted_receipt,
    build_cluster_identity,
    encode_receipt,
)
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.errors.base import BaoBackupError, InterruptedRunError
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    ObjectNotFoundError,
    ReadingsDifferError,
    StorageError,
)
from bao_backup.core.errors.verification import DecryptedDiffersError, VerificationError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Value
from bao_backup.core.verify.levels import Level
from bao_backup.flows.attestations.statements import record_verification
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.storage.prefetch import MAX_PREFETCHED_BYTES, is_transient, prefetch
from bao_backup.flows.storage.read import (
    check_against_receipt,
    needs_identity,
    read_fingerprint,
    read_receipt,
)
from bao_backup.flows.verify.damage import (
    CORRUPTION_ERRORS,
    FOREIGN_FOLDER,
    clear_damage,
    content_damage_error,
    find_content_damage,
)
from bao_backup.flows.verify.reader import check_backup
from bao_backup.flows.verify.source import (
    DamageRecorder,
    SnapshotSource,
    find_object,
    find_receipt,
    may_record,
)
from bao_backup.ports import Store

_TOOL = f"bao-backup {__version__}"
#: A small backup is in memory up to three times: as stored, decrypted and unpacked.
_MEMORY_PER_BYTE = 3


class VerifyVerdict(StrEnum):
    """The result of verifying or copying a backup."""

    PROVEN = "Proven"
    ADOPTED = "Adopted"
    #: Verified in this target, and stored intact in another one.
    COPIED = "Copied"
    FAILED = "Failed"

    @property
    def label(self) -> str:
        """The verdict as tables show it. JSON uses the enum's value."""
        return Level.VERIFIED.capitalize() if self is VerifyVerdict.PROVEN else self.value


class VerifiedBackup(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The verification result for one backup."""

    key: str
    verdict: VerifyVerdict
    size: int = 0
    sha256: str = ""
    reason: str = ""
    #: The reason of a failure. For a good backup, why the result could not be written.
    message: str = ""
    exit_code: int = 0
    #: Whether an encrypted backup was decrypted, and not only compared with its receipt. None: it is plain.
    decrypted: bool | None = None


def iter_verdicts(
    backups: Iterable[StoredBackup], check: Callable[[StoredBackup], VerifiedBackup]
) -> Iterator[VerifiedBackup]:
    """Yield the verdict of `check` for each backup. A failure does not stop the others, but a signal does."""
    for backup in backups:
        try:
            yield check(backup)
        except InterruptedRunError:
            raise
        except BaoBackupError as error:
            # A transfer's threads store the error, so that its frames and their chunks form a cycle.
            traceback.clear_frames(error.__traceback__)
            yield failed_verdict(backup.key, error)


def failed_verdict(key: str, error: BaoBackupError) -> VerifiedBackup:
    """Build the failed verdict for a backup from this error."""
    return VerifiedBackup(
        key=key,
        verdict=VerifyVerdict.FAILED,
        reason=error.reason,
        message=error.message,
        exit_code=error.exit_code,
    )


class _HeldReports:
    """The reporter of a verification in the background. It keeps the messages for that backup's turn."""

    def __init__(self) -> None:
        self.messages: list[str] = []

    def report(self, message: str) -> None:
        self.messages.append(message)

    def progress(self, size: int, total: int | None = None) -> None:
        """Do nothing: only small backups are verified in the background."""

    def waiting(self, peer: str) -> None:
        """Do nothing: the user sees which backup's turn it is."""


class VerifyFlow:
    """Reads whole objects, and compares each with its checksums and its receipt."""

    def __init__(
        self,
        namespace: str,
        name: str,
        store: Store,
        context: RunContext,
        signing_key: SigningKey | None = None,
        recorder: DamageRecorder | None = None,
        *,
        read_only: bool = False,
        adopt: bool = False,
    ) -> None:
        """`signing_key` signs the attestations. `recorder` supplies the hints for a damaged backup.

        With `read_only`, nothing in the store is written or deleted. Otherwise, `adopt` also writes into a
        folder that may be the OpenBao operator's.
        """
        self._namespace = namespace
        self._name = name
        self._store = store
        self._context = context
        self._signing_key = signing_key
        self._adopts_anywhere = adopt
        self._recorder = replace(
            recorder or DamageRecorder(), signing_key=lambda: signing_key, read_only=read_only
        )

    def verify_all(self, backups: Sequence[StoredBackup]) -> Iterator[VerifiedBackup]:
        """Verify the backups, and yield a verdict for each, in order. A failure does not stop the others.

        Small backups that count as good are verified concurrently, after the first. Any other backup has the
        store to itself, so adoptions and marks happen in order, and are not throttled.
        """
        ahead = prefetch(self._verify_ahead, backups[1:], self._context.cancellation, _size_ahead)

        def check(backup: StoredBackup) -> VerifiedBackup:
            self._report_reading(backup.key)
            with suppress(StorageError, VerificationError):  # the second attempt gives the verdict
                if backup is not backups[0] and (done := next(ahead)[1].result()):
                    verdict, messages = done
                    for message in messages:
                        self._context.reporter.report(message)
                    return verdict
            return self._verify(backup.key, damaged=_has_damage_mark(backup))

        return iter_verdicts(backups, check)

    def verify(self, key: str, *, damaged: bool = False) -> VerifiedBackup:
        """Verify the stored bytes of the backup `key` against its receipt, or write a receipt if it has none.

        Pass `damaged` if the backup has a `damaged` mark. A mark for corrupt bytes is cleared if the bytes
        are intact now. A mark for damage that this check cannot detect, such as a failed drill, stays and
        raises VerificationError. Otherwise raises like `read_chunks`.
        """
        self._report_reading(key)
        return self._verify(key, damaged=damaged)

    def _report_reading(self, key: str) -> None:
        self._context.reporter.report(f"reading {self._store.location}/{key}")

    def _verify_ahead(self, backup: StoredBackup) -> tuple[VerifiedBackup, list[str]] | None:
        """Verify a backup in the background, and return its verdict and messages. None if it must wait.

        Raises an error that needs a second attempt, with no other request in flight: a failure that the
        concurrency may have caused, and damage or loss, for which this writes no mark and looks for no copy.
        """
        if _size_ahead(backup) > MAX_PREFETCHED_BYTES:
            return None
        held = _HeldReports()
        context = self._context._replace(reporter=held)
        recorder = replace(self._recorder, describe_repair=lambda _key: "", read_only=True)
        try:
            return self._check(self._open(backup.key, context, recorder), is_ahead=True), held.messages
        except InterruptedRunError:
            raise
        except BaoBackupError as caught:
            error = caught.detached()
        # A good second attempt would hide that a disk or network corrupts data.
        may_be_throttled = is_transient(error) and not isinstance(error, ReadingsDifferError)
        if may_be_throttled or isinstance(error, VerificationError | ObjectNotFoundError):
            raise error
        return failed_verdict(backup.key, error), held.messages

    def _verify(self, key: str, *, damaged: bool) -> VerifiedBackup:
        return self._check(self._open(key, self._context, self._recorder), damaged=damaged)

    def _open(self, key: str, context: RunContext, recorder: DamageRecorder) -> SnapshotSource:
        head = find_object(self._store, key, recorder)
        return SnapshotSource(self._store, head, context, find_receipt(self._store, key), recorder)

    def _check(
        self, source: SnapshotSource, *, damaged: bool = False, is_ahead: bool = False
    ) -> VerifiedBackup:
        """Read the backup, and record the result. With `is_ahead`, raises if that fails transiently."""
        head, receipt = source.stored, source.receipt
        key = head.key
        contents = check_backup(source)
        if contents is not None and not is_backup_key(key):
            note = "intact; another tool stored it, so it gets no receipt and does not count as a backup"
            return self._verdict_without_receipt(key, contents, note)
        read_only = self._recorder.read_only
        note = ""
        if not (read_only or self._adopts_anywhere or may_record(source)):
            read_only = True
            note = f"intact; not recorded without --adopt, since {FOREIGN_FOLDER}"
        if contents is not None and receipt is None:
            if read_only:
                return self._verdict_without_receipt(key, contents, note)
            source = replace(source, receipt=self._adopt(head, contents))
        assert source.receipt is not None  # noqa: S101 - without one, only the contents verify a backup
        decrypted = contents is not None and is_encrypted(key)
        if damaged:
            self._review_damage_marks(source, decrypted=decrypted, read_only=read_only)
        if read_only:
            message = "intact, but it stays marked as damaged, since nothing is recorded" if damaged else note
        else:
            message = self._record_verification(
                head, source.receipt.sha256, decrypted=decrypted, is_ahead=is_ahead
            )
        return VerifiedBackup(
            key=key,
            verdict=VerifyVerdict.PROVEN if receipt is not None else VerifyVerdict.ADOPTED,
            size=source.receipt.size,
            sha256=source.receipt.sha256,
            message=message,
            decrypted=decrypted if is_encrypted(key) else None,
        )

    def _verdict_without_receipt(self, key: str, contents: Contents, note: str = "") -> VerifiedBackup:
        return VerifiedBackup(
            key=key,
            verdict=VerifyVerdict.PROVEN,
            size=contents.size,
            sha256=contents.sha256,
            message=note,
            decrypted=needs_identity(self._store, key, self._context.identities) or None,
        )

    def _review_damage_marks(self, source: SnapshotSource, *, decrypted: bool, read_only: bool) -> None:
        """Clear the marks that a good read disproves, unless read-only. Raises for any other mark."""
        ruled_out = (*CORRUPTION_ERRORS, DecryptedDiffersError) if decrypted else CORRUPTION_ERRORS
        remaining = find_content_damage(source, ruled_out) if read_only else clear_damage(source, *ruled_out)
        if remaining:
            raise content_damage_error(source, remaining)

    def _record_verification(self, stored: Stored, sha256: str, *, decrypted: bool, is_ahead: bool) -> str:
        """Write the `verified` attestation. Returns a message if that fails, and "" otherwise."""
        try:
            now = self._context.clock.now()
            record_verification(self._store, stored, sha256, now, self._signing_key, decrypted=decrypted)
        except StorageError as error:
            if is_ahead and error.transient:
                raise
            return f"intact, but the verification could not be recorded: {error.why}"
        return ""

    def _adopt(self, stored: Stored, contents: Contents) -> Receipt:
        """Write and return a receipt for a verified snapshot that has none."""
        key = stored.key
        if is_encrypted(key):  # an age file does not name its recipients
            fingerprint = read_fingerprint(self._store, stored, self._context)
            contents = EncryptedContents(**asdict(contents), stored=fingerprint, recipients=())
        verification = Verification(level=VerifyLevel.FULL, time=self._context.clock.now())
        cluster = build_cluster_identity(self._namespace, self._name, None)
        receipt = adopted_receipt(key, contents, cluster, verification, _TOOL)
        try:
            self._store.create(receipt_key(key), encode_receipt(receipt))
        except ObjectExistsError:
            check_against_receipt(read_receipt(self._store, key), receipt.stored)
        return receipt


def _size_ahead(backup: StoredBackup) -> int:
    """The size for `prefetch`. A backup that may get a receipt or lose a mark is too large, and so waits."""
    return backup.size * _MEMORY_PER_BYTE if backup.proven else MAX_PREFETCHED_BYTES + 1


def _has_damage_mark(backup: StoredBackup) -> bool:
    """Whether a `damaged` mark is in force, or will be once the backup has a receipt again."""
    return not backup.proven and bool(parse_attestation_keys(backup.attestations, {AttestationKind.DAMAGED}))
