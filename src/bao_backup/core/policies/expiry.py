"""Expiry by a store's own lifecycle rules."""

from __future__ import annotations

from bao_backup.core.values import Value

#: The file with the rules.
JSON = "lifecycle.json"


class Expiry(Value, frozen=True, kw_only=True):
    """Objects with this key prefix expire after this number of days."""

    id: str
    prefix: str
    days: int
    #: Only objects with `EXPIRY_TAG`, so that pinned backups stay.
    tagged: bool = False
