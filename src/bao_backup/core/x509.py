"""Reads the period of validity of certificates, and nothing else (RFC 5280, section 4.1).

The standard library cannot read a certificate's file, and runs do not load `cryptography`.
"""

from __future__ import annotations

import re
from base64 import b64decode
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

_PEM = re.compile(r"-----BEGIN (?:TRUSTED )?CERTIFICATE-----([^-]*)-----END")
_VERSION, _UTC_TIME = 0xA0, 0x17


class Validity(NamedTuple):
    """The first and the last moment at which a certificate is valid."""

    start: datetime
    end: datetime


def validities(pem: str) -> tuple[Validity, ...]:
    """The periods of the certificates in a text, in their order. Malformed ones are left out."""
    found = []
    for body in _PEM.findall(pem):
        with suppress(ValueError, IndexError):
            (_, certificate), *_ = _elements(b64decode(body))
            fields = [value for tag, value in _elements(_elements(certificate)[0][1]) if tag != _VERSION]
            # Serial number, algorithm and issuer come first.
            start, end = (_time(*each) for each in _elements(fields[3]))
            found.append(Validity(start, end))
    return tuple(found)


def _elements(der: bytes) -> list[tuple[int, bytes]]:
    """The tags and contents of consecutive DER elements."""
    found, at = [], 0
    while at < len(der):
        tag, size, at = der[at], der[at + 1], at + 2
        if size > 0x7F:
            size, at = int.from_bytes(der[at : at + size - 0x80]), at + size - 0x80
        found.append((tag, der[at : at + size]))
        at += size
    return found


def _time(tag: int, content: bytes) -> datetime:
    text = content.decode("ascii")
    if tag == _UTC_TIME:
        text = ("19" if text >= "50" else "20") + text
    return datetime.fromisoformat(f"{text[:8]}T{text[8:14]}Z")
