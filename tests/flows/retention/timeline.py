"""A target whose backups have given times, sizes and Raft indexes. No snapshot is taken, so it is fast."""

from datetime import timedelta
from functools import cache

from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.site import EARLIER, PREFIX, SLOT, Site

from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import Encryption, encode_receipt
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageDeniedError
from bao_backup.core.snapshot.contents import Area, Inventory
from bao_backup.flows.attestations.signatures import sign_receipt
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.retention.release import release_hold
from bao_backup.flows.storage.read import read_receipt

BODY = b"snapshot"


def hour(number):
    """Return the time `number` hours after the first slot."""
    return SLOT + timedelta(hours=number)


@cache
def _real_receipt():
    return read_receipt(Site().store, EARLIER)


def receipt_for(slot, entries=40, cluster="old", *, streamed=None, index=100, kind="", **changes):
    """Return the receipt of a backup. Times are hours. By default, the stream starts at the slot.

    `entries` is the size of the only mount, or maps the names of mounts to their sizes.
    """
    real = _real_receipt()
    time = hour(slot if streamed is None else streamed)
    mounts = entries if isinstance(entries, dict) else {"logical/a": entries}
    areas = tuple(Area(name=name, entries=count, size=count) for name, count in mounts.items())
    fields = {
        "key": backup_key(PREFIX, hour(slot), f"{index:04x}{sum(mounts.values()):04x}", kind),
        "size": len(BODY),
        "slot": hour(slot),
        "started": time,
        "stream_started": time,
        "finished": time,
        "cluster": replace(real.cluster, id=cluster),
        "snapshot": replace(real.snapshot, index=index),
        "inventory": Inventory(entries=sum(mounts.values()), size=9, areas=areas, parts=(), kinds={}),
        "compared": True,
    }
    return replace(real, **{**fields, **changes})


def encrypted(receipt):
    """Return the receipt of the backup's encrypted copy."""
    encryption = Encryption(recipients=(), snapshot_size=receipt.size, snapshot_sha256=receipt.sha256)
    return replace(receipt, key=f"{receipt.key}.age", size=receipt.size + 200, encryption=encryption)


class Timeline:
    """A target in memory, whose clock follows the backups that arrive."""

    def __init__(self):
        self.now = SLOT
        self.bucket = MemoryStore(now=lambda: self.now)
        #: The bucket, with the faults of `spoil`.
        self.store = self.bucket
        #: The percentage of its entries that a mount may lose without a mark.
        self.percent = 50
        self.signing_key = None
        #: The comparison that the last `back_up` made.
        self.watch = None

    def put(self, receipt):
        """Store a backup without comparing it, and return its key."""
        self.now = max(self.now, receipt.finished or receipt.slot) + timedelta(seconds=1)
        self.bucket.create(receipt.key, BODY.ljust(receipt.size))
        if self.signing_key:
            sign_receipt(self.bucket, receipt, (), self.signing_key)
        self.bucket.create(receipt_key(receipt.key), encode_receipt(receipt))
        return receipt.key

    def back_up(self, *args, **kwargs):
        """Compare and store a backup as a run does, and return its key. See `receipt_for`."""
        self.watch = InventoryWatch(self.store, PREFIX, self.percent)
        return self.put(self.watch.compare(receipt_for(*args, **kwargs)))

    def backups(self):
        """Return the backups, newest first."""
        return build_catalog(self.bucket.list(PREFIX), PREFIX)

    def backup(self, key):
        return next(backup for backup in self.backups() if backup.key == key)

    def marked(self):
        """Return the keys of the shrunk or forked backups, oldest first."""
        return [backup.key for backup in reversed(self.backups()) if backup.marked]

    def accept(self, key):
        accepted = AttestationKind.ACCEPTED
        release_hold(self.bucket, self.backup(key), accepted, by="ada", reason="intended", now=self.now)

    def spoil(self, key, how):
        """Make an object unreadable. It stays in the listing, even if it has "vanished" since."""
        errors = {"denied": StorageDeniedError, "vanished": ObjectNotFoundError}
        if how == "archived":
            self.bucket.archived.add(key)
        elif how == "invalid":
            self.bucket.delete(key)
            self.bucket.create(key, b"{}")
        else:
            self.store = FaultyStore(self.store, [Fault("get", errors[how]("read", how), key=key, times=100)])
