"""Other ways to write a value, where they are unambiguous. The reader and the CRD accept the same ones."""

from __future__ import annotations

import re
from decimal import Decimal

#: Units of a size. "10M" and "10Mb" are missing: tools disagree on the first, and the second may be bits.
_BYTES = {
    "B": 1,
    "kB": 1000,
    **{f"{letter}B": 1000**power for power, letter in enumerate("KMGT", 1)},
    **{f"{letter}i{end}": 1024**power for power, letter in enumerate("KMGT", 1) for end in ("B", "")},
}
#: For Python and RE2.
SIZE_PATTERN = r"^([0-9]{1,15}(?:\.[0-9]{1,6})?) ?(B|kB|[KMGT](?:B|iB|i))$"
_BRAND_NAMES = {"approle": "AppRole", "userpass": "UserPass"}


def bytes_of(value: object) -> object:
    """The bytes of a size such as "10MiB". Any other value is returned as it is."""
    found = re.fullmatch(SIZE_PATTERN, value) if isinstance(value, str) else None
    return int(Decimal(found[1]) * _BYTES[found[2]]) if found else value


def spellings_of(choice: str) -> tuple[str, ...]:
    """The choice itself, then its other usual cases: "gcs", "GCS", "Gcs"."""
    own = str(choice)
    return tuple(dict.fromkeys((own, own.lower(), own.upper(), own.capitalize(), _BRAND_NAMES.get(own, own))))
