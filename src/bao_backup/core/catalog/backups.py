"""A backup in the catalogue, its trigger, and the levels of verification."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from enum import StrEnum

from bao_backup.core.catalog.names import short_name
from bao_backup.core.values import Moment, Value

#: A backup is stored after its slot. Clocks differ a little. If a key's time is further ahead of the object's
#: own time, a wrong clock made the key, or somebody planted it.
LATEST_SLOT = timedelta(hours=1)


#: The end of a pin without an end.
FOREVER = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)


class Trigger(StrEnum):
    """The reason for a run."""

    SCHEDULED = "Scheduled"
    MANUAL = "Manual"
    PRE_UPGRADE = "PreUpgrade"
    #: The safety backup before a restore.
    PRE_RESTORE = "PreRestore"


class VerifyLevel(StrEnum):
    """How the stored object is checked after the upload (`spec.backup.verify`)."""

    HEAD = "Head"
    FULL = "Full"


class KeysState(StrEnum):
    """Whether the keys that opened the last proven backup also open another backup."""

    COVERED = "Covered"
    #: The unseal keys were changed between the two backups.
    REKEYED = "Rekeyed"
    #: The keys were right, but some records could not be decrypted.
    UNREADABLE = "Unreadable"


class KeysProof(Value, frozen=True, kw_only=True):
    """The result of the last `prove` on another backup."""

    state: KeysState
    #: The time of the last `prove`, and the backup that it opened.
    time: Moment
    key: str


class StoredBackup(Value, frozen=True, kw_only=True):
    """One of our `.snap` objects, as a single LIST shows it."""

    key: str
    #: The slot, in UTC, from the key.
    taken: datetime
    size: int
    modified: datetime
    #: Whether the backup has a receipt, and no reading since found it damaged.
    proven: bool
    #: The class prefix before the timestamp, e.g. "pre-upgrade". Empty for ordinary backups.
    kind: str = ""
    #: Its receipt is there, and the backup itself is gone.
    lost: bool = False
    #: It has a receipt, but `verify` or `scrub` found that its data is damaged.
    damaged: bool = False
    #: It is in an archive tier, and must be thawed first. Only a listing with tiers tells.
    archived: bool = False
    #: It holds far less than the backup before it. Until somebody accepts that, retention drops no older one.
    shrunk: bool = False
    #: Its Raft index is behind the previous backup's. Until somebody accepts that, retention drops nothing.
    forked: bool = False
    #: This target took it as a fallback, so the other targets get their copies from here.
    taken_by_fallback: bool = False
    #: It came from a fallback target without a trusted signature, so it justifies no deletion.
    relayed: bool = False
    #: The times at which every stored byte was read again and was right, the oldest first.
    verified: tuple[datetime, ...] = ()
    #: The times at which `prove` opened the whole backup, the oldest first.
    opened: tuple[datetime, ...] = ()
    #: Retention does not delete the backup before this time.
    pinned_until: datetime | None = None
    #: The keys of all statements about the backup, except the receipt.
    attestations: tuple[str, ...] = ()
    #: The keys of objects beside it whose kind this version does not know. Retention keeps it then.
    unknown: tuple[str, ...] = ()

    @property
    def misdated(self) -> bool:
        """Whether the key names a time well after the object was stored: it never counts as newest."""
        return self.taken - self.modified > LATEST_SLOT

    @property
    def marked(self) -> bool:
        """Whether it does not continue the backups before it, and waits for `accept`."""
        return self.shrunk or self.forked

    @property
    def id(self) -> str:
        """The ID that `list` shows."""
        return short_name(self.key)

    @property
    def good(self) -> bool:
        """Whether it may count, as far as one LIST tells: it is proven, and its date is possible."""
        return self.proven and not self.misdated
