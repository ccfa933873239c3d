"""Finds the restores that a new backup has to announce."""

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.receipt import Receipt
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.restore.announcement import describe_own_restores, recent_records
from bao_backup.core.run.settings import Audience, RunSettings
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.attestations.restores import read_restores
from bao_backup.flows.retention.continuity import MAX_RECEIPTS
from bao_backup.flows.storage.read import Readable, read_receipt


def describe_new_restores(
    store: Readable,
    settings: RunSettings,
    receipt: Receipt,
    objects: Sequence[Stored],
    backups: Sequence[StoredBackup],
) -> tuple[str, ...]:
    """Return a warning for each restore of the new backup's servers that its audience has not heard of.

    `objects` is the folder's listing, and `backups` its catalog. Without a recent restore, this costs no
    request.
    """
    earlier = [backup for backup in good_backups(backups) if backup.key != receipt.key]
    records = recent_records(objects, settings.prefix, next(iter(earlier), None))
    if not records:
        return ()
    announcing = (
        backup
        for backup in islice(earlier, MAX_RECEIPTS)
        if _has_announced(store, backup, receipt, settings.audience)
    )
    last = next(announcing, None)
    news = (name for name, stored_at in records.items() if last is None or stored_at >= last.modified)
    return describe_own_restores(read_restores(store, news), receipt.snapshot.servers)


def _has_announced(store: Readable, backup: StoredBackup, new: Receipt, audience: Audience) -> bool:
    """Whether the run of an earlier backup has told this audience of the restores before it.

    A backup by hand, which people take after a restore, tells no receiver. Nor does a neighbour's.
    """
    if audience is not Audience.RECEIVERS:
        return audience is Audience.TERMINAL
    with suppress(StorageError, VerificationError):
        receipt = read_receipt(store, backup.key)
        addresses = {server.address for server in new.snapshot.servers}
        is_own = not addresses.isdisjoint(server.address for server in receipt.snapshot.servers)
        return is_own and not receipt.unannounced
    return False
