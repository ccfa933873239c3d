"""Sample objects for the cache, and a cache that records the changes it reports."""

from typing import Any

from bao_backup.adapters.kubernetes.api.objects import (
    CLUSTER_LABEL,
    CLUSTER_UID,
    COMPONENT,
    MANAGED_BY,
    MANAGER_NAME,
    RECORDED_ANNOTATION,
    label_value,
)
from bao_backup.adapters.kubernetes.cache.object_cache import ObjectCache

Json = dict[str, Any]
LONG = "a-cluster-with-a-name-that-is-longer-than-any-label-may-be-on-kubernetes"


class ObservedCache:
    """An object cache, with lists of the clusters and restores that it reported as changed or deleted."""

    def __init__(self) -> None:
        self.changed: list[str] = []
        self.gone: list[str] = []
        self.restores_changed: list[str] = []
        self.restores_gone: list[str] = []
        self.cache = ObjectCache(self.changed.append, self.gone.append)
        self.cache.subscribe_to_restores(self.restores_changed.append, self.restores_gone.append)

    def clusters(self) -> dict[str, str]:
        """Return the resourceVersion of each cached cluster, by uid."""
        return {uid: known.resource_version for uid, known in self.cache.clusters.items()}

    def restore(self, uid: str = "u-1") -> str:
        """Return the alphabetically first name among a cluster's unfinished restores, or an empty string."""
        restores = self.cache.unfinished_restores(self.cache.get_cluster(uid)) or ()
        return min((restore.name for restore in restores), default="")


def cluster(version: int, uid: str = "u-1", name: str = "bao") -> Json:
    """Return a cluster with this resourceVersion."""
    metadata = {"namespace": "vault", "name": name, "uid": uid, "resourceVersion": str(version)}
    return {"metadata": metadata, "spec": {"replicas": version}}


def job(
    version: int,
    name: str = "backup-bao-1",
    uid: str = "j-1",
    *,
    of: str = "u-1",
    of_name: str = "bao",
    done: bool = False,
    kept: int | None = None,
    recorded: bool = False,
) -> Json:
    """Return one of our Jobs with this resourceVersion. With `of=""`, it belongs to another manager."""
    labels = {
        CLUSTER_LABEL: label_value(of_name),
        COMPONENT: "backup",
        MANAGED_BY: MANAGER_NAME if of else "other",
    }
    return {
        "metadata": {
            "namespace": "vault",
            "name": name,
            "uid": uid,
            "resourceVersion": str(version),
            "labels": labels,
            "annotations": ({CLUSTER_UID: of} if of else {})
            | ({RECORDED_ANNOTATION: "true"} if recorded else {}),
            "managedFields": [{"manager": "x"}],
        },
        "spec": {"template": {"spec": {"containers": [{"name": "backup", "image": "x" * 1000}]}}}
        | ({} if kept is None else {"ttlSecondsAfterFinished": kept}),
        "status": {"conditions": [{"type": "Complete", "status": "True"}]} if done else {"active": 1},
    }


def restore(
    version: int, phase: str | None = None, name: str = "back", uid: str = "r-1", **spec: Any
) -> Json:
    """Return a restore of the cluster `bao` with this resourceVersion."""
    metadata = {"namespace": "vault", "name": name, "uid": uid, "resourceVersion": str(version)}
    status = {"status": {"phase": phase}} if phase else {}
    return {"metadata": metadata, "spec": {"cluster": "bao"} | spec, **status}
