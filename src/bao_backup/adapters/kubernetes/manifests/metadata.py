"""The metadata that all objects of a run share: labels, and the cluster as owner."""

from collections.abc import Mapping
from typing import Any

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.manifests.work import JobWork
from bao_backup.core.errors.base import InternalError

#: A Kubernetes object as JSON.
Manifest = dict[str, Any]


def common_labels(work: JobWork) -> dict[str, str]:
    """Return the labels shared by all objects of this cluster's backups or restores."""
    cluster = work.cluster.metadata.name
    return {
        objects.APP_NAME: "openbao",
        objects.INSTANCE: objects.label_value(cluster),
        objects.MANAGED_BY: objects.MANAGER_NAME,
        objects.CLUSTER_LABEL: objects.label_value(cluster),
        objects.COMPONENT: work.component,
    }


def build_metadata(
    work: JobWork,
    name: str,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
) -> Manifest:
    """Build an object's metadata: name, namespace, labels, annotations and owner reference.

    The cluster also owns restore Jobs, because deleting an OpenBaoRestore must not stop its running Job.
    `blockOwnerDeletion` is not set, because some API servers then require permission on the cluster's
    finalizers.
    """
    document = work.cluster
    cluster = document.metadata
    if not cluster.uid:
        raise InternalError(f"create {name}", "the document has no UID, so it did not come from Kubernetes")
    manifest: Manifest = {
        "name": name,
        "namespace": cluster.namespace,
        "labels": dict(labels if labels is not None else common_labels(work)),
    }
    if annotations:
        manifest["annotations"] = dict(annotations)
    manifest["ownerReferences"] = [
        {
            "apiVersion": document.api_version,
            "kind": document.kind,
            "name": cluster.name,
            "uid": cluster.uid,
            "controller": True,
        }
    ]
    return manifest


def merge_with_template(from_template: Mapping[str, str], from_manager: Mapping[str, str]) -> dict[str, str]:
    """Merge a template's labels or annotations with the manager's, which win. Reserved keys are dropped."""
    allowed = {key: value for key, value in from_template.items() if not objects.is_reserved_key(key)}
    return allowed | dict(from_manager)
