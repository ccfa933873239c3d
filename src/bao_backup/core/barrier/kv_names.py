"""Where a versioned KV engine stores the metadata of a name.

Each part of the name is encrypted by itself, always to the same text: with a key that is derived from the
parts before it (`EncryptedKeyStorageWrapper` and convergent encryption, version 3, of `sdk/helper/keysutil`).
"""

from __future__ import annotations

import hmac
import string
from base64 import b64encode

import msgspec

from bao_backup.core.barrier.aes_gcm import KEY_SIZE, NONCE_SIZE, AesGcm
from bao_backup.core.barrier.kv import METADATA

#: The record with the key of the names. It is stored before the metadata.
NAME_KEYS = b"archive/metadata"
_DIGITS = (string.digits + string.ascii_lowercase + string.ascii_uppercase).encode()


class _Key(msgspec.Struct):
    key: bytes | None = None


class _Archive(msgspec.Struct):
    keys: list[_Key]


def read_name_key(text: bytes) -> bytes | None:
    """The key in the decrypted record `NAME_KEYS`. None for other data, and if the engine has several."""
    try:
        keys = [each.key for each in msgspec.json.decode(text, type=_Archive).keys if each.key]
    except (ValueError, RecursionError):
        return None
    return keys[0] if len(keys) == 1 else None


def metadata_path(aes: AesGcm, key: bytes, folder: bytes, name: str) -> bytes:
    """The storage path of a name's metadata in the engine with this folder. Names below it begin with it."""
    context, parts = folder.split(b"/")[-2] + b"/" + METADATA[:-1], []
    secret = hmac.digest(bytes(KEY_SIZE), key, "sha256")  # HKDF (RFC 5869), for two keys
    for part in name.encode().split(b"/"):
        first = hmac.digest(secret, context + b"\1", "sha256")
        second = hmac.digest(secret, first + context + b"\2", "sha256")
        sealed = aes.encrypt(first, hmac.digest(second, part, "sha256")[:NONCE_SIZE], part)
        parts.append(_base62(b"1:" + b64encode(sealed)))
        context += b"/" + part
    return folder + METADATA + b"/".join(parts)


def _base62(data: bytes) -> bytes:
    number, digits = int.from_bytes(data, "big"), bytearray()
    while number:
        number, digit = divmod(number, len(_DIGITS))
        digits.append(_DIGITS[digit])
    return bytes(reversed(digits))
