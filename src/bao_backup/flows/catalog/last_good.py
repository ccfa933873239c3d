"""Finds the backup that must stay when a user deletes others."""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from datetime import datetime

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.flows.catalog.latest import find_newest
from bao_backup.flows.catalog.unmanaged import read_cluster_id
from bao_backup.flows.storage.read import Readable


def find_last_good(
    store: Readable,
    backups: Sequence[StoredBackup],
    unwanted: AbstractSet[str],
    trusted: Sequence[PublicKey],
    now: datetime,
) -> str | None:
    """Return the one of the `unwanted` keys that must stay, as the last good backup. None if all may go.

    The latest backup may go only if `latest` then means another one of the same cluster. So no safety backup,
    untrusted backup or former cluster's backup stands in for it. Raises like `find_newest`.
    """
    if not unwanted:
        return None
    remaining = [backup for backup in backups if backup.key not in unwanted]
    latest, _ = find_newest(store, backups, trusted, now)
    if latest is None:
        # Nothing is confirmed, as after a change of the trusted keys, so keep the most likely backup.
        candidates = (*good_backups(backups), *good_backups((*remaining, *backups), any_class=True))
        return candidates[0].key if candidates and candidates[0].key in unwanted else None
    if latest.key not in unwanted:
        return None
    successor, _ = find_newest(store, remaining, trusted, now)
    if successor is None or read_cluster_id(store, [successor]) != read_cluster_id(store, [latest]):
        return latest.key
    return None


def last_good_error(store: Readable, key: str) -> ConfigurationError:
    """Build the refusal for the backup that `find_last_good` returned."""
    why = f"this is the last good backup of its cluster in {store.location}"
    return ConfigurationError(f"discard {key}", why, hint="make a new backup first")
