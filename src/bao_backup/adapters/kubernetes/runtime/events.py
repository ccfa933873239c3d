"""Builds the Events (v1) of clusters and restores, and backfills those that a previous manager lost.

A manager may die between writing a status and its events. The missing events are reconstructed from the
status. Why there is no outbox: docs/decisions/0006-where-the-operator-remembers.md.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from bao_backup.adapters.kubernetes.api.client import EVENTS, Json, KubernetesApi
from bao_backup.adapters.kubernetes.api.objects import MANAGER_NAME
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import BackupStatus, MaintenanceStatus
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.reconcile.backup.maintenance_kinds import list_maintenance_kinds
from bao_backup.core.reconcile.backup.observed import RecordEvent

#: The API server's limit for messages is 1024 bytes.
MAX_MESSAGE_LENGTH = 1000

#: Kubernetes deletes events after an hour, so an older one that is missing was not lost.
MAX_BACKFILL_AGE = timedelta(minutes=55)
#: The tolerated difference between the clocks of a run and the manager.
MAX_CLOCK_SKEW = timedelta(minutes=1)
#: Events are matched on this many leading characters of their subject.
_MATCH_PREFIX_LENGTH = 200
#: Reasons of conditions that come with a warning of the same reason and message.
_WARNING_REASONS = frozenset(
    {"ClusterForked", "InventoryDropped", "BackupsMissing", "RetentionFailed", "InvalidDocument"}
)


def trigger_not_cleared_event(cached: CachedCluster, cause: str) -> RecordEvent:
    """Build the event for an accepted request whose annotation could not be removed."""
    message = f"the request {cached.trigger[:100]!r} runs only once, but its annotation was not removed"
    return RecordEvent(
        reason="TriggerNotCleared", message=f"{message}: use a new value for the next request ({cause})"
    )


def twin_ignored_event(cached: CachedCluster) -> RecordEvent:
    """Build the warning that says which of two documents with the same name is in effect."""
    message = (
        f"this {cached.api_version} document is used; the {cached.twin} document of the same name is ignored"
    )
    return RecordEvent(reason="DocumentInBothGroups", message=message, warning=True)


def build_event(kind: str, cached: CachedCluster | CachedRestore, event: RecordEvent, now: datetime) -> Json:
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
            "resourceVersion": cached.resource_version,
        },
        "type": "Warning" if event.warning else "Normal",
        "reason": event.reason,
        "message": event.message[:MAX_MESSAGE_LENGTH],
        "source": {"component": MANAGER_NAME},
        "firstTimestamp": timestamp,
        "lastTimestamp": timestamp,
        "count": 1,
    }


class _ExpectedEvent(NamedTuple):
    """An event that should exist, according to a status."""

    time: datetime | None
    reason: str
    #: A substring of the event's message.
    subject: str
    #: The text that precedes `subject` in the message.
    cause: str = ""
    warning: bool = False

    def matches(self, reason: str, message: str, time: datetime) -> bool:
        """Return whether an existing event with this reason, message and time is the expected one."""
        same_reason = self.reason == reason or (self.reason, reason) == ("BackupFailed", "BackupMissed")
        return (
            same_reason
            and self.subject[:_MATCH_PREFIX_LENGTH] in message
            and time >= (self.time or time) - MAX_CLOCK_SKEW
        )


class EventBackfill:
    """Writes the events that a previous manager lost. Create it after the first list, before any write."""

    def __init__(self, cache: ObjectCache, now: datetime) -> None:
        self._now = now
        self._objects: list[CachedCluster | CachedRestore] = [*cache.clusters.values(), *cache.all_restores()]

    async def run(
        self, api: KubernetesApi, namespaces: Sequence[str], on_error: Callable[[BaoBackupError], None]
    ) -> None:
        """Create the Events that the statuses imply, but that the API server does not have.

        First derives the recent events from each status. Then lists the existing Events in `namespaces` (in
        all, if it is empty), and creates the missing ones. Sends no request unless a status shows recent
        activity.
        """
        objects = self._objects
        self._objects = []
        # By the namespace to list events in, then by uid.
        recent: defaultdict[str, dict[str, tuple[CachedCluster | CachedRestore, list[_ExpectedEvent]]]]
        recent = defaultdict(dict)
        for cached in objects:
            expected = [
                event
                for event in _expected_events(cached)
                if event.time and self._now - event.time < MAX_BACKFILL_AGE
            ]
            if expected:
                recent[cached.namespace if namespaces else ""][cached.uid] = cached, expected
            await asyncio.sleep(0)  # thousands in a row would starve the event loop
        for namespace, missing in recent.items():
            try:
                async for body in api.list(EVENTS, namespace, fieldSelector=f"source={MANAGER_NAME}"):
                    entry = missing.get(body["involvedObject"].get("uid"))
                    if entry is None or not body.get("lastTimestamp"):
                        continue
                    time = datetime.fromisoformat(body["lastTimestamp"])
                    reason = body.get("reason", "")
                    message = body.get("message", "")
                    _, expected = entry
                    expected[:] = [event for event in expected if not event.matches(reason, message, time)]
                for cached, expected in missing.values():
                    for event in expected:
                        await api.create(EVENTS, cached.namespace, self._build_event(cached, event))
            except KubernetesError as error:
                on_error(error)

    def _build_event(self, cached: CachedCluster | CachedRestore, expected: _ExpectedEvent) -> Json:
        message = ": ".join(filter(None, (expected.cause, expected.subject)))
        kind = "OpenBaoCluster" if isinstance(cached, CachedCluster) else "OpenBaoRestore"
        event = RecordEvent(reason=expected.reason, message=message, warning=expected.warning)
        return build_event(kind, cached, event, expected.time or self._now)


def _expected_events(cached: CachedCluster | CachedRestore) -> Iterator[_ExpectedEvent]:
    if isinstance(cached, CachedRestore):
        yield from _expected_restore_events(cached.name, cached.read_status())
    elif (status := cached.read_status()).observed_generation:  # otherwise it is another operator's
        yield from _expected_backup_events(status)
        yield from _expected_maintenance_events(status)


def _expected_backup_events(status: BackupStatus) -> Iterator[_ExpectedEvent]:
    if attempt := status.attempt:
        yield _ExpectedEvent(attempt.accepted, "BackupStarted", attempt.start_message)
    if last_backup := status.last_successful_backup:
        yield _ExpectedEvent(last_backup.time, "BackupCompleted", last_backup.key)
    yield _ExpectedEvent(
        status.last_failure_time,
        "BackupFailed",
        status.last_failure_message,
        status.last_failure_reason,
        warning=True,
    )
    waiting = status.waiting
    if waiting and (ready := status.condition("BackupReady")):
        blocked_at = waiting.slot if ready.reason == waiting.reason else None
        yield _ExpectedEvent(blocked_at, "BackupBlocked", waiting.reason, warning=True)
    for condition in status.conditions:
        if condition.reason in _WARNING_REASONS and condition.type != "BackupReady":
            yield _ExpectedEvent(
                condition.last_transition_time, condition.reason, condition.message, warning=True
            )


def _expected_maintenance_events(status: BackupStatus) -> Iterator[_ExpectedEvent]:
    for kind in list_maintenance_kinds(None, status):
        kind_status = kind.get_status(status) or MaintenanceStatus()
        if active := kind_status.active:
            yield _ExpectedEvent(active.started_at, f"{kind.event}Started", active.name)
        last_run = kind_status.last
        if last_run and last_run.outcome == "Passed":
            yield _ExpectedEvent(last_run.finished_at, f"{kind.event}Completed", last_run.message)
        elif last_run:
            yield _ExpectedEvent(
                last_run.finished_at, f"{kind.event}Failed", last_run.message, last_run.reason, warning=True
            )


def _expected_restore_events(name: str, status: RestoreStatus) -> Iterator[_ExpectedEvent]:
    if not (status.reason or status.run_uid):  # it may be another operator's
        return
    if status.phase is RestorePhase.RUNNING:
        yield _ExpectedEvent(status.start_time, "RestoreStarted", restore_run_name(name))
    elif status.phase is RestorePhase.COMPLETED:
        yield _ExpectedEvent(status.completion_time, "RestoreCompleted", status.message)
    elif status.phase is RestorePhase.FAILED:
        yield _ExpectedEvent(
            status.completion_time, "RestoreFailed", status.message, status.reason, warning=True
        )
