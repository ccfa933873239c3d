"""Reads what a target's listing says about the health of a cluster, for `health` and the managers."""

from collections.abc import Sequence
from datetime import datetime

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.run.settings import RunSettings
from bao_backup.flows.attestations.history import find_emptying_discard
from bao_backup.flows.catalog.find import find_newest
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.storage.read import read_receipt
from bao_backup.ports import Store


def observe_target(
    store: Store, backups: Sequence[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> ObservedTarget:
    """Find the newest good one of the listed `backups`, and the holds. Raises like `find_newest`."""
    newest, rejections = find_newest(store, backups, trusted, now)
    fork = describe_fork(store, backups)
    loss = describe_loss(store, backups)
    return ObservedTarget(backups, newest, rejections, fork=fork, loss=loss, signed=bool(trusted))


def list_newest(
    store: Store, settings: RunSettings, trusted: Sequence[PublicKey], now: datetime
) -> TargetListing:
    """Find the newest good backup in `store`, the target of these settings. Raises like `find_newest`."""
    objects = list(store.list(settings.prefix))
    backups = build_catalog(objects, settings.prefix)
    backup, _ = find_newest(store, backups, trusted, now)
    if backup is None:
        is_empty = all(stored.lost for stored in backups) and not (
            find_emptying_discard(store, settings.prefix, objects)
        )
        return TargetListing(place=settings.target.canonical_place, is_empty=is_empty)
    receipt = read_receipt(store, backup.key)
    newest = LastGoodBackup(
        time=receipt.finished or backup.taken,
        key=backup.key,
        size=receipt.plain.size,
        cluster_id=receipt.cluster.id,
    )
    return TargetListing(place=settings.target.canonical_place, newest=newest)
