"""Signs receipts, and checks whether a trusted key signed one.

The signed `taken` attestation is stored next to the backup and contains the whole receipt. So write access to
the bucket is not enough to add a backup that counts, or to change a receipt. The attestation also contains
the digest of the previous receipt, so that a missing or repeated one is detected.
"""

from collections.abc import Iterable, Sequence
from hashlib import sha256

from bao_backup.core.attestations.predicates import PreviousReceipt, SignedReceipt
from bao_backup.core.attestations.statement import AttestationKind, PublicKey, SigningKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import AttestationName, folder_of, receipt_key, relocate_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, Receipt
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import ReceiptVersionError, UntrustedBackupError, VerificationError
from bao_backup.flows.attestations.statements import ValidAttestation, attest, read_attestation
from bao_backup.flows.storage.read import Readable, read_receipt, read_small
from bao_backup.ports import Store


def sign_receipt(
    store: Store, receipt: Receipt, backups: Iterable[StoredBackup], signing_key: SigningKey
) -> None:
    """Store the signed attestation of a receipt. Call this before the receipt makes the backup count.

    `backups` are the existing backups, newest first. Raises StorageError.
    """
    signed = SignedReceipt(receipt=receipt, previous=_link_to_previous_receipt(store, receipt.key, backups))
    attest(store, AttestationKind.TAKEN, receipt.key, receipt.sha256, signed, signing_key)


def verify_receipt_signature(store: Readable, receipt: Receipt, trusted: Sequence[PublicKey]) -> str:
    """Verify that a trusted key signed this receipt, and return the key's id.

    Raises UntrustedBackupError if none did, and StorageError if the store does not respond.
    """
    return _read_signed_receipt(store, receipt, trusted).signed_by[0]


def read_trusted_receipt(store: Readable, key: str, trusted: Sequence[PublicKey]) -> Receipt:
    """Read the receipt of the backup `key`, and verify its signature if there are trusted keys.

    Raises like `read_receipt` and `verify_receipt_signature`.
    """
    receipt = read_receipt(store, key)
    if trusted:
        verify_receipt_signature(store, receipt, trusted)
    return receipt


def require_signed_receipt(store: Readable, key: str, trusted: Sequence[PublicKey]) -> Receipt:
    """Read a backup's receipt. Raises UntrustedBackupError unless a trusted key signed it."""
    doing = f"check the signature of {key}"
    try:
        receipt = read_receipt(store, key)
    except ObjectNotFoundError as error:
        store.head(key)  # a mistyped key is not an untrusted backup
        raise UntrustedBackupError(doing, "it has no receipt") from error
    except ReceiptVersionError:
        raise
    except VerificationError as error:
        raise UntrustedBackupError(doing, f"its receipt is damaged: {error.why}") from error
    verify_receipt_signature(store, receipt, trusted)
    return receipt


def describe_previous(store: Readable, receipt: Receipt, trusted: Sequence[PublicKey]) -> str:
    """Return the key of a signed backup's predecessor, with a note if that was deleted or changed since.

    This lets a user notice a deletion that retention does not explain. Returns "" if there is no predecessor
    to check. Raises like `verify_receipt_signature`.
    """
    signed = _read_signed_receipt(store, receipt, trusted).predicate
    previous = signed.previous
    # The chain belongs to the original's target, so it says nothing about an encrypted copy.
    if previous is None or signed.receipt != receipt.as_written():
        return ""
    key = relocate_key(folder_of(receipt.key), previous.key)
    try:
        body = read_small(store, receipt_key(key), MAX_RECEIPT_BYTES)
    except ObjectNotFoundError:
        return f"{key}, deleted since"
    is_unchanged = sha256(body).hexdigest() == previous.sha256
    return key if is_unchanged else f"{key}, and its receipt was changed since"


def _read_signed_receipt(
    store: Readable, receipt: Receipt, trusted: Sequence[PublicKey]
) -> ValidAttestation[SignedReceipt]:
    """Read the trusted `taken` attestation of this receipt, and check that the two match.

    Raises UntrustedBackupError if there is none, StorageError if the store does not respond.
    """
    doing = f"verify the signature of {receipt.key}"
    if receipt.finished is None:
        raise UntrustedBackupError(doing, "its receipt was written by verify, not by a run")
    name = AttestationName(receipt.key, AttestationKind.TAKEN, receipt.finished.replace(microsecond=0))
    try:
        attestation = read_attestation(store, name, SignedReceipt, trusted)
    except ObjectNotFoundError:
        raise UntrustedBackupError(doing, "the backup is not signed") from None
    except VerificationError as error:
        raise UntrustedBackupError(doing, error.why) from error
    # An encrypted copy carries its original's signature, which the reader checks the plaintext against.
    signed = attestation.predicate.receipt
    written = receipt.as_written()
    if signed not in (written, written.before_encryption()) or attestation.sha256 != signed.sha256:
        raise UntrustedBackupError(doing, "the receipt is not the one that was signed")
    return attestation


def _link_to_previous_receipt(
    store: Store, key: str, backups: Iterable[StoredBackup]
) -> PreviousReceipt | None:
    """Return the key and receipt digest of the newest other good backup. None if absent or unreadable."""
    newest = next((backup.key for backup in backups if backup.good and backup.key != key), None)
    if newest is None:
        return None
    try:
        body = read_small(store, receipt_key(newest), MAX_RECEIPT_BYTES)
    except StorageError:
        return None
    return PreviousReceipt(key=newest, sha256=sha256(body).hexdigest())
