"""Decodes single keys in hex or base64. `key_files` finds them in files."""

from __future__ import annotations

import re
from base64 import b64decode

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
