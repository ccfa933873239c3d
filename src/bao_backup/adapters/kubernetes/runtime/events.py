"""Events (v1) of a cluster or a restore, as `kubectl describe` shows them."""

from __future__ import annotations

from datetime import datetime

from bao_backup.adapters.kubernetes.api.client import Json
from bao_backup.adapters.kubernetes.api.names import OURS
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster
from bao_backup.adapters.kubernetes.cache.restores import CachedRestore
from bao_backup.core.reconcile.backup.observed import RecordEvent

#: The API server's limit for messages is 1024 bytes.
LONGEST_MESSAGE = 1000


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
