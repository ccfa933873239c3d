"""The cached Jobs, ours and those of other managers, by cluster."""

from collections.abc import Iterator, Mapping
from typing import Any

from bao_backup.adapters.kubernetes.api.client import Json
from bao_backup.adapters.kubernetes.api.objects import (
    BACKUP_COMPONENT,
    BACKUP_TYPE,
    CLUSTER_LABEL,
    CLUSTER_UID,
    COMPONENT,
    RECORDED_ANNOTATION,
    RESTORE_COMPONENT,
    RESTORE_UID,
    UPGRADE_COMPONENT,
    annotations_of,
    label_value,
    labels_of,
)
from bao_backup.adapters.kubernetes.cache.cluster import is_newer_version
from bao_backup.adapters.kubernetes.job_outcome.outcome import is_finished, is_managed
from bao_backup.core.catalog.names import Task

#: Selects the Jobs of backups and restores of any manager.
JOB_SELECTOR = f"{COMPONENT} in ({BACKUP_COMPONENT},{RESTORE_COMPONENT},{UPGRADE_COMPONENT})"


class JobCache:
    """Jobs, indexed by their cluster's namespace and label value, and then by name."""

    def __init__(self) -> None:
        self._jobs: dict[tuple[str, str], dict[str, Json]] = {}
        #: Maps each Job's namespace and name to its cluster's key in `_jobs`.
        self._cluster_keys: dict[tuple[str, str], tuple[str, str]] = {}

    def store(self, body: Mapping[str, Any]) -> bool:
        """Store the Job if it is newer than the cached version. Return whether it was stored."""
        metadata = body["metadata"]
        cluster_key = _cluster_key(metadata)
        jobs = self._jobs.setdefault(cluster_key, {})
        cached = jobs.get(metadata["name"])
        # Versions increase across all objects of a kind: a Job that was created again is newer.
        if cached is not None and not is_newer_version(
            metadata["resourceVersion"], cached["metadata"]["resourceVersion"]
        ):
            return False
        jobs[metadata["name"]] = _trim_job(body)
        self._cluster_keys[metadata["namespace"], metadata["name"]] = cluster_key
        return True

    def remove(self, body: Mapping[str, Any]) -> None:
        """Remove a deleted Job."""
        metadata = body["metadata"]
        cluster_key = _cluster_key(metadata)
        jobs = self._jobs.get(cluster_key, {})
        cached = jobs.get(metadata["name"])
        if cached is not None and cached["metadata"]["uid"] == metadata["uid"]:
            del jobs[metadata["name"]]
            self._cluster_keys.pop((metadata["namespace"], metadata["name"]), None)
            if not jobs:
                del self._jobs[cluster_key]

    def for_cluster(self, namespace: str, cluster: str) -> list[Json]:
        """Return the Jobs of the named cluster."""
        return list(self._jobs.get((namespace, label_value(cluster)), {}).values())

    def get(self, namespace: str, cluster: str, name: str) -> Json | None:
        """Return the named Job if it belongs to this cluster."""
        return self._jobs.get((namespace, label_value(cluster)), {}).get(name)

    def find_by_name(self, namespace: str, name: str) -> Json | None:
        """Return the named Job, whichever cluster it belongs to."""
        cluster_key = self._cluster_keys.get((namespace, name))
        return self._jobs.get(cluster_key, {}).get(name) if cluster_key is not None else None

    def all(self) -> Iterator[Json]:
        """Yield all cached Jobs."""
        for jobs in list(self._jobs.values()):
            yield from list(jobs.values())


def cluster_uid(job: Mapping[str, Any]) -> str:
    """Return the uid of the Job's cluster; empty for Jobs of other managers."""
    uid = annotations_of(job["metadata"]).get(CLUSTER_UID, "")
    return uid if is_managed(job) else ""


def is_watched(job: Mapping[str, Any]) -> bool:
    """Return whether `JOB_SELECTOR` matches the Job, so that the watch receives its events."""
    component = labels_of(job["metadata"]).get(COMPONENT)
    return component in {BACKUP_COMPONENT, RESTORE_COMPONENT, UPGRADE_COMPONENT}


def is_restore_job(job: Mapping[str, Any]) -> bool:
    """Return whether the Job is a restore, of any manager."""
    return labels_of(job["metadata"]).get(COMPONENT) == RESTORE_COMPONENT


def is_task_job(job: Mapping[str, Any]) -> bool:
    """Return whether the Job is one of our tasks, such as a check. Its component is that of a backup."""
    return is_managed(job) and labels_of(job["metadata"]).get(BACKUP_TYPE) in set(Task)


def is_backup_job(job: Mapping[str, Any]) -> bool:
    """Return whether the Job is a backup, of any manager."""
    return not is_restore_job(job) and not is_task_job(job)


def restore_uid(job: Mapping[str, Any]) -> str:
    """Return the uid of the Job's restore; empty unless it is one of our restore Jobs."""
    uid = annotations_of(job["metadata"]).get(RESTORE_UID, "")
    return uid if is_managed(job) and is_restore_job(job) else ""


def is_recorded(job: Mapping[str, Any]) -> bool:
    """Return whether the Job's result is recorded in the status.

    Only `RECORDED_ANNOTATION` shows this. `ttlSecondsAfterFinished` does not, since another controller may
    have set it.
    """
    return is_managed(job) and is_finished(job) and RECORDED_ANNOTATION in annotations_of(job["metadata"])


def finished_at(job: Mapping[str, Any]) -> str:
    """Return the Job's finish time as the API's timestamp string, which sorts chronologically."""
    conditions = (job.get("status") or {}).get("conditions") or ()
    return max((condition.get("lastTransitionTime") or "" for condition in conditions), default="")


def _cluster_key(metadata: Mapping[str, Any]) -> tuple[str, str]:
    return metadata["namespace"], labels_of(metadata).get(CLUSTER_LABEL, "")


def _trim_job(body: Mapping[str, Any]) -> Json:
    """Return the Job without the fields that are never read. A recorded Job keeps little but metadata."""
    if is_recorded(body):
        kept_fields = ("name", "namespace", "uid", "resourceVersion", "labels", "annotations")
        spec = {"ttlSecondsAfterFinished": body["spec"].get("ttlSecondsAfterFinished")}
        metadata = {name: body["metadata"][name] for name in kept_fields if name in body["metadata"]}
        return {"metadata": metadata, "spec": spec, "status": {"conditions": body["status"]["conditions"]}}
    return dict(body) | {"metadata": {k: v for k, v in body["metadata"].items() if k != "managedFields"}}
