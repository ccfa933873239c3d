"""A backup in the catalog, its trigger, and the levels of verification."""

from datetime import UTC, datetime, timedelta
from enum import StrEnum

from bao_backup.core.catalog.names import display_id
from bao_backup.core.values import Moment, Value

#: How far the time in a key may be ahead of the object's modification time. A backup is stored after its
#: slot, but clocks differ a little. A key that is further ahead comes from a wrong clock, or was planted.
MAX_SLOT_SKEW = timedelta(hours=1)


#: The expiry of a pin that never expires.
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
    """Whether the unseal keys that the last `prove` used on one backup also open another backup."""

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
    """A backup and its state, as far as the store's listing shows them."""

    key: str
    #: The slot, in UTC, from the key.
    taken: datetime
    size: int
    modified: datetime
    #: Whether the backup has a receipt, and no later verification found it damaged.
    proven: bool
    #: The class prefix before the timestamp, e.g. "pre-upgrade". Empty for ordinary backups.
    kind: str = ""
    #: The receipt exists, but the snapshot object is missing.
    lost: bool = False
    #: It has a receipt, but `verify` or `scrub` found that its data is damaged.
    damaged: bool = False
    #: It is in an archive tier, and must be thawed first. Set only if the listing includes tiers.
    archived: bool = False
    #: It holds far less than the backup before it. Until somebody accepts that, retention drops no older one.
    shrunk: bool = False
    #: Its Raft index is behind the previous backup's. Until somebody accepts that, retention drops nothing.
    forked: bool = False
    #: This target took it as a fallback, so the other targets get their copies from here.
    taken_by_fallback: bool = False
    #: It came from a fallback target without a trusted signature, so it justifies no deletion.
    relayed: bool = False
    #: The times at which every stored byte was read back and verified, oldest first.
    verified: tuple[datetime, ...] = ()
    #: The times at which `prove` opened the whole backup, the oldest first.
    opened: tuple[datetime, ...] = ()
    #: Retention does not delete the backup before this time.
    pinned_until: datetime | None = None
    #: The keys of the backup's attestations, without the receipt.
    attestations: tuple[str, ...] = ()
    #: The keys of companion objects of a kind unknown to this version. Retention keeps such a backup.
    unknown: tuple[str, ...] = ()
    #: When the snapshot was taken, if that was well after the slot. Set only where the receipt was read.
    taken_late: datetime | None = None

    @property
    def real_time(self) -> datetime:
        """When the snapshot was taken, as far as known. For tables and time filters, never for retention."""
        return self.taken_late or self.taken

    @property
    def misdated(self) -> bool:
        """Whether the key names a time well after the object was stored: it never counts as newest."""
        return self.taken - self.modified > MAX_SLOT_SKEW

    @property
    def marked(self) -> bool:
        """Whether the backup has a `shrunk` or `forked` mark, which stays until `accept`."""
        return self.shrunk or self.forked

    @property
    def id(self) -> str:
        """The ID that `list` shows."""
        return display_id(self.key)

    @property
    def good(self) -> bool:
        """Whether the backup may count, based on the listing alone: it is proven and not misdated."""
        return self.proven and not self.misdated

    def is_pinned(self, now: datetime) -> bool:
        """Whether the backup has a pin that has not expired."""
        return self.pinned_until is not None and self.pinned_until > now
