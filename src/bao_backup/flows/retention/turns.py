"""Stops retention from taking the newest backup's cluster for its own where clusters take turns."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_names
from bao_backup.core.retention.turns import count_returning_clusters
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.storage.read import Readable, map_concurrently, read_receipt

_MAX_NAMED_CLUSTERS = 4
_HINT = (
    "try again with a document whose servers are up and unsealed, or give prune the --cluster-id of your"
    " cluster; bao-backup show prints the ID in one of its backups"
)


def check_no_turns(
    store: Readable,
    backups: Sequence[StoredBackup],
    known_ids: Mapping[str, str],
    stop: Cancellation,
    *,
    allow_recovery: bool = False,
) -> None:
    """Raise ConfigurationError if the good backups show that clusters took turns in their folder.

    Safety backups and moved backups are no turns. `known_ids` has the cluster IDs of the receipts that were
    read already, by key. With `allow_recovery`, a single cluster may return. Raises StorageError if a receipt
    cannot be read, since that may hide a turn.
    """
    doing = f"tell which backups in {store.location} are this cluster's"

    def read_id(key: str) -> str:
        stop.raise_if_cancelled()
        try:
            receipt = read_receipt(store, key)
        except (ObjectNotFoundError, ObjectArchivedError, VerificationError):
            return ""  # waiting would not make these readable, and retention does not count them
        except StorageError as error:
            why = f"the receipt of {key} cannot be read, so nothing was deleted: {error.why}"
            raise type(error)(doing, why, hint=f"{error.hint}; or {_HINT}", details=error.details) from error
        return "" if receipt.moved else receipt.cluster.id

    keys = [backup.key for backup in good_backups(backups)]
    by_key = {**known_ids, **map_concurrently(read_id, [key for key in keys if key not in known_ids])}
    cluster_ids = [by_key[key] for key in keys]
    if count_returning_clusters(cluster_ids) > int(allow_recovery):
        names = format_names(sorted(set(cluster_ids) - {""}), _MAX_NAMED_CLUSTERS)
        why = f"the clusters {names} took turns in the folder, so nothing was deleted"
        raise ConfigurationError(doing, why, hint=_HINT)
