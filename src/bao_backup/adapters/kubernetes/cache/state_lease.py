"""The Lease that stores the manager's state for a cluster if the installed CRD lacks fields for it.

This Lease has no holder; it only carries annotations. Permission to read Leases exposes no configuration.
"""

from collections.abc import Mapping
from hashlib import sha256
from typing import Any, NamedTuple, Self

from bao_backup.adapters.kubernetes.api.client import Json
from bao_backup.adapters.kubernetes.api.objects import (
    CLUSTER_LABEL,
    MANAGED_BY,
    STATE_ANNOTATION,
    STATE_MANAGER_NAME,
    STATE_REPLACES_ANNOTATION,
    annotations_of,
    label_value,
)
from bao_backup.adapters.kubernetes.cache.cluster import CachedCluster

#: Selects state Leases, but not leader election Leases.
STATE_LEASE_SELECTOR = f"{MANAGED_BY}={STATE_MANAGER_NAME}"


class StateLease(NamedTuple):
    """The cache entry for one cluster's state Lease."""

    cluster_uid: str
    resource_version: str
    state: str
    #: The digest of the document's annotation when the Lease was written.
    replaced_digest: str

    @classmethod
    def from_json(cls, body: Mapping[str, Any]) -> Self:
        """Create the entry from the API server's object."""
        metadata = body["metadata"]
        annotations = annotations_of(metadata)
        uid = metadata["name"].removeprefix(state_lease_name(""))
        return cls(
            uid,
            metadata["resourceVersion"],
            annotations.get(STATE_ANNOTATION, ""),
            annotations.get(STATE_REPLACES_ANNOTATION, ""),
        )


def state_lease_name(uid: str) -> str:
    """Return the name of the state Lease for the cluster with this uid."""
    return f"{STATE_MANAGER_NAME}-{uid}"


def build_state_lease(cached: CachedCluster, state: str) -> Json:
    """Build the manifest of the cluster's state Lease, which is garbage-collected with the cluster."""
    owner = {"apiVersion": cached.api_version, "kind": "OpenBaoCluster", "name": cached.name}
    return {
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": {
            "name": state_lease_name(cached.uid),
            "namespace": cached.namespace,
            "labels": {MANAGED_BY: STATE_MANAGER_NAME, CLUSTER_LABEL: label_value(cached.name)},
            "annotations": {
                STATE_ANNOTATION: state,
                STATE_REPLACES_ANNOTATION: _digest(cached.state_annotation),
            },
            "ownerReferences": [owner | {"uid": cached.uid}],
        },
    }


def with_lease_state(cached: CachedCluster, lease: StateLease | None) -> CachedCluster:
    """Return the cluster with the state from its Lease, unless its own annotation is newer.

    An older release, or a manager without permission to write Leases, writes only the annotation.
    """
    if lease is None:
        return cached._replace(state_override=None)
    annotation = cached.state_annotation
    is_annotation_newer = cached.uid in annotation and _digest(annotation) != lease.replaced_digest
    if is_annotation_newer:
        return cached._replace(state_override=None)
    # If both are equal, reuse the annotation's string object.
    return cached._replace(state_override=annotation if lease.state == annotation else lease.state)


def _digest(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]
