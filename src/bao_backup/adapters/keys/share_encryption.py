"""Encrypts new unseal keys to their holders: with `pyrage` for age recipients, with `gpg` for PGP keys."""

import os
import subprocess
import tempfile
from base64 import b64encode
from collections.abc import Sequence

import pyrage

from bao_backup.core.documents.encryption import parse_recipient, parse_recipients
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.file_names import redact_path
from bao_backup.host.paths import is_file

_KEY_PREFIXES = ("age1", "ssh-")
_ONE_KEY_PER_PERSON_HINT = (
    "each new key is for one person: pass --recipient once per person, with one public key each"
)
_DOING = "encrypt the new unseal keys"


def check_recipient(recipient: str) -> None:
    """Validate a recipient by encrypting a test message to it. Raises ConfigurationError."""
    encrypt_to(recipient, "test")


def encrypt_pairwise(texts: Sequence[str], recipients: Sequence[str]) -> list[str]:
    """Encrypt each text to the recipient at the same position, and return the results in base64.

    `base64 -d | age -d`, or `base64 -d | gpg -d`, decrypts them.
    """
    return [encrypt_to(recipient, text) for text, recipient in zip(texts, recipients, strict=True)]


def encrypt_to(recipient: str, text: str) -> str:
    """Encrypt a text to an age or SSH public key, or to the PGP key in the named file. Returns base64."""
    is_key = recipient.startswith(_KEY_PREFIXES) and not os.path.isfile(recipient)
    encrypt = _encrypt_with_age if is_key else _encrypt_with_pgp
    return b64encode(encrypt(recipient, text.encode())).decode()


def _encrypt_with_age(recipient: str, text: bytes) -> bytes:
    key, *extra_keys = parse_recipients([recipient], "--recipient")
    if extra_keys:
        raise ConfigurationError(
            _DOING, f"one --recipient contains {1 + len(extra_keys)} keys", hint=_ONE_KEY_PER_PERSON_HINT
        )
    encrypted: bytes = pyrage.encrypt(text, [parse_recipient(key)])
    return encrypted


def _encrypt_with_pgp(recipient: str, text: bytes) -> bytes:
    """Encrypt with gpg. The text goes through a pipe, never through a file or an argument."""
    hint = "pass a file with a PGP public key, or an age or SSH public key"
    if not is_file(recipient, hint=hint):
        raise ConfigurationError(_DOING, f"the file {redact_path(recipient)} does not exist", hint=hint)
    with tempfile.TemporaryDirectory() as home:
        key_listing = _run_gpg(home, "--with-colons", "--show-keys", "--", recipient).stdout
        result = _run_gpg(
            home, "--trust-model", "always", "--recipient-file", recipient, "--encrypt", stdin=text
        )
    if result.returncode != 0:
        raise ConfigurationError(_DOING, f"gpg rejected the key in {redact_path(recipient)}")
    # gpg uses the first key of a file, and silently ignores the others.
    count = sum(line.startswith(b"pub:") for line in key_listing.splitlines())
    if count > 1:
        raise ConfigurationError(
            _DOING, f"{redact_path(recipient)} contains {count} keys", hint=_ONE_KEY_PER_PERSON_HINT
        )
    return result.stdout


def _run_gpg(home: str, *arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    command = ["gpg", "--batch", "--quiet", "--no-options", "--homedir", home, *arguments]
    try:
        return subprocess.run(command, input=stdin, capture_output=True, check=False, timeout=60)  # noqa: S603 - no shell
    except subprocess.TimeoutExpired as error:
        why = f"gpg did not finish within {error.timeout:.0f} seconds"
        raise ConfigurationError(_DOING, why, hint="check that gpg --show-keys can read the key") from None
    except OSError:
        raise ConfigurationError(_DOING, "gpg is not installed", hint="install GnuPG") from None
