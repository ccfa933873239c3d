"""Decodes single keys in hex or base64. `key_files` finds them in files."""

from __future__ import annotations

import re
from base64 import b64decode

from bao_backup.core.barrier.aes_gcm import KEY_SIZE
from bao_backup.core.decoding import decode_text
from bao_backup.core.errors.keys import KeysUnusableError

_HEX = re.compile(r"(?:[0-9a-fA-F]{2})+")
_SHARE_SIZES = (KEY_SIZE, KEY_SIZE + 1)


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


def read_static_key(raw: bytes) -> bytes:
    """The key of a static seal: 32 bytes as they are, in hex or in base64. Raises KeysUnusableError."""
    if len(raw) == KEY_SIZE:
        return raw
    key = decode_key_text(decode_text(raw, "replace"))
    if key is None or len(key) != KEY_SIZE:
        raise KeysUnusableError("read the static key", "it is not 32 bytes, raw or in hex or base64")
    return key
