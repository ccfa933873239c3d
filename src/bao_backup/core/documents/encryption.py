"""`encryption` of a target: the public keys that backups are encrypted to, in the age format."""

from __future__ import annotations

from typing import Annotated, Any, ClassVar

from msgspec import Meta

from bao_backup.core.documents.schema.checks import TextRule
from bao_backup.core.documents.schema.part import DocumentPart, checked
from bao_backup.core.documents.schema.rules import Given, Rule

MOST_RECIPIENTS = 16


def parse_recipient(text: str) -> Any:
    """The recipient for `pyrage`. Raises ValueError, which does not repeat the text: it may be private."""
    import pyrage  # noqa: PLC0415 - most runs start without it

    try:
        return (pyrage.ssh if text.startswith("ssh-") else pyrage.x25519).Recipient.from_str(text)
    except pyrage.RecipientError:
        raise ValueError("not a recipient") from None


check_recipient = TextRule(
    expected=(
        "expected a complete public key (age1..., ssh-ed25519 ... or ssh-rsa ...), never the private key"
    ),
    pattern=r"age1[a-z0-9]{58}|ssh-(?:ed25519|rsa) [A-Za-z0-9+/=]+(?: .*)?",
    max_length=2048,
    check=parse_recipient,
    repeated=False,
)


class EncryptionSpec(DocumentPart, frozen=True, kw_only=True):
    """Encryption before the upload."""

    rules: ClassVar[tuple[Rule, ...]] = (
        Rule("recipients", Given("recipients"), "expected at least one public key"),
    )

    recipients: Annotated[
        tuple[Annotated[str, Meta(min_length=1), checked(check_recipient, "An age or SSH public key.")], ...],
        Meta(
            min_length=1,
            max_length=MOST_RECIPIENTS,
            description=(
                "Public keys to encrypt to. Any one of their private keys decrypts the backups. List at "
                "least two."
            ),
        ),
    ]
