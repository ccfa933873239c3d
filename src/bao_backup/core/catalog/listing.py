"""Finds the backups among the objects of one LIST, with their states, statements and clusters."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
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
)
from bao_backup.core.storage.objects import Stored
from bao_backup.core.values import Value

#: Some stores report an object's time in whole seconds, but more precisely in a LIST.
SAME_OBJECT = timedelta(seconds=2)


class ClusterBackups(Value, frozen=True, kw_only=True):
    """One cluster's backups from a LIST, newest first. There is at least one."""

    #: The folders before the namespace, without surrounding slashes.
    path_prefix: str
    namespace: str
    cluster: str
    backups: tuple[StoredBackup, ...]


def catalogue(objects: Iterable[Stored], prefix: str) -> tuple[StoredBackup, ...]:
    """Find the backups among the objects of one LIST, newest first. Other objects are ignored.

    A backup is proven if its receipt is among the objects.
    """
    return _backups_by_folder(objects, lambda folder: folder == prefix).get(prefix, ())


def catalogue_of_all(objects: Iterable[Stored], path_prefix: str) -> tuple[ClusterBackups, ...]:
    """The backups of every cluster among the objects of one LIST of `path_prefix`, by their names.

    A deeper folder may belong to a longer path prefix. It is returned with that prefix, after those of
    `path_prefix` itself.
    """
    found = _backups_by_folder(objects, lambda folder: _split(folder, path_prefix) is not None)
    clusters = [
        ClusterBackups(path_prefix=names[0], namespace=names[1], cluster=names[2], backups=backups)
        for folder, backups in found.items()
        if (names := _split(folder, path_prefix)) is not None
    ]
    own_first = sorted(clusters, key=lambda each: (each.path_prefix, each.namespace, each.cluster))
    return tuple(sorted(own_first, key=lambda each: each.path_prefix != path_prefix))


def _split(folder: str, path_prefix: str) -> tuple[str, str, str] | None:
    """Path prefix, namespace and cluster of a folder at or below `path_prefix`. None if it has none."""
    before, _, cluster = folder.rpartition("/")
    before, _, namespace = before.rpartition("/")
    below = not path_prefix or f"{before}/".startswith(f"{path_prefix}/")
    return (before, namespace, cluster) if below and all(map(is_object_name, (namespace, cluster))) else None


def _backups_by_folder(
    objects: Iterable[Stored], wanted: Callable[[str], bool]
) -> dict[str, tuple[StoredBackup, ...]]:
    """Folder -> its backups, newest first. Goes through the objects once."""
    named: dict[str, list[StoredBackup]] = {}
    receipts: dict[str, Stored] = {}
    attested: dict[str, list[AttestationName]] = {}
    unknown: dict[str, list[str]] = {}
    known: dict[str, bool] = {}
    for stored in objects:
        folder = stored.key.rpartition("/")[0]
        if folder not in known:
            known[folder] = wanted(folder)
        if not known[folder]:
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
            named.setdefault(folder, []).append(backup)
        elif (key := backup_key_of_receipt(stored.key)) is not None:
            receipts[key] = stored
        elif (attestation := parse_attestation_key(stored.key)) is not None:
            attested.setdefault(attestation.backup, []).append(attestation)
        elif (key := backup_key_of_companion(stored.key)) is not None:
            unknown.setdefault(key, []).append(stored.key)
    for backups in named.values():
        # Some tools create an empty object for each folder. Without the size, "<backup>.snap/" would look
        # like a backup.
        backups[:] = [
            replace(backup, unknown=tuple(unknown[backup.key])) if backup.key in unknown else backup
            for backup in backups
            if backup.size or backup.key in receipts
        ]
    for key in receipts.keys() - {backup.key for backups in named.values() for backup in backups}:
        _add_lost(named, key, receipts[key].modified)
    return {
        folder: tuple(
            _with_statements(backup, not backup.lost and backup.key in receipts, attested.get(backup.key, []))
            if backup.key in receipts or backup.key in attested
            else backup
            for backup in sorted(backups, key=age_order, reverse=True)
        )
        for folder, backups in named.items()
        if backups
    }


def _add_lost(named: dict[str, list[StoredBackup]], key: str, modified: datetime) -> None:
    """Add the backups of receipts whose object is missing."""
    folder = key.rpartition("/")[0]
    if (name := parse_key(key, folder)) is not None:
        lost = StoredBackup(
            key=key, taken=name.taken, size=0, modified=modified, proven=False, kind=name.kind, lost=True
        )
        named.setdefault(folder, []).append(lost)


def _with_statements(backup: StoredBackup, receipt: bool, attested: list[AttestationName]) -> StoredBackup:
    times: dict[str, list[datetime]] = {}
    for each in attested:
        times.setdefault(each.what, []).append(each.moment)
    verified = tuple(sorted(times.get("verified", ())))
    damaged = receipt and not all(_is_outdated(each, backup, verified) for each in times.get("damaged", ()))
    return replace(
        backup,
        proven=receipt and not damaged,
        damaged=damaged,
        shrunk="shrunk" in times,
        forked="forked" in times,
        taken_by_fallback="fallback" in times,
        relayed="relayed" in times,
        verified=verified,
        opened=tuple(sorted(times.get("opened", ()))),
        pinned_until=max(times.get("pinned", ()), default=None),
        attestations=tuple(attestation_key(*each) for each in attested),
    )


def _is_outdated(damaged: datetime, backup: StoredBackup, verified: Sequence[datetime]) -> bool:
    """Whether the object was written after the one that was found damaged, and verified since.

    A later time alone proves no repair: `cp -r` and the move of a bucket give the same bytes a new time.
    """
    written = backup.modified.replace(microsecond=0)
    return backup.modified - damaged >= SAME_OBJECT and any(moment >= written for moment in verified)


def count_damaged(backups: Iterable[StoredBackup]) -> int:
    """How many of the backups are recorded as damaged, or lost."""
    return sum(backup.damaged or backup.lost for backup in backups)


def age_order(backup: StoredBackup) -> tuple[datetime, datetime, str]:
    """The sort key for the oldest first: by slot, then by the time of storing."""
    return backup.taken, backup.modified, backup.key
