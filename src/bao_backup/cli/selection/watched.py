"""Selects the clusters and targets that `health` and `report` look at."""

import threading
from contextlib import AbstractContextManager
from functools import partial

import msgspec

from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_option_conflicts,
    open_document,
    open_documents,
    resolve_secrets_folder,
)
from bao_backup.cli.selection.target import select_all_clusters, select_backups
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_for_target
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.executor.targets.watched import WatchedCluster, WatchedTarget
from bao_backup.terminal.output import print_message
from bao_backup.wiring import open_run_store, parse_trusted_keys, read_trusted_keys


def watched_clusters(source: ClusterSelection) -> dict[str, WatchedCluster]:
    """Return the selected clusters by NAMESPACE/NAME. Each document is parsed once."""
    check_option_conflicts(source)
    if source.config is None or source.target is not None:
        clusters = [_cluster_without_document(selected) for selected in select_all_clusters(source)]
    else:
        pool = _StorePool(source, resolve_secrets_folder(source.config, source.secrets))
        clusters = [
            pool.watch_cluster(document) for document in open_documents(source.config, source.cluster)
        ]
    return {f"{cluster.namespace}/{cluster.name}": cluster for cluster in clusters}


def watched_cluster(source: ClusterSelection) -> WatchedCluster:
    """Return the one cluster that the options select. Raises like `select_backups`."""
    check_option_conflicts(source)
    if source.config is None or source.target is not None:
        return _cluster_without_document(select_backups(source, tiers=True))
    pool = _StorePool(source, resolve_secrets_folder(source.config, source.secrets))
    return pool.watch_cluster(open_document(source.config, source.cluster))


def _cluster_without_document(selected: SelectedBackups) -> WatchedCluster:
    targets = {PRIMARY: WatchedTarget(b"", lambda: selected)}
    return WatchedCluster(selected.namespace, selected.name, None, targets)


class _StorePool:
    """Opens each store once, however many clusters use it, lazily in the thread that queries it."""

    def __init__(self, source: ClusterSelection, secrets: str) -> None:
        self._target_name = source.target_name
        self._secrets = secrets
        self._trusted = parse_trusted_keys(read_trusted_keys(source.trusted_keys))
        self._locks: dict[bytes, threading.Lock] = {}
        self._opened: dict[bytes, OpenTarget] = {}

    def watch_cluster(self, opened: AbstractContextManager[OpenBaoCluster]) -> WatchedCluster:
        """Register the targets of a document: all of them, or the one that --target-name selects."""
        with opened as full_document:
            document = document_for_target(full_document, self._target_name)
            settings = settings_from_document(document, self._secrets)
            spec = document.spec.backup
            targets = {PRIMARY: self._watch(settings)}
            is_partial = False
            if spec is not None and self._target_name:
                full_spec = full_document.spec.backup or spec
                is_partial = self._target_name != PRIMARY or bool(full_spec.fallback_names)
                spec = spec.for_target(PRIMARY)
            for secondary in spec.secondaries if spec else ():
                secondary_document = document_for_target(full_document, secondary.name)
                targets[secondary.name] = self._watch(
                    settings_from_document(secondary_document, self._secrets)
                )
        return WatchedCluster(settings.namespace, settings.name, spec, targets, settings, is_partial)

    def _watch(self, settings: RunSettings) -> WatchedTarget:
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
