"""Decodes single keys in hex or base64. `key_files` finds them in files.

Recognises keys that are still encrypted or encoded twice, and names the command that unwraps them.
"""

from __future__ import annotations

import re
from base64 import b64decode
from typing import NamedTuple

from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.decoding import decode_text
from bao_backup.core.errors.keys import KeysUnusableError

_HEX = re.compile(r"(?:[0-9a-fA-F]{2})+")
_HEX_DIGITS = re.compile(r"[0-9a-f]+|[0-9A-F]+")
_BASE64 = re.compile(r"[A-Za-z0-9+/]+")
_RUN = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|[0-9]+")
#: Names have runs of at least so many characters, on average.
_LETTERS_IN_WORDS = 3.3
#: Below this length, nothing tells a part of a key from a name.
_SHORTEST_PART = 12
_SHARE_SIZES = (KEY_SIZE, KEY_SIZE + 1)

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


def decode_key_text(text: str) -> bytes | None:
    """The bytes of one key or share in hex or base64. None for another format or size."""
    text = text.strip()
    for size in _SHARE_SIZES:
        if len(text) == 2 * size and _HEX.fullmatch(text):
            return bytes.fromhex(text)
    try:
        key = b64decode(text, validate=True)
    except ValueError:
        return None
    return key if len(key) in _SHARE_SIZES else None


def resembles_key(word: str) -> bool:
    """Whether a word may be a damaged key or a part of one, and is no title or name.

    Random text changes between capitals, small letters and digits at every second character; words do not.
    """
    word = word.rstrip("=")
    if len(word) < _SHORTEST_PART or not _BASE64.fullmatch(word):
        return False
    if _HEX_DIGITS.fullmatch(word):
        return True
    return len(word) / len(_RUN.findall(word) or word) < (_LETTERS_IN_WORDS if len(word) < 40 else 4)


def read_static_key(raw: bytes) -> bytes:
    """The key of a static seal: 32 bytes as they are, in hex or in base64. Raises KeysUnusableError."""
    if len(raw) == KEY_SIZE:
        return raw
    key = decode_key_text(decode_text(raw, "replace"))
    if key is None or len(key) != KEY_SIZE:
        raise KeysUnusableError("read the static key", "the key is not 32 bytes (raw, hex or base64)")
    return key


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
