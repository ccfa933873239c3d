"""Reads what a target's listing says about the health of a cluster, for `health` and the managers."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.selection import latest_candidates
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.run.settings import RunSettings
from bao_backup.flows.attestations.history import find_emptying_discard
from bao_backup.flows.catalog.latest import find_newest
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.storage.read import map_concurrently, read_receipt
from bao_backup.ports import Store


def observe_target(
    store: Store, backups: Sequence[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> ObservedTarget:
    """Find the newest good one of the listed `backups`, and the holds. Raises like `find_newest`."""
    newest, rejections = find_newest(store, backups, trusted, now)
    fork = describe_fork(store, backups)
    loss = describe_loss(store, backups)
    return ObservedTarget(backups, newest, rejections, fork=fork, loss=loss, signed=bool(trusted))


def without_neighbours(
    store: Store, target: ObservedTarget, cluster_id: str, trusted: Sequence[PublicKey], now: datetime
) -> ObservedTarget:
    """Return the target with the newest backup of the cluster `cluster_id`, if another's is newer.

    Nothing changes if that ID is unknown, or no backup has it: a refresh or a rebuild gives servers another
    ID. Raises like `find_newest`.
    """

    def read_id(key: str) -> str:
        with suppress(ObjectNotFoundError, ObjectArchivedError, VerificationError):
            return read_receipt(store, key).cluster.id
        return ""

    newest_id = read_id(target.newest.key) if cluster_id and target.newest else ""
    if newest_id == cluster_id or not newest_id:
        return target._replace(cluster_id=newest_id)
    candidates = list(latest_candidates(target.backups, now))
    ids = map_concurrently(read_id, [backup.key for backup in candidates])
    own = [backup for backup in candidates if ids[backup.key] == cluster_id]
    if not own:
        return target
    newest, rejections = find_newest(store, own, trusted, now)
    return target._replace(
        newest=newest,
        rejections=(*rejections, *target.rejections),
        cluster_id=cluster_id,
        neighbour=newest_id,
    )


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
