"""Builds the catalog from the objects of one LIST: backups with their states, attestations and clusters."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime, timedelta

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import (
    AttestationName,
    attestation_key,
    backup_key_of_companion,
    backup_key_of_receipt,
    is_object_name,
    parse_attestation_key,
    parse_key,
    plain_key,
)
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Value

#: Modification times closer than this belong to the same write. Some stores report an object's time in whole
#: seconds, but more precisely in a LIST.
MTIME_TOLERANCE = timedelta(seconds=2)


class ClusterBackups(Value, frozen=True, kw_only=True):
    """One cluster's backups from a LIST, newest first. There is at least one."""

    #: The folders before the namespace, without surrounding slashes.
    path_prefix: str
    namespace: str
    cluster: str
    backups: tuple[StoredBackup, ...]


def build_catalog(objects: Iterable[Stored], prefix: str) -> tuple[StoredBackup, ...]:
    """Find the backups among the objects of one LIST, newest first. Other objects are ignored.

    A backup is proven if its receipt is among the objects.
    """
    return _backups_by_folder(objects, lambda folder: folder == prefix).get(prefix, ())


def build_cluster_catalogs(objects: Iterable[Stored], path_prefix: str) -> tuple[ClusterBackups, ...]:
    """Group the backups in a listing of `path_prefix` by cluster.

    The clusters directly below `path_prefix` come first, sorted by namespace and name. Clusters in deeper
    folders follow, each with its own, longer path prefix.
    """
    by_folder = _backups_by_folder(
        objects, lambda folder: _split_cluster_folder(folder, path_prefix) is not None
    )
    clusters = []
    for folder, backups in by_folder.items():
        parts = _split_cluster_folder(folder, path_prefix)
        if parts is not None:
            folder_prefix, namespace, name = parts
            clusters.append(
                ClusterBackups(path_prefix=folder_prefix, namespace=namespace, cluster=name, backups=backups)
            )
    by_name = sorted(clusters, key=lambda cluster: (cluster.path_prefix, cluster.namespace, cluster.cluster))
    return tuple(sorted(by_name, key=lambda cluster: cluster.path_prefix != path_prefix))


def _split_cluster_folder(folder: str, path_prefix: str) -> tuple[str, str, str] | None:
    """Split a folder into path prefix, namespace and cluster.

    Returns None unless it is a cluster's folder at or below `path_prefix`.
    """
    parent, _, cluster = folder.rpartition("/")
    folder_prefix, _, namespace = parent.rpartition("/")
    is_below_prefix = not path_prefix or f"{folder_prefix}/".startswith(f"{path_prefix}/")
    if is_below_prefix and is_object_name(namespace) and is_object_name(cluster):
        return folder_prefix, namespace, cluster
    return None


def _backups_by_folder(
    objects: Iterable[Stored], include_folder: Callable[[str], bool]
) -> dict[str, tuple[StoredBackup, ...]]:
    """Build the catalog of each folder that `include_folder` accepts: its backups, newest first.

    A single pass sorts the objects into snapshots, receipts, attestations and unknown companion objects. A
    receipt without a snapshot becomes a lost backup.
    """
    by_folder: dict[str, list[StoredBackup]] = {}
    receipts: dict[str, Stored] = {}
    attestations: dict[str, list[AttestationName]] = {}
    unknown_companions: dict[str, list[str]] = {}
    is_included: dict[str, bool] = {}
    for stored in objects:
        folder = stored.key.rpartition("/")[0]
        if folder not in is_included:
            is_included[folder] = include_folder(folder)
        if not is_included[folder]:
            continue
        if (name := parse_key(stored.key, folder)) is not None:
            backup = StoredBackup(
                key=stored.key,
                taken=name.taken,
                size=stored.size,
                modified=stored.modified,
                proven=False,
                kind=name.kind,
                archived=stored.archived,
            )
            by_folder.setdefault(folder, []).append(backup)
        elif (key := backup_key_of_receipt(stored.key)) is not None:
            receipts[key] = stored
        elif (attestation := parse_attestation_key(stored.key)) is not None:
            attestations.setdefault(attestation.backup, []).append(attestation)
        elif (key := backup_key_of_companion(stored.key)) is not None:
            unknown_companions.setdefault(key, []).append(stored.key)
    for backups in by_folder.values():
        # Some tools create an empty object for each folder. Without the size, "<backup>.snap/" would look
        # like a backup.
        backups[:] = [
            replace(backup, unknown=tuple(unknown_companions[backup.key]))
            if backup.key in unknown_companions
            else backup
            for backup in backups
            if backup.size or backup.key in receipts
        ]
    snapshot_keys = {backup.key for backups in by_folder.values() for backup in backups}
    for key in receipts.keys() - snapshot_keys:
        _add_lost_backup(by_folder, key, receipts[key].modified)
    return {
        folder: _sorted_with_states(backups, receipts, attestations)
        for folder, backups in by_folder.items()
        if backups
    }


