"""The newest good backup in a target, as a run reports it and a manager remembers it."""

from bao_backup.core.values import Moment, Value


class LastGoodBackup(Value, frozen=True, kw_only=True):
    """The backup that a restore of `latest` would choose."""

    #: When it was stored.
    time: Moment
    key: str
    size: int
    #: Empty if it is unknown.
    cluster_id: str = ""


class TargetListing(Value, frozen=True, kw_only=True):
    """What a listing of one target showed."""

    #: The target's `canonical_place`.
    place: str
    #: None: the target has no good backup.
    newest: LastGoodBackup | None = None
    #: Whether it has no backup at all, good or not, and `discard` did not delete the last one.
    is_empty: bool = False
