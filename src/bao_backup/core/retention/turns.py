"""Tells clusters that took turns in a folder from clusters that followed each other."""

from collections import Counter
from collections.abc import Iterable
from itertools import groupby


def count_returning_clusters(cluster_ids: Iterable[str]) -> int:
    """Return how many clusters made a backup again after another cluster's.

    `cluster_ids` are those of a folder's backups, in their order. An empty one is unknown, and is ignored.
    After a rebuild, no cluster returns. After a recovery, only the restored one does.
    """
    turns = Counter(cluster_id for cluster_id, _ in groupby(filter(None, cluster_ids)))
    return sum(count > 1 for count in turns.values())
