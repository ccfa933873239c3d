"""Stops retention from taking the wrong cluster for its own: a neighbour in its folder, or a typo."""

from collections.abc import Mapping, Sequence

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.selection import good_backups
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import ObjectArchivedError, ObjectNotFoundError, StorageError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.formatting import format_names
from bao_backup.core.retention.turns import FolderHistory, classify_history
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.storage.read import Readable, map_concurrently, read_receipt

_MAX_NAMED_CLUSTERS = 4
_HINT = (
    "try again with a document whose servers are up and unsealed, or give prune or copy the"
    " --cluster-id of your cluster, never a neighbour's; bao-backup show prints the ID in a backup that you"
    " know to be yours"
)


def check_newest_is_own(
    store: Readable,
    backups: Sequence[StoredBackup],
    known_ids: Mapping[str, str],
    stop: Cancellation,
    *,
    allowed: FolderHistory,
) -> None:
    """Raise ConfigurationError unless the newest good backup may stand in for an unknown cluster ID.

    It may in a folder of one cluster, and in one with the `allowed` history. Safety backups and moved backups
    do not count. `known_ids` has the cluster IDs of the receipts that were read already, by key. Raises
    StorageError if a receipt cannot be read, since that may hide a cluster.
    """
    cluster_ids = _read_cluster_ids(store, backups, known_ids, stop)
    if classify_history(cluster_ids) not in {FolderHistory.ONE_CLUSTER, allowed}:
        raise unknown_cluster_error(
            store, f"the folder has backups of the clusters {_format_ids(cluster_ids)}"
        )


def unknown_cluster_error(store: Readable, cause: str) -> ConfigurationError:
    """Build the error that stops retention because nothing tells whose backups to delete."""
    return ConfigurationError(_describe_task(store), f"{cause}, so nothing was deleted", hint=_HINT)


def check_cluster_has_backups(
    store: Readable,
    backups: Sequence[StoredBackup],
    known_ids: Mapping[str, str],
    stop: Cancellation,
    cluster_id: str,
) -> None:
    """Raise ConfigurationError if only other clusters have good backups here, as after a typo in the ID.

    Takes `known_ids` and raises StorageError like `check_newest_is_own`.
    """
    if cluster_id in known_ids.values():
        return
    cluster_ids = _read_cluster_ids(store, backups, known_ids, stop)
    if any(cluster_ids) and cluster_id not in cluster_ids:
        why = f"no backup there is of the given cluster ID, only of {_format_ids(cluster_ids)}"
        hint = "give the whole ID of your cluster; bao-backup show prints it for one of its backups"
        raise ConfigurationError(_describe_task(store), why, hint=hint)


def _describe_task(store: Readable) -> str:
    return f"tell which backups in {store.location} are this cluster's"


def _format_ids(cluster_ids: Sequence[str]) -> str:
    return format_names(sorted(set(cluster_ids) - {""}), _MAX_NAMED_CLUSTERS)


def _read_cluster_ids(
    store: Readable, backups: Sequence[StoredBackup], known_ids: Mapping[str, str], stop: Cancellation
) -> list[str]:
    """Return the cluster ID of each good backup, in order. It is empty if it is unknown."""

    def read_id(key: str) -> str:
        stop.raise_if_cancelled()
        try:
            receipt = read_receipt(store, key)
        except ObjectNotFoundError, ObjectArchivedError, VerificationError:
            return ""  # waiting would not make these readable, and retention does not count them
        except StorageError as error:
            why = f"the receipt of {key} cannot be read, so nothing was deleted: {error.why}"
            hint = f"{error.hint}; or {_HINT}"
            raise type(error)(_describe_task(store), why, hint=hint, details=error.details) from error
        return "" if receipt.moved else receipt.cluster.id

    keys = [backup.key for backup in good_backups(backups)]
    by_key = {**known_ids, **map_concurrently(read_id, [key for key in keys if key not in known_ids])}
    return [by_key[key] for key in keys]
