"""Encodes, signs and decodes attestations, in a standard format that other tools can verify.

An attestation is an in-toto Statement v1 in a DSSE envelope v1, stored next to the backup. Its subject is the
backup's key and SHA-256, its predicate is one of ours (`docs/reference/formats.md`).
It may be signed with Ed25519.

Sources: https://github.com/in-toto/attestation/blob/main/spec/v1/statement.md,
https://github.com/secure-systems-lab/dsse/blob/master/envelope.md and protocol.md.
"""

from collections.abc import Sequence
from datetime import datetime
from enum import StrEnum
from typing import Protocol

import msgspec

from bao_backup.core.bounds import decode_json
from bao_backup.core.catalog.names import folder_of, plain_key, relocate_key
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.values import Value

STATEMENT_TYPE = "https://in-toto.io/Statement/v1"
PAYLOAD_TYPE = "application/vnd.in-toto+json"
#: The largest predicate is a receipt. Base64 makes it a third longer.
MAX_ATTESTATION_BYTES = 8 * 1024 * 1024


class AttestationKind(StrEnum):
    """The kind of an attestation. It is part of the attestation's key in the store."""

    #: A run made the backup; the predicate holds its receipt.
    TAKEN = "taken"
    #: Every stored byte was read back, and is correct.
    VERIFIED = "verified"
    #: The stored bytes are wrong: the backup does not count as good.
    DAMAGED = "damaged"
    #: It holds far less than the backup before it, and nobody has accepted that.
    SHRUNK = "shrunk"
    #: Its Raft index is behind that of the cluster's backup before it, and nobody has accepted that.
    FORKED = "forked"
    #: A user deleted a `shrunk` or `forked` mark.
    ACCEPTED = "accepted"
    #: A user deleted the backup's pins.
    UNPINNED = "unpinned"
    #: The unseal keys opened every record.
    OPENED = "opened"
    #: The backup was restored into an isolated server.
    DRILLED = "drilled"
    #: The backup is a copy of another one under new unseal keys.
    RESEALED = "resealed"
    #: It was the cluster's newest backup when a restore removed data that it holds.
    UNDONE = "undone"
    #: This target took the backup as a fallback. This attestation is never copied to other targets.
    FALLBACK = "fallback"
    #: The backup came from a fallback target without a trusted signature, so it justifies no deletion.
    RELAYED = "relayed"
    #: A user deleted the backup because it was bad. The history keeps this attestation.
    DISCARDED = "discarded"

    @property
    def predicate_type(self) -> str:
        """The versioned type of the predicate."""
        return f"urn:bao-backup:attestation:{self}:v1"


class SigningKey(Protocol):
    """A private key."""

    @property
    def key_id(self) -> str:
        """The id that identifies this key's signatures."""
        ...

    def sign(self, data: bytes) -> bytes:
        """Sign `data`, and return the signature."""
        ...


class PublicKey(Protocol):
    """A trusted public key, with a validity period."""

    @property
    def key_id(self) -> str:
        """The same id as that of the private key."""
        ...

    def verify(self, data: bytes, signature: bytes) -> bool:
        """Whether the private key signed `data`."""
        ...

    def is_valid_at(self, moment: datetime) -> bool:
        """Whether signatures from this time are trusted."""
        ...


class _Subject(msgspec.Struct, frozen=True):
    name: str
    digest: dict[str, str]


class _Statement(msgspec.Struct, frozen=True, rename="camel"):
    type_: str = msgspec.field(name="_type")
    subject: tuple[_Subject, ...]
    predicate_type: str
    predicate: msgspec.Raw


class _Signature(msgspec.Struct, frozen=True):
    sig: bytes
    keyid: str = ""


class _Envelope(msgspec.Struct, frozen=True, rename="camel"):
    payload_type: str
    payload: bytes
    signatures: tuple[_Signature, ...] = ()


