"""Events (v1) of a cluster or a restore, as `kubectl describe` shows them.

Writes the events that an earlier manager left out: it may have died between a status and its events.

The status tells what happened. Why there is no outbox: docs/decisions/0006-where-the-operator-remembers.md.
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
#: The clocks of a run and of the manager may differ by so much.
SKEW = timedelta(minutes=1)
#: An event is recognised by so many characters of its subject.
_COMPARED = 200
#: Reasons of conditions that come with a warning of the same reason and message.
_WARNINGS = frozenset(
    {"ClusterForked", "InventoryDropped", "BackupsMissing", "RetentionFailed", "InvalidDocument"}
)


def trigger_stays(cached: CachedCluster, why: str) -> RecordEvent:
    """Tells that an accepted request could not be cleared."""
    message = f"the request {cached.trigger[:100]!r} runs only once, but its annotation was not removed"
    return RecordEvent(
        reason="TriggerNotCleared", message=f"{message}: use a new value for the next request ({why})"
    )


def twin_ignored(cached: CachedCluster) -> RecordEvent:
    """Tells which of two documents with one name counts."""
    message = (
        f"this {cached.api_version} document is used; the {cached.twin} document of the same name is ignored"
    )
    return RecordEvent(reason="DocumentInBothGroups", message=message, warning=True)


def event_of(kind: str, cached: CachedCluster | CachedRestore, event: RecordEvent, now: datetime) -> Json:
    """The event object about an object of this kind."""
    moment = now.strftime("%Y-%m-%dT%H:%M:%SZ")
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
        "firstTimestamp": moment,
        "lastTimestamp": moment,
        "count": 1,
    }


class _Fact(NamedTuple):
    """Something that a status shows, and that has an event."""

    at: datetime | None
    reason: str
    #: A part of the message of its event.
    subject: str
    #: What comes before that in the message.
    cause: str = ""
    warning: bool = False

    def is_told_by(self, reason: str, message: str, time: datetime) -> bool:
        same = self.reason == reason or (self.reason, reason) == ("BackupFailed", "BackupMissed")
        return same and self.subject[:_COMPARED] in message and time >= (self.at or time) - SKEW


class LostEvents:
    """Create it after the first listing, before any status is written."""

    def __init__(self, cache: ObjectCache, now: datetime) -> None:
        self._now = now
        self._objects: list[CachedCluster | CachedRestore] = [*cache.clusters.values(), *cache.all_restores()]

    async def write(
        self, api: KubernetesApi, namespaces: Sequence[str], failed: Callable[[BaoBackupError], None]
    ) -> None:
        """Write them. No request is sent unless a status shows something recent."""
        objects, self._objects = self._objects, []
        recent: defaultdict[str, dict[str, tuple[CachedCluster | CachedRestore, list[_Fact]]]]
        recent = defaultdict(dict)
        for cached in objects:
            if facts := [each for each in _facts(cached) if each.at and self._now - each.at < KEPT]:
                recent[cached.namespace if namespaces else ""][cached.uid] = cached, facts
            await asyncio.sleep(0)  # thousands in a row would block everything else
        for namespace, untold in recent.items():
            try:
                async for body in api.list(EVENTS, namespace, fieldSelector=f"source={OURS}"):
                    if (known := untold.get(body["involvedObject"].get("uid"))) and body.get("lastTimestamp"):
                        time = datetime.fromisoformat(body["lastTimestamp"])
                        told = body.get("reason", ""), body.get("message", ""), time
                        known[1][:] = [each for each in known[1] if not each.is_told_by(*told)]
                for cached, facts in untold.values():
                    for fact in facts:
                        await api.create(EVENTS, cached.namespace, self._event(cached, fact))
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
    if good := status.last_successful_backup:
        yield _Fact(good.time, "BackupCompleted", good.key)
    yield _Fact(
        status.last_failure_time,
        "BackupFailed",
        status.last_failure_message,
        status.last_failure_reason,
        True,
    )
    if (waiting := status.waiting) and (ready := status.condition("BackupReady")):
        at = waiting.slot if ready.reason == waiting.reason else None
        yield _Fact(at, "BackupBlocked", waiting.reason, warning=True)
    for each in status.conditions:
        if each.reason in _WARNINGS and each.type != "BackupReady":
            yield _Fact(each.last_transition_time, each.reason, each.message, warning=True)


def _of_upkeep(status: BackupStatus) -> Iterator[_Fact]:
    for kind in kinds_of(None, status):
        work = kind.status_in(status) or UpkeepStatus()
        if active := work.active:
            yield _Fact(active.started_at, f"{kind.event}Started", active.name)
        if (last := work.last) and last.outcome == "Passed":
            yield _Fact(last.finished_at, f"{kind.event}Completed", last.message)
        elif last:
            yield _Fact(last.finished_at, f"{kind.event}Failed", last.message, last.reason, True)


def _of_restore(name: str, status: RestoreStatus) -> Iterator[_Fact]:
    if not (status.reason or status.run_uid):  # it may be another operator's
        return
    if status.phase is RestorePhase.RUNNING:
        yield _Fact(status.start_time, "RestoreStarted", restore_run_name(name))
    elif status.phase is RestorePhase.COMPLETED:
        yield _Fact(status.completion_time, "RestoreCompleted", status.message)
    elif status.phase is RestorePhase.FAILED:
        yield _Fact(status.completion_time, "RestoreFailed", status.message, status.reason, True)