def _sorted_with_states(
    backups: list[StoredBackup], receipts: dict[str, Stored], attestations: dict[str, list[AttestationName]]
) -> tuple[StoredBackup, ...]:
    """Return the backups newest first, with the state that their receipts and attestations give them."""
    result = []
    for backup in sorted(backups, key=age_sort_key, reverse=True):
        if backup.key in receipts or backup.key in attestations:
            has_receipt = not backup.lost and backup.key in receipts
            result.append(_with_attestations(backup, has_receipt, attestations.get(backup.key, [])))
        else:
            result.append(backup)
    return tuple(result)


def _add_lost_backup(by_folder: dict[str, list[StoredBackup]], key: str, modified: datetime) -> None:
    """Add a lost backup for a receipt whose snapshot object is missing."""
    folder = key.rpartition("/")[0]
    if (name := parse_key(key, folder)) is not None:
        lost = StoredBackup(
            key=key, taken=name.taken, size=0, modified=modified, proven=False, kind=name.kind, lost=True
        )
        by_folder.setdefault(folder, []).append(lost)


def _with_attestations(
    backup: StoredBackup, has_receipt: bool, attestations: list[AttestationName]
) -> StoredBackup:
    """Return the backup with its state filled in: its marks, its pin, and the times of its checks.

    The key of an attestation contains its kind and time, so no attestation has to be read.
    """
    times_by_kind: dict[str, list[datetime]] = {}
    for attestation in attestations:
        times_by_kind.setdefault(attestation.kind, []).append(attestation.moment)
    verified = tuple(sorted(times_by_kind.get("verified", ())))
    damaged = has_receipt and not all(
        _is_damage_mark_outdated(mark_time, backup, verified)
        for mark_time in times_by_kind.get("damaged", ())
    )
    return replace(
        backup,
        proven=has_receipt and not damaged,
        damaged=damaged,
        shrunk="shrunk" in times_by_kind,
        forked="forked" in times_by_kind,
        taken_by_fallback="fallback" in times_by_kind,
        relayed="relayed" in times_by_kind,
        verified=verified,
        opened=tuple(sorted(times_by_kind.get("opened", ()))),
        pinned_until=max(times_by_kind.get("pinned", ()), default=None),
        attestations=tuple(attestation_key(*attestation) for attestation in attestations),
    )


def _is_damage_mark_outdated(
    mark_time: datetime, backup: StoredBackup, verified_times: Sequence[datetime]
) -> bool:
    """Whether the object was rewritten after it was marked as damaged, and has been verified since.

    A later time alone proves no repair: `cp -r` and the move of a bucket give the same bytes a new time.
    """
    written = backup.modified.replace(microsecond=0)
    return backup.modified - mark_time >= MTIME_TOLERANCE and any(
        moment >= written for moment in verified_times
    )


def find_forms(backups: Iterable[StoredBackup], key: str) -> Iterator[StoredBackup]:
    """Yield the backup `key` in each form that a target has: plain, encrypted, or both as twins."""
    return (backup for backup in backups if plain_key(backup.key) == plain_key(key))


def is_broken(backup: StoredBackup) -> bool:
    """Whether the backup is marked as damaged, or lost."""
    return backup.damaged or backup.lost


def count_damaged(backups: Iterable[StoredBackup]) -> int:
    """Count the backups that are marked as damaged, or lost."""
    return sum(is_broken(backup) for backup in backups)


def age_sort_key(backup: StoredBackup) -> tuple[datetime, datetime, str]:
    """Return the key that sorts backups oldest first: by slot, then by modification time."""
    return backup.taken, backup.modified, backup.key
