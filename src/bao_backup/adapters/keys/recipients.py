"""Encrypts texts to people: to age recipients by the library `pyrage`, to PGP keys by the program `gpg`."""

from __future__ import annotations

import os
import subprocess
import tempfile
from base64 import b64encode
from collections.abc import Sequence

import pyrage

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.file_names import shown_name

_AGE = "age1"
_DOING = "encrypt the new unseal keys"


def check_recipient(recipient: str) -> None:
    """Encrypt a test text for the recipient. Raises ConfigurationError."""
    encrypt_to(recipient, "test")


def encrypt_each(texts: Sequence[str], recipients: Sequence[str]) -> list[str]:
    """Each text for the recipient at its place, in base64: `base64 -d | age -d`, or `| gpg -d`, opens it."""
    return [encrypt_to(recipient, text) for text, recipient in zip(texts, recipients, strict=True)]


def encrypt_to(recipient: str, text: str) -> str:
    """The text for an age recipient, or for the PGP key in the file of that name."""
    encrypt = _encrypt_by_age if recipient.startswith(_AGE) else _encrypt_by_pgp
    return b64encode(encrypt(recipient, text.encode())).decode()


def _encrypt_by_age(recipient: str, text: bytes) -> bytes:
    try:
        encrypted: bytes = pyrage.encrypt(text, [pyrage.x25519.Recipient.from_str(recipient)])
    except pyrage.RecipientError:
        raise ConfigurationError(_DOING, f"{recipient[:80]} is no age recipient") from None
    return encrypted


def _encrypt_by_pgp(recipient: str, text: bytes) -> bytes:
    """Encrypt with gpg. The text goes through a pipe, never through a file or an argument."""
    if not os.path.isfile(recipient):
        hint = "name a file with a PGP public key, or an age recipient, which begins with age1"
        raise ConfigurationError(_DOING, f"there is no file {shown_name(recipient)}", hint=hint)
    with tempfile.TemporaryDirectory() as home:
        options = ["--batch", "--quiet", "--no-options", "--homedir", home, "--trust-model", "always"]
        command = ["gpg", *options, "--recipient-file", recipient, "--encrypt"]
        try:
            done = subprocess.run(command, input=text, capture_output=True, check=False, timeout=60)  # noqa: S603 - no shell
        except OSError:
            raise ConfigurationError(_DOING, "gpg is not installed", hint="install GnuPG") from None
    if done.returncode != 0:
        raise ConfigurationError(_DOING, f"gpg does not take the key in {recipient[:80]}")
    return done.stdout
