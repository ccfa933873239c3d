"""An object in a store, as the store describes it."""

from __future__ import annotations

from datetime import datetime

from bao_backup.core.values import Value


class Stored(Value, frozen=True, kw_only=True):
    """An object as a store describes it."""

    key: str
    size: int
    modified: datetime
    etag: str | None = None
    version: str | None = None
    #: The end of the object's lock. Only for an object that was just sent, if the target sets locks.
    locked_until: datetime | None = None
    #: Whether it must be thawed before it can be read. Only `Store.list_tiers` tells.
    archived: bool = False
