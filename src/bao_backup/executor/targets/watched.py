"""Lists the targets of many clusters concurrently, for `health` and `report`."""

import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from typing import NamedTuple

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import parse_history_key
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageUnreachableError
from bao_backup.core.health.copies import find_size_mismatches
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.run.settings import RunSettings
from bao_backup.executor.own_cluster import SERVER_TIMEOUT, find_own_cluster_id
from bao_backup.executor.targets.selected import SelectedBackups
from bao_backup.flows.catalog.observe import observe_target, without_neighbours
from bao_backup.flows.verify.sizes import find_wrong_sizes
from bao_backup.host.blocking import BackgroundCall

#: The maximum number of concurrent requests to one store.
MAX_REQUESTS = 32
#: NAMESPACE/NAME of a cluster, and the name of one of its targets.
TargetKey = tuple[str, str]
ListingResult = ObservedTarget | BaoBackupError


class WatchedTarget(NamedTuple):
    """One cluster's folder in one target."""

    #: Equal for the targets that share a store.
    store_id: bytes
    select: Callable[[], SelectedBackups]


class WatchedCluster(NamedTuple):
    """A cluster, and its targets by their names."""

    namespace: str
    name: str
    #: None without a document.
    spec: BackupSpec | None
    targets: Mapping[str, WatchedTarget]
    #: How to reach its servers. None without a document.
    settings: RunSettings | None = None
    #: Whether the document has a target that takes backups, and that `targets` lacks.
    is_partial: bool = False


class _ClusterIds:
    """Asks each cluster's servers for their ID once, whichever of its targets needs it first."""

    def __init__(self, clusters: Mapping[str, WatchedCluster], deadline: float) -> None:
        self._clusters = clusters
        self._deadline = deadline
        self._locks = {name: threading.Lock() for name in clusters}
        self._ids: dict[str, str] = {}

    def find(self, name: str) -> str:
        """Return the cluster's ID. Empty if its servers do not tell it before the monotonic deadline."""
        with self._locks[name]:
            seconds = min(SERVER_TIMEOUT, self._deadline - time.monotonic())
            if name not in self._ids and seconds > 0:
                self._ids[name] = find_own_cluster_id(
                    self._clusters[name].settings, lambda _why: None, seconds
                )
            return self._ids.get(name, "")


def list_targets(
    clusters: Mapping[str, WatchedCluster], now: datetime, timeout: float
) -> dict[str, dict[str, ListingResult]]:
    """Return the contents of each target, or its error, by cluster and target name.

    `timeout` only applies to clusters with several targets. A cluster's only target has no time limit.
    """
    # Servers that hang must leave most of the time to the stores.
    ids = _ClusterIds(clusters, time.monotonic() + timeout / 3)

    def list_target(cluster: str, target: WatchedTarget) -> ObservedTarget:
        selected = target.select()
        listing = _observe(selected, now)
        if listing.newest is None:
            return listing
        return without_neighbours(selected.store, listing, ids.find(cluster), selected.trusted, now)

    def check_sizes(
        target: WatchedTarget, listing: ObservedTarget, suspects: list[StoredBackup]
    ) -> ObservedTarget:
        return listing._replace(wrong_sizes=find_wrong_sizes(target.select().store, suspects))

    list_queries: dict[TargetKey, Callable[[], ObservedTarget]] = {
        (cluster, name): partial(list_target, cluster, target)
        for cluster, watched in clusters.items()
        for name, target in watched.targets.items()
    }
    listings = _run_queries(clusters, list_queries, timeout)
    results_by_cluster = {
        cluster: {name: listings[cluster, name] for name in clusters[cluster].targets} for cluster in clusters
    }

    size_queries: dict[TargetKey, Callable[[], ObservedTarget]] = {}
    for cluster, results in results_by_cluster.items():
        reachable = {name: result for name, result in results.items() if isinstance(result, ObservedTarget)}
        mismatches = find_size_mismatches({name: listing.backups for name, listing in reachable.items()})
        for name, suspects in mismatches.items():
            target = clusters[cluster].targets[name]
            size_queries[cluster, name] = partial(check_sizes, target, reachable[name], suspects)
    # These get their own timeout, because a hanging target uses up that of the listings.
    for (cluster, name), result in _run_queries(clusters, size_queries, timeout / 3).items():
        results_by_cluster[cluster][name] = result
    return results_by_cluster


def _observe(selected: SelectedBackups, now: datetime) -> ObservedTarget:
    """List the cluster's folder, unless that was done to find the cluster, and observe its backups."""
    if selected.listed is not None:
        return observe_target(selected.store, selected.listed, selected.trusted, now)
    objects = list(selected.target.objects(selected.prefix))
    listing = observe_target(selected.store, build_catalog(objects, selected.prefix), selected.trusted, now)
    return listing._replace(pruned=any(parse_history_key(stored.key, selected.prefix) for stored in objects))


def _run_queries(
    clusters: Mapping[str, WatchedCluster],
    queries: Mapping[TargetKey, Callable[[], ObservedTarget]],
    timeout: float,
) -> dict[TargetKey, ListingResult]:
    """Run the queries concurrently, and return each one's result, error or timeout error.

    Each store has its own threads, so a store that hangs delays no other. `timeout` is in seconds, and does
    not apply to clusters that have only one target.
    """
    results: dict[TargetKey, ListingResult] = {}
    queues: dict[tuple[bytes, bool], deque[TargetKey]] = {}
    for cluster, name in queries:
        targets = clusters[cluster].targets
        is_only_target = len(targets) == 1
        queues.setdefault((targets[name].store_id, is_only_target), deque()).append((cluster, name))

    def drain_queue(queue: deque[TargetKey]) -> None:
        while True:
            try:
                key = queue.popleft()
            except IndexError:
                return
            try:
                results[key] = queries[key]()
            except BaoBackupError as error:
                results[key] = error

    deadline = time.monotonic() + timeout
    calls = [
        (BackgroundCall(partial(drain_queue, queue)), queue, is_only_target)
        for (_, is_only_target), queue in queues.items()
        for _ in range(min(len(queue), MAX_REQUESTS))
    ]
    for call, queue, is_only_target in calls:
        while is_only_target and not call.wait():
            pass
        if call.wait(max(deadline - time.monotonic(), 0)):
            call.raise_if_failed()
        else:
            queue.clear()
    why = f"no response within {timeout:g} s"
    hint = "check the store, firewalls and network policies, or raise --timeout"
    return {
        key: results.get(key) or StorageUnreachableError(f"list the target {key[1]}", why, hint=hint)
        for key in queries
    }
