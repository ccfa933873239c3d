"""Verifies stored backups by reading them back. Adopts those without a receipt.

The result is stored next to the backup as a `verified` or `damaged` attestation. A damaged backup does not
count as good until a later verification succeeds. In what may be another tool's folder, nothing is stored.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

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
from bao_backup.core.errors.storage import (
    ObjectExistsError,
    StorageError,
)
from bao_backup.core.errors.verification import DecryptedDiffersError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.statements import record_verification
from bao_backup.flows.run_context import RunContext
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
from bao_backup.flows.verify.many import Attempt, ManyBackups
from bao_backup.flows.verify.reader import check_backup
from bao_backup.flows.verify.source import (
    DamageRecorder,
    SnapshotSource,
    find_object,
    find_receipt,
    may_record,
)
from bao_backup.flows.verify.verdicts import VerifiedBackup, VerifyVerdict
from bao_backup.ports import Store

_TOOL = f"bao-backup {__version__}"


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
        folder that may be the OpenBao operator's, and adopts a snapshot that another target has a copy of.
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
        self._attempt = Attempt(context, self._recorder)

    def verify_all(self, backups: Sequence[StoredBackup]) -> Iterator[VerifiedBackup]:
        """Verify the backups, and yield a verdict for each, in order. A failure does not stop the others.

        Small backups that count as good are verified concurrently, after the first. Any other backup has the
        store to itself, so adoptions and marks happen in order, and are not throttled.
        """

        def verify(backup: StoredBackup, attempt: Attempt) -> VerifiedBackup:
            return self._verify(backup.key, attempt, damaged=_has_damage_mark(backup))

        return ManyBackups(verify, self._attempt, self._announce, _goes_alone).verdicts(backups)

    def verify(self, key: str, *, damaged: bool = False) -> VerifiedBackup:
        """Verify the stored bytes of the backup `key` against its receipt, or write a receipt if it has none.

        Pass `damaged` if the backup has a `damaged` mark. A mark for corrupt bytes is cleared if the bytes
        are intact now. A mark for damage that this check cannot detect, such as a failed drill, stays and
        raises VerificationError. Otherwise raises like `read_chunks`.
        """
        self._context.reporter.report(self._announce(key))
        return self._verify(key, self._attempt, damaged=damaged)

    def _announce(self, key: str) -> str:
        return f"reading {self._store.location}/{key}"

    def _verify(self, key: str, attempt: Attempt, *, damaged: bool) -> VerifiedBackup:
        """Read the backup, and record the result. In the background, raises if that fails transiently."""
        head = find_object(self._store, key, attempt.recorder)
        receipt = find_receipt(self._store, key)
        source = SnapshotSource(self._store, head, attempt.context, receipt, attempt.recorder)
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
            # `copy` brings the original receipt, which may be signed, but it never replaces an adopted one.
            if not self._adopts_anywhere and (repair := self._recorder.describe_good_copy(key)):
                note = f"intact, but it has no receipt; not adopted without --adopt, since {repair}"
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
                head, source.receipt.sha256, decrypted=decrypted, is_ahead=attempt.is_ahead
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


def _goes_alone(backup: StoredBackup) -> bool:
    """Whether the backup may get a receipt, or lose a mark."""
    return not backup.proven


def _has_damage_mark(backup: StoredBackup) -> bool:
    """Whether a `damaged` mark is in force, or will be once the backup has a receipt again."""
    return not backup.proven and bool(parse_attestation_keys(backup.attestations, {AttestationKind.DAMAGED}))
