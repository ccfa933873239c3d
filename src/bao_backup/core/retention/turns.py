"""Tells clusters that took turns in a folder from clusters that followed each other."""

from collections import Counter
from collections.abc import Iterable
from enum import Enum, auto
from itertools import groupby


class FolderHistory(Enum):
    """What the order of a folder's backups suggests."""

    ONE_CLUSTER = auto()
    #: Each cluster followed another. A dead cluster and its living neighbour look the same.
    REBUILD = auto()
    #: Only the cluster of the newest backup came back after another one.
    RECOVERY = auto()
    TURNS = auto()


def classify_history(cluster_ids: Iterable[str]) -> FolderHistory:
    """Classify a folder by the cluster IDs of its backups, newest first. An empty ID is ignored."""
    turns = [cluster_id for cluster_id, _ in groupby(filter(None, cluster_ids))]
    if len(turns) <= 1:
        return FolderHistory.ONE_CLUSTER
    returning = [cluster_id for cluster_id, count in Counter(turns).items() if count > 1]
    if not returning:
        return FolderHistory.REBUILD
    return FolderHistory.RECOVERY if returning == turns[:1] else FolderHistory.TURNS
