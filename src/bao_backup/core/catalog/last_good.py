"""The newest good backup in a target, as a run reports it and a manager remembers it."""

from __future__ import annotations

from bao_backup.core.values import Moment, Value


class LastGoodBackup(Value, frozen=True, kw_only=True):
    """The backup that a restore of `latest` would choose."""

    #: When it was stored.
    time: Moment
    key: str
    size: int
