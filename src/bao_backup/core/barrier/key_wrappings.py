"""Recognises keys that are still encrypted or encoded twice, and names the command that unwraps them."""

from __future__ import annotations

import re
from base64 import b64decode
from typing import NamedTuple

from bao_backup.core.barrier.key_texts import decode_key_text
from bao_backup.core.decoding import decode_text

#: The first packet of an OpenPGP message: tag, length and version of a session key that is encrypted to a
#: public key or with a password (RFC 9580, sections 4.2, 5.1 and 5.3).
_PGP = re.compile(
    rb"(?:\xc1(?:[\x00-\xbf]|[\xc0-\xdf].)|\x84.|\x85..)[\x03\x06].{48}|[\x8c\xc3].[\x04-\x06].{48}",
    re.DOTALL,
)
_AGE = b"age-encryption.org/"
_BY_PGP, _BY_AGE = "is still PGP-encrypted", "is still encrypted with age"
#: What an encrypted file contains -> its state, and the command that decrypts it.
_SIGNS = {
    b"-----BEGIN PGP MESSAGE-----": (_BY_PGP, "gpg -dq FILE"),
    b"-----BEGIN AGE ENCRYPTED FILE-----": (_BY_AGE, "age -d -i IDENTITY FILE"),
    b"$ANSIBLE_VAULT;": ("is still encrypted with Ansible Vault", "ansible-vault view FILE"),
}


class Wrapping(NamedTuple):
    """What still hides a key."""

    #: "is still PGP-encrypted"
    state: str
    hint: str


def wrapping_of_file(raw: bytes) -> Wrapping | None:
    """The encryption of a whole file. None if it has none that is known."""
    text = decode_text(raw, "replace").encode().lstrip()
    if b"ENC[AES256_GCM," in text:
        found = ("is still encrypted with SOPS", "sops -d FILE")
    elif _PGP.match(raw):
        found = (_BY_PGP, "gpg -dq FILE")
    elif raw.startswith(_AGE):
        found = (_BY_AGE, "age -d -i IDENTITY FILE")
    elif sign := next((sign for sign in _SIGNS if text.startswith(sign)), None):
        found = _SIGNS[sign]
    else:
        return None
    return Wrapping(found[0], f"decrypt it into a pipe: {found[1]} | bao-backup ... --unseal-keys -")


def wrapping_of_word(word: str) -> Wrapping | None:
    """What hides the key in a text of hex or base64. None if it hides no key."""
    for command, decode in (("xxd -r -p", bytes.fromhex), ("base64 -d", b64decode)):
        try:
            inner = decode(word)
        except ValueError:
            continue
        if _PGP.match(inner):
            return Wrapping(_BY_PGP, f"ask its holder to decrypt it: {command} < FILE | gpg -dq; echo")
        if inner.startswith(_AGE):
            return Wrapping(
                _BY_AGE, f"ask its holder to decrypt it: {command} < FILE | age -d -i IDENTITY; echo"
            )
        words = re.findall(r"[A-Za-z0-9+/]{43,}=?", decode_text(inner, "replace"))
        if any(decode_key_text(each) for each in words):
            hint = f"decode it once: {command} < FILE; echo. A complete Kubernetes Secret needs no decoding"
            return Wrapping("is encoded twice", hint)
    return None
