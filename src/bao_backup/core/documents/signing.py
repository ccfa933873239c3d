"""`spec.backup.signing` and `spec.backup.trustedKeys`: the keys that sign and verify backups."""

from datetime import datetime
from typing import Annotated, ClassVar

from msgspec import Meta

from bao_backup.core.documents.schema.part import DocumentPart
from bao_backup.core.documents.schema.rules import Matches, Rule
from bao_backup.core.documents.target import SecretName

#: The Secret's key for the private key.
SIGNING_KEY = "signing.key"


class SigningSpec(DocumentPart, frozen=True, kw_only=True):
    """How runs sign their backups."""

    secret_ref: Annotated[
        SecretName, Meta(description="Secret with an Ed25519 private key in PEM, as signing.key.")
    ]


class TrustedKey(DocumentPart, frozen=True, kw_only=True):
    """A public key, and the period in which it may sign."""

    # In the form of RFC 8410, an Ed25519 key always has this prefix and 32 bytes.
    rules: ClassVar[tuple[Rule, ...]] = (
        Rule(
            "publicKey",
            Matches("publicKey", "^MCowBQYDK2VwAyEA[A-Za-z0-9+/]{43}=$"),
            "expected the line MCowBQYDK2VwAyEA... that bao-backup key generate prints",
        ),
    )

    public_key: Annotated[
        str,
        Meta(
            max_length=60,
            description=(
                "Ed25519 public key in base64: the text between the BEGIN and END lines of its PEM file."
            ),
        ),
    ]
    not_before: Annotated[
        Annotated[datetime, Meta(tz=True)] | None,
        Meta(description="Trust the key only for backups from this time on."),
    ] = None
    not_after: Annotated[
        Annotated[datetime, Meta(tz=True)] | None,
        Meta(description="Trust the key only for backups up to this time."),
    ] = None
