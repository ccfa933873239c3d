"""The Lease that stores the manager's state for a cluster if the installed CRD lacks fields for it.

This Lease has no holder; it only carries annotations. Permission to read Leases exposes no configuration.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from typing import Any, NamedTuple, Self

from bao_backup.adapters.kubernetes.api.client import Json
from bao_backup.adapters.kubernetes.api.objects import (
    CLUSTER,
    MANAGED_BY,
    MEMORY,
    MEMORY_REPLACES,
    OUR_MEMORY,
    label_value,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster

#: Selects state Leases, but not leader election Leases.
MEMORY_SELECTOR = f"{MANAGED_BY}={OUR_MEMORY}"


class Memory(NamedTuple):
    """The cache entry for one cluster's state Lease."""

    uid: str
    version: str
    text: str
    #: The digest of the document's annotation when the Lease was written.
    replaces: str

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Self:
        """Create the entry from the API server's object."""
        metadata = body["metadata"]
        annotations = metadata.get("annotations") or {}
        uid = metadata["name"].removeprefix(lease_name(""))
        return cls(
            uid,
            metadata["resourceVersion"],
            annotations.get(MEMORY, ""),
            annotations.get(MEMORY_REPLACES, ""),
        )


def lease_name(uid: str) -> str:
    """Return the name of the state Lease for the cluster with this uid."""
    return f"{OUR_MEMORY}-{uid}"


def lease_of(cached: CachedCluster, text: str) -> Json:
    """Build the manifest of the cluster's state Lease, which is garbage-collected with the cluster."""
    owner = {"apiVersion": cached.api_version, "kind": "OpenBaoCluster", "name": cached.name}
    return {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {
            "name": lease_name(cached.uid),
            "namespace": cached.namespace,
            "labels": {MANAGED_BY: OUR_MEMORY, CLUSTER: label_value(cached.name)},
            "annotations": {MEMORY: text, MEMORY_REPLACES: _digest(cached.memory)},
            "ownerReferences": [owner | {"uid": cached.uid}],
        },
    }


def with_memory(cached: CachedCluster, memory: Memory | None) -> CachedCluster:
    """Return the cluster with the state from its Lease, unless its own annotation is newer.

    An older release, or a manager without permission to write Leases, writes only the annotation.
    """
    if memory is None or (cached.uid in cached.memory and _digest(cached.memory) != memory.replaces):
        return cached._replace(newer_memory=None)
    return cached._replace(newer_memory=cached.memory if memory.text == cached.memory else memory.text)


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]
