"""The Lease that holds the manager's memory of a cluster, where the installed CRD has no room for it.

Nobody holds this Lease: it only carries annotations. The right to read Leases exposes no configuration.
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

#: Selects these Leases, and not those that elect a leader.
MEMORY_SELECTOR = f"{MANAGED_BY}={OUR_MEMORY}"


class Memory(NamedTuple):
    """One such Lease."""

    #: The uid of its cluster.
    uid: str
    #: resourceVersion
    version: str
    text: str
    #: The digest of the document's annotation when the Lease was written.
    replaces: str

    @classmethod
    def of(cls, body: Mapping[str, Any]) -> Self:
        """Make it from the API server's object."""
        metadata = body["metadata"]
        notes = metadata.get("annotations") or {}
        uid = metadata["name"].removeprefix(lease_name(""))
        return cls(uid, metadata["resourceVersion"], notes.get(MEMORY, ""), notes.get(MEMORY_REPLACES, ""))


def lease_name(uid: str) -> str:
    """The name of the Lease of the cluster with this uid."""
    return f"{OUR_MEMORY}-{uid}"


def lease_of(cached: CachedCluster, text: str) -> Json:
    """The Lease with this memory. It is deleted with its cluster."""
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
    """The cluster with the memory of its Lease, unless its annotation was written later.

    A manager that may not write Leases, or an earlier release, writes the annotation alone.
    """
    if memory is None or (cached.uid in cached.memory and _digest(cached.memory) != memory.replaces):
        return cached._replace(newer_memory=None)
    return cached._replace(newer_memory=cached.memory if memory.text == cached.memory else memory.text)


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]
