"""A target whose backups get marks, pins and releases without a run. A backup is named by its hour."""

from datetime import UTC, datetime, timedelta

from tests.fakes.store import MemoryStore
from tests.flows.site import PREFIX

from bao_backup.core.attestations.predicates import ForkedBackup, ForkSide, ShrunkBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, pin_key, receipt_key, stored_key
from bao_backup.core.errors.storage import ObjectLockedError
from bao_backup.core.snapshot.inventory_diff import AreaChange
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.retention.release import release_hold

NOW = datetime(2026, 1, 2, microsecond=250_000, tzinfo=UTC)
DIGEST = "0" * 64


def at(hour):
    """Return this hour of the day before `NOW`."""
    return datetime(2026, 1, 1, tzinfo=UTC) + timedelta(hours=hour)


class ObjectHoldStore(MemoryStore):
    """Exempts an object as Google Cloud Storage does: only forever, with a hold that blocks its deletion."""

    def exempt(self, key, until):
        return until in (None, FOREVER) and super().exempt(key, until)

    def delete(self, key):
        if key in self.exempted:
            raise ObjectLockedError(f"delete {key}", "it has an object hold")
        super().delete(key)


class HeldTarget:
    """A store with backups of the hours 0 to 5. Their snapshots and receipts are placeholders."""

    def __init__(self, store_type=MemoryStore, *, encrypted=False):
        self.store = store_type(now=lambda: NOW)
        self.encrypted = encrypted
        for hour in range(6):
            self.store.create(self.key(hour), b"snapshot")
            self.store.create(receipt_key(self.key(hour)), b"{}")

    def key(self, hour):
        return stored_key(backup_key(PREFIX, at(hour), f"{hour:08x}"), encrypted=self.encrypted)

    def name(self, hour):
        return self.key(hour).rpartition("/")[2]

    def backups(self):
        return build_catalog(self.store.list(PREFIX), PREFIX)

    def backup(self, hour):
        (backup,) = (backup for backup in self.backups() if backup.key == self.key(hour))
        return backup

    def objects(self, *kinds):
        """Return the keys of the attestations or pins of these kinds."""
        keys = (stored.key for stored in self.store.list(PREFIX))
        return [key for key in keys if any(f".{kind}-" in key for kind in kinds)]

    def holds(self):
        """Return the keys of all marks and pins."""
        return set(self.objects("shrunk", "forked", "pinned"))

    def body(self, key):
        return b"".join(self.store.get(key))

    def overwrite(self, key, body):
        self.store.delete(key)
        self.store.create(key, body)

    def shrink(self, hour, *, since, lost=600, restore=None):
        """Mark that a mount lost `lost` of its 1,000 entries. Returns the mark's key."""
        area = AreaChange(
            name="logical/kv", entries_before=1000, entries_after=1000 - lost, size_before=9, size_after=1
        )
        mark = ShrunkBackup(time=at(hour), previous=self.key(since), areas=(area,), restore=restore, tool="")
        return attest(self.store, AttestationKind.SHRUNK, self.key(hour), DIGEST, mark)

    def fork(self, hour, *, since):
        """Mark a fork, and return the mark's key."""
        before, after = (ForkSide(index=index, term=1, servers=()) for index in (100, 40))
        mark = ForkedBackup(time=at(hour), previous=self.key(since), before=before, after=after, tool="")
        return attest(self.store, AttestationKind.FORKED, self.key(hour), DIGEST, mark)

    def pin(self, hour, until=FOREVER, body=b"{}"):
        """Pin a backup, and return the pin's key."""
        return self.store.create(pin_key(self.key(hour), until), body).key

    def release(self, hour, kind, *, by="alice", reason="", now=NOW, signing_key=None):
        """Run `accept` or `unpin` in this target alone, and return the warning."""
        return release_hold(
            self.store, self.backup(hour), kind, by=by, reason=reason, now=now, signing_key=signing_key
        )
