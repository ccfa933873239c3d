"""Asks the targets of many clusters for `health`, at the same cost for each cluster."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from typing import NamedTuple

import msgspec

from bao_backup.blocking import Call
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_together,
    open_documents,
    secrets_beside,
)
from bao_backup.cli.selection.target import select_every_cluster
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.documents.backup import BackupSpec
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageUnreachableError
from bao_backup.core.health.targets import SeenTarget, of_doubtful_size
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.run.tasks import document_at
from bao_backup.executor.targets.selected import OpenTarget, SelectedBackups
from bao_backup.flows.catalog.find import find_newest
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.flows.verify.sizes import find_wrong_sizes
from bao_backup.terminal.output import print_message
from bao_backup.wiring import read_trusted_keys, store_of, trusted_keys_of

#: Requests that are under way to one store.
MAX_REQUESTS = 32
#: NAMESPACE/NAME of a cluster, and the name of one of its targets.
Place = tuple[str, str]
Answer = SeenTarget | BaoBackupError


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
    """The selected clusters by NAMESPACE/NAME. Each document is parsed once."""
    check_together(source)
    if source.config is None or source.target is not None:
        found = [_without_document(selected) for selected in select_every_cluster(source)]
    else:
        found, stores = [], _Stores(source)
        secrets = secrets_beside(source.config, source.secrets)
        for opening in open_documents(source.config, source.cluster):
            with opening as whole:
                document = document_at(whole, source.target_name)
                first, spec = settings_from_document(document, secrets), document.spec.backup
                targets = {PRIMARY: stores.watch(first)}
                if spec is not None and source.target_name:
                    spec = spec.at(PRIMARY)
                for secondary in spec.secondaries if spec else ():
                    there = settings_from_document(document_at(whole, secondary.name), secrets)
                    targets[secondary.name] = stores.watch(there)
            found.append(WatchedCluster(first.namespace, first.name, spec, targets))
    return {f"{cluster.namespace}/{cluster.name}": cluster for cluster in found}


def _without_document(selected: SelectedBackups) -> WatchedCluster:
    targets = {PRIMARY: WatchedTarget(b"", lambda: selected)}
    return WatchedCluster(selected.namespace, selected.name, None, targets)


class _Stores:
    """Opens each store once, however many clusters use it, and only in the thread that asks it."""

    def __init__(self, source: ClusterSelection) -> None:
        self._trusted = trusted_keys_of(read_trusted_keys(source.trusted_keys))
        self._locks: dict[bytes, threading.Lock] = {}
        self._opened: dict[bytes, OpenTarget] = {}

    def watch(self, settings: RunSettings) -> WatchedTarget:
        store_id = msgspec.json.encode((settings.target, settings.credentials))
        if store_id not in self._locks:
            self._locks[store_id] = threading.Lock()
            for warning in settings.target.warnings:
                print_message(f"warning: {warning}")
        return WatchedTarget(store_id, partial(self._select, store_id, settings))

    def _select(self, store_id: bytes, settings: RunSettings) -> SelectedBackups:
        with self._locks[store_id]:
            if store_id not in self._opened:
                store = store_of(settings)
                self._opened[store_id] = OpenTarget(store, settings.target, settings.credentials, tiers=True)
        trusted = self._trusted or trusted_keys_of(settings.trusted_keys)
        return SelectedBackups(self._opened[store_id], settings.namespace, settings.name, trusted=trusted)


def ask_targets(
    clusters: Mapping[str, WatchedCluster], now: datetime, seconds: float
) -> dict[str, dict[str, Answer]]:
    """What each target of each cluster holds, or why it did not answer.

    One of a cluster's several targets counts as silent after `seconds`. For a cluster's only target, the
    wait has no limit.
    """

    def look(target: WatchedTarget) -> SeenTarget:
        there = target.select()
        backups = there.backups()
        newest, refused = find_newest(there.store, backups, there.trusted, now)
        fork, loss = describe_fork(there.store, backups), describe_loss(there.store, backups)
        return SeenTarget(backups, newest, refused, fork=fork, loss=loss, signed=bool(there.trusted))

    def compare(target: WatchedTarget, seen: SeenTarget, doubtful: list[StoredBackup]) -> SeenTarget:
        return seen._replace(wrong_sizes=find_wrong_sizes(target.select().store, doubtful))

    listed = _ask_all(
        clusters,
        {
            (cluster, name): partial(look, target)
            for cluster, watched in clusters.items()
            for name, target in watched.targets.items()
        },
        seconds,
    )
    seen = {
        cluster: {name: listed[cluster, name] for name in clusters[cluster].targets} for cluster in clusters
    }
    comparisons: dict[Place, Callable[[], SeenTarget]] = {}
    for cluster, answers in seen.items():
        answered = {name: answer for name, answer in answers.items() if isinstance(answer, SeenTarget)}
        for name, doubtful in of_doubtful_size(
            {name: held.backups for name, held in answered.items()}
        ).items():
            comparisons[cluster, name] = partial(
                compare, clusters[cluster].targets[name], answered[name], doubtful
            )
    # A silent target has used up the time for the listings.
    for (cluster, name), answer in _ask_all(clusters, comparisons, seconds / 3).items():
        seen[cluster][name] = answer
    return seen


def _ask_all(
    clusters: Mapping[str, WatchedCluster],
    questions: Mapping[Place, Callable[[], SeenTarget]],
    seconds: float,
) -> dict[Place, Answer]:
    """Each store has threads of its own, so one that hangs delays no other."""
    answers: dict[Place, Answer] = {}
    queues: dict[tuple[bytes, bool], deque[Place]] = {}
    for cluster, name in questions:
        targets = clusters[cluster].targets
        queues.setdefault((targets[name].store_id, len(targets) == 1), deque()).append((cluster, name))

    def work(queue: deque[Place]) -> None:
        while True:
            try:
                place = queue.popleft()
            except IndexError:
                return
            try:
                answers[place] = questions[place]()
            except BaoBackupError as error:
                answers[place] = error

    until = time.monotonic() + seconds
    calls = [
        (Call(partial(work, queue)), queue, is_only_target)
        for (_, is_only_target), queue in queues.items()
        for _ in range(min(len(queue), MAX_REQUESTS))
    ]
    for call, queue, is_only_target in calls:
        while is_only_target and not call.has_ended():
            pass
        if call.has_ended(max(until - time.monotonic(), 0)):
            call.raise_its_error()
        else:
            queue.clear()
    why, hint = f"no response within {seconds:g} s", "check the store, or raise --timeout"
    return {
        place: answers.get(place) or StorageUnreachableError(f"list the target {place[1]}", why, hint=hint)
        for place in questions
    }
