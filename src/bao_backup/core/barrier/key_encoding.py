"""Decodes single keys from hex or base64, and diagnoses those that cannot be decoded.

For a key that is still encrypted or is encoded twice, the hint names the command that unwraps it. `key_files`
finds the keys in files.
"""

import re
from base64 import b64decode
from typing import NamedTuple

from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.decoding import decode_text
from bao_backup.core.errors.keys import KeysUnusableError

_HEX = re.compile(r"(?:[0-9a-fA-F]{2})+")
_SHARE_SIZES = (KEY_SIZE, KEY_SIZE + 1)

#: The first packet of an OpenPGP message: tag, length and version of a session key that is encrypted to a
#: public key or with a password (RFC 9580, sections 4.2, 5.1 and 5.3).
_PGP_PACKET = re.compile(
    rb"(?:\xc1(?:[\x00-\xbf]|[\xc0-\xdf].)|\x84.|\x85..)[\x03\x06].{48}|[\x8c\xc3].[\x04-\x06].{48}",
    re.DOTALL,
)
_AGE_MAGIC = b"age-encryption.org/"
_PGP_ENCRYPTED = "is still PGP-encrypted"
_AGE_ENCRYPTED = "is still encrypted with age"
#: The header of an encrypted file -> the problem's description, and the command that decrypts it.
_ENCRYPTION_HEADERS = {
    b"-----BEGIN PGP MESSAGE-----": (_PGP_ENCRYPTED, "gpg -dq FILE"),
    b"-----BEGIN AGE ENCRYPTED FILE-----": (_AGE_ENCRYPTED, "age -d -i IDENTITY FILE"),
    b"$ANSIBLE_VAULT;": ("is still encrypted with Ansible Vault", "ansible-vault view FILE"),
}


def decode_key_text(text: str) -> bytes | None:
    """Decode one key or share from hex or base64. Returns None for another format or size."""
    text = text.strip()
    for size in _SHARE_SIZES:
        if len(text) == 2 * size and _HEX.fullmatch(text):
            return bytes.fromhex(text)
    try:
        key = b64decode(text, validate=True)
    except ValueError:
        return None
    return key if len(key) in _SHARE_SIZES else None


def parse_static_key(raw: bytes) -> bytes:
    """Parse the key of a static seal: 32 bytes, raw, in hex or in base64. Raises KeysUnusableError."""
    if len(raw) == KEY_SIZE:
        return raw
    key = decode_key_text(decode_text(raw, "replace"))
    if key is None or len(key) != KEY_SIZE:
        raise KeysUnusableError("read the static key", "the key is not 32 bytes (raw, hex or base64)")
    return key


class KeyProblem(NamedTuple):
    """Why a text cannot be used as a key, and how to fix that."""

    #: "is still PGP-encrypted"
    description: str
    hint: str


def detect_file_encryption(raw: bytes) -> KeyProblem | None:
    """Return the problem if the whole file is encrypted in a known format, otherwise None."""
    text = decode_text(raw, "replace").encode().lstrip()
    if b"ENC[AES256_GCM," in text:
        description = "is still encrypted with SOPS"
        command = "sops -d FILE"
    elif _PGP_PACKET.match(raw):
        description = _PGP_ENCRYPTED
        command = "gpg -dq FILE"
    elif raw.startswith(_AGE_MAGIC):
        description = _AGE_ENCRYPTED
        command = "age -d -i IDENTITY FILE"
    elif header := next(filter(text.startswith, _ENCRYPTION_HEADERS), None):
        description, command = _ENCRYPTION_HEADERS[header]
    else:
        return None
    return KeyProblem(description, f"decrypt it into a pipe: {command} | bao-backup ... --unseal-keys -")


def detect_wrapped_key(word: str) -> KeyProblem | None:
    """Return the problem if a hex or base64 word holds an encrypted or encoded key, otherwise None."""
    for command, decode in (("xxd -r -p", bytes.fromhex), ("base64 -d", b64decode)):
        try:
            decoded = decode(word)
        except ValueError:
            continue
        if _PGP_PACKET.match(decoded):
            return KeyProblem(
                _PGP_ENCRYPTED, f"ask its holder to decrypt it: {command} < FILE | gpg -dq; echo"
            )
        if decoded.startswith(_AGE_MAGIC):
            return KeyProblem(
                _AGE_ENCRYPTED, f"ask its holder to decrypt it: {command} < FILE | age -d -i IDENTITY; echo"
            )
        candidates = re.findall(r"[A-Za-z0-9+/]{43,}=?", decode_text(decoded, "replace"))
        if any(decode_key_text(candidate) for candidate in candidates):
            hint = f"decode it once: {command} < FILE; echo. A complete Kubernetes Secret needs no decoding"
            return KeyProblem("is encoded twice", hint)
    return None