class Predicate(Protocol):
    """The content of an attestation. Its time is also in the attestation's key."""

    @property
    def time(self) -> datetime | None:
        """The time of the attested event."""
        ...


class Attestation(Value, frozen=True, kw_only=True):
    """A decoded attestation, with the keys that signed it."""

    #: The backup's key, and its SHA-256.
    key: str
    sha256: str
    predicate: msgspec.Raw
    #: The ids of the trusted keys with valid signatures.
    signed_by: tuple[str, ...] = ()


def encode_attestation(
    kind: AttestationKind, key: str, sha256: str, predicate: object, signing_key: SigningKey | None = None
) -> bytes:
    """Encode the attestation as JSON, with a signature if there is a key."""
    statement = _Statement(
        type_=STATEMENT_TYPE,
        subject=(_Subject(name=key, digest={"sha256": sha256}),),
        predicate_type=kind.predicate_type,
        predicate=msgspec.Raw(msgspec.json.encode(predicate)),
    )
    payload = msgspec.json.encode(statement)
    signatures: tuple[_Signature, ...] = ()
    if signing_key is not None:
        signature = signing_key.sign(pre_auth_encoding(payload))
        signatures = (_Signature(keyid=signing_key.key_id, sig=signature),)
    envelope = _Envelope(payload_type=PAYLOAD_TYPE, payload=payload, signatures=signatures)
    return msgspec.json.format(msgspec.json.encode(envelope), indent=2) + b"\n"


def decode_attestation(
    body: bytes, kind: AttestationKind, key: str, trusted: Sequence[PublicKey], moment: datetime
) -> Attestation:
    """Decode an attestation of the backup `key`, and verify its signatures.

    Args:
        body: the encoded envelope.
        kind: the expected kind.
        key: the key of the expected backup.
        trusted: the public keys to check, if they are valid at `moment`.
        moment: the time of the attestation, from a source that the caller trusts.

    Raises VerificationError for an invalid attestation. An untrusted signature is not an error here.
    """
    doing = f"read the {kind} attestation of {key}"
    try:
        envelope = msgspec.json.decode(body, type=_Envelope)
        statement = msgspec.json.decode(envelope.payload, type=_Statement)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise VerificationError(doing, f"not an attestation: {error}") from None
    if (
        envelope.payload_type != PAYLOAD_TYPE
        or statement.type_ != STATEMENT_TYPE
        or statement.predicate_type != kind.predicate_type
    ):
        raise VerificationError(doing, f"unexpected statement type {statement.predicate_type}")
    # An encrypting copy and a move both keep the original's attestations, so the subject may be its key.
    subjects = [relocate_key(folder_of(key), subject.name) for subject in statement.subject]
    if subjects not in ([key], [plain_key(key)]):
        raise VerificationError(doing, "the attestation belongs to another backup")
    signed_bytes = pre_auth_encoding(envelope.payload)
    signatures = [signature.sig for signature in envelope.signatures]
    return Attestation(
        key=statement.subject[0].name,
        sha256=statement.subject[0].digest.get("sha256", ""),
        predicate=statement.predicate,
        signed_by=tuple(
            public_key.key_id
            for public_key in trusted
            if public_key.is_valid_at(moment)
            and any(public_key.verify(signed_bytes, signature) for signature in signatures)
        ),
    )


def decode_predicate[T](attestation: Attestation, type_: type[T]) -> T:
    """Decode the predicate as this type. Raises VerificationError."""
    try:
        return decode_json(attestation.predicate, type_)
    except (msgspec.MsgspecError, RecursionError) as error:
        doing = f"read the attestation about {attestation.key}"
        raise VerificationError(doing, f"invalid predicate: {error}") from None


def pre_auth_encoding(payload: bytes) -> bytes:
    """Return the bytes to sign: DSSE's pre-authentication encoding of the payload and its type."""
    payload_type = PAYLOAD_TYPE.encode()
    return b"DSSEv1 %d %b %d %b" % (len(payload_type), payload_type, len(payload), payload)
