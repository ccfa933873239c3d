"""The metadata that all objects of a run share: labels, and the cluster as owner."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.manifests.work import JobWork
from bao_backup.core.errors.base import InternalError

#: An object as JSON, as the API takes it.
Manifest = dict[str, Any]


def own_labels(work: JobWork) -> dict[str, str]:
    """Labels of all objects for this cluster's backups or restores."""
    cluster = work.cluster.metadata.name
    return {
        objects.APP_NAME: "openbao",
        objects.INSTANCE: objects.label_value(cluster),
        objects.MANAGED_BY: objects.OURS,
        objects.CLUSTER: objects.label_value(cluster),
        objects.COMPONENT: work.component,
    }


def metadata(
    work: JobWork,
    name: str,
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
) -> Manifest:
    """Make the metadata of an object: names, labels and owner.

    The cluster owns restores' Jobs, too: deleting an OpenBaoRestore during its restore must not stop its Job.
    The owner does not block the deletion of its cluster: some API servers then require rights on the
    finalizers of the cluster's object.
    """
    document, cluster = work.cluster, work.cluster.metadata
    if not cluster.uid:
        raise InternalError(f"create {name}", "the document has no UID, so it did not come from Kubernetes")
    made: Manifest = {
        "name": name,
        "namespace": cluster.namespace,
        "labels": dict(labels if labels is not None else own_labels(work)),
    }
    if annotations:
        made["annotations"] = dict(annotations)
    made["ownerReferences"] = [
        {
            "apiVersion": document.api_version,
            "kind": document.kind,
            "name": cluster.name,
            "uid": cluster.uid,
            "controller": True,
        }
    ]
    return made


def merged(theirs: Mapping[str, str], ours: Mapping[str, str]) -> dict[str, str]:
    """Merge a template's labels or annotations with ours. Ours win, and only we may set some of them."""
    return {key: value for key, value in theirs.items() if not objects.is_ours(key)} | dict(ours)
