"""Builds the Events (v1) of clusters and restores, and backfills those that a previous manager lost.

A manager may die between writing a status and its events. The missing events are reconstructed from the
status. Why there is no outbox: docs/decisions/0006-where-the-operator-remembers.md.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.adapters.kubernetes.api.client import EVENTS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import OURS
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.objects import ObjectCache
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import BackupStatus, UpkeepStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.reconcile.backup.maintenance_kinds import kinds_of
from bao_backup.core.reconcile.backup.observed import RecordEvent

#: The API server's limit for messages is 1024 bytes.
LONGEST_MESSAGE = 1000

#: Kubernetes deletes events after an hour, so an older one that is missing was not lost.
KEPT = timedelta(minutes=55)
#: The tolerated difference between the clocks of a run and the manager.
SKEW = timedelta(minutes=1)
#: Events are matched on this many leading characters of their subject.
_COMPARED = 200
#: Reasons of conditions that come with a warning of the same reason and message.
_WARNINGS = frozenset(
    {"ClusterForked", "InventoryDropped", "BackupsMissing", "RetentionFailed", "InvalidDocument"}
)


def trigger_stays(cached: CachedCluster, why: str) -> RecordEvent:
    """Build the event for an accepted request whose annotation could not be removed."""
    message = f"the request {cached.trigger[:100]!r} runs only once, but its annotation was not removed"
    return RecordEvent(
        reason="TriggerNotCleared", message=f"{message}: use a new value for the next request ({why})"
    )


def twin_ignored(cached: CachedCluster) -> RecordEvent:
    """Build the warning that says which of two documents with the same name is in effect."""
    message = (
        f"this {cached.api_version} document is used; the {cached.twin} document of the same name is ignored"
    )
    return RecordEvent(reason="DocumentInBothGroups", message=message, warning=True)


def event_of(kind: str, cached: CachedCluster | CachedRestore, event: RecordEvent, now: datetime) -> Json:
    """Build the Kubernetes Event manifest for an event about `cached`, an object of this kind."""
    timestamp = now.strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": f"{cached.name[:50].rstrip('-.')}.", "namespace": cached.namespace},
        "involvedObject": {
            "apiVersion": cached.api_version,
            "kind": kind,
            "namespace": cached.namespace,
            "name": cached.name,
            "uid": cached.uid,
            "resourceVersion": cached.version,
        },
        "type": "Warning" if event.warning else "Normal",
        "reason": event.reason,
        "message": event.message[:LONGEST_MESSAGE],
        "source": {"component": OURS},
        "firstTimestamp": timestamp,
        "lastTimestamp": timestamp,
        "count": 1,
    }


class _Fact(NamedTuple):
    """An event that should exist, according to a status."""

    at: datetime | None
    reason: str
    #: A substring of the event's message.
    subject: str
    #: The text that precedes `subject` in the message.
    cause: str = ""
    warning: bool = False

    def is_told_by(self, reason: str, message: str, time: datetime) -> bool:
        """Return whether an existing event with this reason, message and time is the expected one."""
        same_reason = self.reason == reason or (self.reason, reason) == ("BackupFailed", "BackupMissed")
        return same_reason and self.subject[:_COMPARED] in message and time >= (self.at or time) - SKEW


class LostEvents:
    """Writes the events that a previous manager lost. Create it after the first list, before any write."""

    def __init__(self, cache: ObjectCache, now: datetime) -> None:
        self._now = now
        self._objects: list[CachedCluster | CachedRestore] = [*cache.clusters.values(), *cache.all_restores()]

    async def write(
        self, api: KubernetesApi, namespaces: Sequence[str], failed: Callable[[BaoBackupError], None]
    ) -> None:
        """Create the missing events. Sends no request unless a status shows recent activity."""
        objects = self._objects
        self._objects = []
        # By the namespace to list events in, then by uid.
        recent: defaultdict[str, dict[str, tuple[CachedCluster | CachedRestore, list[_Fact]]]]
        recent = defaultdict(dict)
        for cached in objects:
            expected = [event for event in _facts(cached) if event.at and self._now - event.at < KEPT]
            if expected:
                recent[cached.namespace if namespaces else ""][cached.uid] = cached, expected
            await asyncio.sleep(0)  # thousands in a row would starve the event loop
        for namespace, missing in recent.items():
            try:
                async for body in api.list(EVENTS, namespace, fieldSelector=f"source={OURS}"):
                    entry = missing.get(body["involvedObject"].get("uid"))
                    if entry is None or not body.get("lastTimestamp"):
                        continue
                    time = datetime.fromisoformat(body["lastTimestamp"])
                    reason = body.get("reason", "")
                    message = body.get("message", "")
                    _, expected = entry
                    expected[:] = [event for event in expected if not event.is_told_by(reason, message, time)]
                for cached, expected in missing.values():
                    for event in expected:
                        await api.create(EVENTS, cached.namespace, self._event(cached, event))
            except KubernetesError as error:
                failed(error)

    def _event(self, cached: CachedCluster | CachedRestore, fact: _Fact) -> Json:
        message = ": ".join(filter(None, (fact.cause, fact.subject)))
        kind = "OpenBaoCluster" if isinstance(cached, CachedCluster) else "OpenBaoRestore"
        event = RecordEvent(reason=fact.reason, message=message, warning=fact.warning)
        return event_of(kind, cached, event, fact.at or self._now)


def _facts(cached: CachedCluster | CachedRestore) -> Iterator[_Fact]:
    if isinstance(cached, CachedRestore):
        yield from _of_restore(cached.name, cached.read_status())
    elif (status := cached.read_status()).observed_generation:  # otherwise it is another operator's
        yield from _of_backups(status)
        yield from _of_upkeep(status)


def _of_backups(status: BackupStatus) -> Iterator[_Fact]:
    if attempt := status.attempt:
        yield _Fact(attempt.accepted, "BackupStarted", attempt.start_message)
    if last_backup := status.last_successful_backup:
        yield _Fact(last_backup.time, "BackupCompleted", last_backup.key)
    yield _Fact(
        status.last_failure_time,
        "BackupFailed",
        status.last_failure_message,
        status.last_failure_reason,
        warning=True,
    )
    waiting = status.waiting
    if waiting and (ready := status.condition("BackupReady")):
        blocked_at = waiting.slot if ready.reason == waiting.reason else None
        yield _Fact(blocked_at, "BackupBlocked", waiting.reason, warning=True)
    for condition in status.conditions:
        if condition.reason in _WARNINGS and condition.type != "BackupReady":
            yield _Fact(condition.last_transition_time, condition.reason, condition.message, warning=True)


def _of_upkeep(status: BackupStatus) -> Iterator[_Fact]:
    for kind in kinds_of(None, status):
        kind_status = kind.status_in(status) or UpkeepStatus()
        if active := kind_status.active:
            yield _Fact(active.started_at, f"{kind.event}Started", active.name)
        last_run = kind_status.last
        if last_run and last_run.outcome == "Passed":
            yield _Fact(last_run.finished_at, f"{kind.event}Completed", last_run.message)
        elif last_run:
            yield _Fact(
                last_run.finished_at, f"{kind.event}Failed", last_run.message, last_run.reason, warning=True
            )


def _of_restore(name: str, status: RestoreStatus) -> Iterator[_Fact]:
    if not (status.reason or status.run_uid):  # it may be another operator's
        return
    if status.phase is RestorePhase.RUNNING:
        yield _Fact(status.start_time, "RestoreStarted", restore_run_name(name))
    elif status.phase is RestorePhase.COMPLETED:
        yield _Fact(status.completion_time, "RestoreCompleted", status.message)
    elif status.phase is RestorePhase.FAILED:
        yield _Fact(status.completion_time, "RestoreFailed", status.message, status.reason, warning=True)
