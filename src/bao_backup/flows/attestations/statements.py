"""Writes and reads attestations: small objects next to a backup, each created once and never changed."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from bao_backup import __version__
from bao_backup.core.attestations.predicates import FallbackBackup, VerifiedPredicate
from bao_backup.core.attestations.statement import (
    MAX_ATTESTATION_BYTES,
    AttestationKind,
    Predicate,
    PublicKey,
    SigningKey,
    decode_attestation,
    decode_predicate,
    encode_attestation,
)
from bao_backup.core.catalog.names import AttestationName, attestation_key, is_encrypted
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.storage import ObjectExistsError
from bao_backup.core.errors.verification import UntrustedBackupError, VerificationError
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.storage.read import Readable, read_small
from bao_backup.ports import Store


class ValidAttestation[P: Predicate](NamedTuple):
    """A validated attestation with its decoded predicate, and the keys that signed it."""

    #: The SHA-256 of the backup that it is about.
    sha256: str
    predicate: P
    #: The ids of the trusted keys that signed it. Empty without trusted keys.
    signed_by: tuple[str, ...]
    #: Whether its subject is an encrypted object, rather than that object's plaintext original.
    subject_is_encrypted: bool = False


def attest(
    store: Store,
    kind: AttestationKind,
    key: str,
    sha256: str,
    predicate: Predicate,
    signing_key: SigningKey | None = None,
) -> str:
    """Write an attestation next to a backup, and return the key of the new object.

    Args:
        store: where the backup is.
        kind: what happened to the backup.
        key: the backup's key.
        sha256: the SHA-256 of the backup, as lower-case hex.
        predicate: the attestation's content, from `core.attestations.predicates`.
        signing_key: signs the attestation, if signing is configured.

    Raises ObjectExistsError if a different attestation has the same kind and second, and StorageError.
    """
    if predicate.time is None:
        raise InternalError(f"record that {key} was {kind}", "the statement has no time")
    name = attestation_key(key, kind, predicate.time)
    body = encode_attestation(kind, key, sha256, predicate, signing_key)
    try:
        store.create(name, body)
    except ObjectExistsError:
        if read_small(store, name, MAX_ATTESTATION_BYTES) != body:
            raise
    return name


def record_verification(
    store: Store,
    stored: Stored,
    sha256: str,
    now: datetime,
    signing_key: SigningKey | None = None,
    *,
    decrypted: bool = False,
) -> None:
    """Write a `verified` attestation: every byte was read back, and is correct. Raises StorageError."""
    predicate = VerifiedPredicate(
        time=now, size=stored.size, decrypted=decrypted, tool=f"bao-backup {__version__}"
    )
    with suppress(ObjectExistsError):  # verified twice within one second
        attest(store, AttestationKind.VERIFIED, stored.key, sha256, predicate, signing_key)


def record_fallback(store: Store, kind: AttestationKind, key: str, receipt: Receipt, time: datetime) -> None:
    """Attest that a fallback target took the backup: `fallback` in that target, `relayed` in others.

    Raises StorageError.
    """
    with suppress(ObjectExistsError):  # readers only check that the key exists
        attest(
            store,
            kind,
            key,
            receipt.plain.sha256,
            FallbackBackup(time=time, tool=f"bao-backup {__version__}"),
        )


def read_attestation[P: Predicate](
    store: Readable, name: AttestationName, type_: type[P], trusted: Sequence[PublicKey] = ()
) -> ValidAttestation[P]:
    """Read an attestation, and check that its content matches its key.

    With `trusted` keys, one of them must have signed it, and must have been valid at that time.

    Raises:
        VerificationError: it is about another backup, of another kind or time, or broken.
        UntrustedBackupError: no trusted key signed it.
        StorageError: the store does not return it.
    """
    kind = AttestationKind(name.kind)
    body = read_small(store, attestation_key(*name), MAX_ATTESTATION_BYTES)
    attestation = decode_attestation(body, kind, name.backup, trusted, name.moment)
    predicate = decode_predicate(attestation, type_)
    doing = f"read the {kind} attestation of {name.backup}"
    if predicate.time is None or predicate.time.replace(microsecond=0) != name.moment:
        raise VerificationError(doing, "the attestation's time does not match its name")
    if trusted and not attestation.signed_by:
        why = "no trusted key signed it within the key's validity period"
        raise UntrustedBackupError(doing, why)
    return ValidAttestation(
        attestation.sha256, predicate, attestation.signed_by, is_encrypted(attestation.key)
    )
