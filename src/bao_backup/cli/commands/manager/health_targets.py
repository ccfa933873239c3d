"""Lists the targets of many clusters concurrently for `health`, at a constant cost per cluster."""

import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from typing import NamedTuple

import msgspec

from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_option_conflicts,
    open_documents,
    resolve_secrets_folder,
)
from bao_backup.cli.selection.target import select_all_clusters
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageUnreachableError
from bao_backup.core.health.copies import find_size_mismatches
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_target
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.flows.catalog.observe import observe_target
from bao_backup.flows.verify.sizes import find_wrong_sizes
from bao_backup.host.blocking import BackgroundCall
from bao_backup.terminal.output import print_message
from bao_backup.wiring import open_run_store, parse_trusted_keys, read_trusted_keys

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


def watched_clusters(source: ClusterSelection) -> dict[str, WatchedCluster]:
    """Return the selected clusters by NAMESPACE/NAME. Each document is parsed once."""
    check_option_conflicts(source)
    if source.config is None or source.target is not None:
        clusters = [_cluster_without_document(selected) for selected in select_all_clusters(source)]
    else:
        clusters = []
        stores = _StorePool(source)
        secrets = resolve_secrets_folder(source.config, source.secrets)
        for document_context in open_documents(source.config, source.cluster):
            with document_context as full_document:
                document = document_for_target(full_document, source.target_name)
                settings = settings_from_document(document, secrets)
                spec = document.spec.backup
                targets = {PRIMARY: stores.watch(settings)}
                if spec is not None and source.target_name:
                    spec = spec.for_target(PRIMARY)
                for secondary in spec.secondaries if spec else ():
                    secondary_settings = settings_from_document(
                        document_for_target(full_document, secondary.name), secrets
                    )
                    targets[secondary.name] = stores.watch(secondary_settings)
            clusters.append(WatchedCluster(settings.namespace, settings.name, spec, targets))
    return {f"{cluster.namespace}/{cluster.name}": cluster for cluster in clusters}


def _cluster_without_document(selected: SelectedBackups) -> WatchedCluster:
    targets = {PRIMARY: WatchedTarget(b"", lambda: selected)}
    return WatchedCluster(selected.namespace, selected.name, None, targets)


class _StorePool:
    """Opens each store once, however many clusters use it, lazily in the thread that queries it."""

    def __init__(self, source: ClusterSelection) -> None:
        self._trusted = parse_trusted_keys(read_trusted_keys(source.trusted_keys))
        self._locks: dict[bytes, threading.Lock] = {}
        self._opened: dict[bytes, OpenTarget] = {}

    def watch(self, settings: RunSettings) -> WatchedTarget:
        """Register a target without opening its store. Prints each store's warnings once."""
        store_id = msgspec.json.encode((settings.target, settings.credentials))
        if store_id not in self._locks:
            self._locks[store_id] = threading.Lock()
            for warning in settings.target.warnings:
                print_message(f"warning: {warning}")
        return WatchedTarget(store_id, partial(self._select, store_id, settings))

    def _select(self, store_id: bytes, settings: RunSettings) -> SelectedBackups:
        with self._locks[store_id]:
            if store_id not in self._opened:
                store = open_run_store(settings)
                self._opened[store_id] = OpenTarget(store, settings.target, settings.credentials, tiers=True)
        trusted = self._trusted or parse_trusted_keys(settings.trusted_keys)
        return SelectedBackups(self._opened[store_id], settings.namespace, settings.name, trusted=trusted)


def list_targets(
    clusters: Mapping[str, WatchedCluster], now: datetime, timeout: float
) -> dict[str, dict[str, ListingResult]]:
    """Return the contents of each target, or its error, by cluster and target name.

    `timeout` only applies to clusters with several targets. A cluster's only target has no time limit.
    """

    def list_target(target: WatchedTarget) -> ObservedTarget:
        selected = target.select()
        return observe_target(selected.store, selected.backups(), selected.trusted, now)

    def check_sizes(
        target: WatchedTarget, listing: ObservedTarget, suspects: list[StoredBackup]
    ) -> ObservedTarget:
        return listing._replace(wrong_sizes=find_wrong_sizes(target.select().store, suspects))

    list_queries: dict[TargetKey, Callable[[], ObservedTarget]] = {
        (cluster, name): partial(list_target, target)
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
