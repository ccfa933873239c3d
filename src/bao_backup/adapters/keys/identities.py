"""Reads the private keys that decrypt backups: files of `age-keygen`, and SSH keys."""

from __future__ import annotations

import os
from pathlib import Path

import pyrage

from bao_backup.core.errors.keys import IdentityError
from bao_backup.user_input import read_text

_FORMS = "give a file of age-keygen, or a private SSH key of the type ed25519 or rsa"
_LOCKED = "give it without its passphrase, through a pipe: --identity <(age --decrypt FILE)"


def read_identities(path: Path) -> list[object]:
    """The identities in a file, or in the files of a Secret's folder. No error holds any of their text."""
    doing = f"read the identity {path}"
    if str(path).upper().startswith("AGE-SECRET-KEY-"):
        raise IdentityError("read the identity", "a key was given in place of its file", hint=_FORMS)
    if os.path.isdir(path):
        found = [
            each for file in sorted(path.glob("[!.]*")) if file.is_file() for each in read_identities(file)
        ]
    else:
        found = _parse(read_text(path, doing).strip(), doing)
    if not found:
        raise IdentityError(doing, "it holds no private key", hint=_FORMS)
    return found


def _parse(text: str, doing: str) -> list[object]:
    if text.startswith(("age-encryption.org/", "-----BEGIN AGE ENCRYPTED")):
        raise IdentityError(doing, "it is encrypted itself", hint=_LOCKED)
    if text.startswith("-----BEGIN"):
        try:
            return [pyrage.ssh.Identity.from_buffer(f"{text}\n".encode())]
        except pyrage.IdentityError as error:
            if "decrypted first" in str(error):
                hint = "remove it from a copy with ssh-keygen -p, or decrypt the backup with age itself"
                raise IdentityError(doing, "the SSH key has a passphrase", hint=hint) from None
            raise IdentityError(doing, "it is no SSH key that age can use", hint=_FORMS) from None
    found: list[object] = []
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if line.startswith("AGE-PLUGIN-"):
            hint = "use download --unverified, and decrypt that file with age itself"
            raise IdentityError(doing, "it needs a plugin of age", hint=hint)
        try:
            if line and not line.startswith("#"):
                found.append(pyrage.x25519.Identity.from_str(line))
        except pyrage.IdentityError:
            what = "a public key" if line.startswith(("age1", "ssh-")) else "no private key"
            raise IdentityError(doing, f"line {number} is {what}", hint=_FORMS) from None
    return found
