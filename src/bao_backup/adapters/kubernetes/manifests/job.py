"""The Job of a run, which is one attempt with a deadline, and its ServiceAccount.

The ServiceAccount gets no Role: runs do not call the Kubernetes API.
"""

from __future__ import annotations

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.manifests.metadata import Manifest, merged, metadata, own_labels
from bao_backup.adapters.kubernetes.manifests.pod import pod_spec
from bao_backup.adapters.kubernetes.manifests.work import JobWork

#: EKS reads the role of a ServiceAccount from this annotation.
EKS_ROLE = "eks.amazonaws.com/role-arn"


def job(work: JobWork, options: JobOptions) -> Manifest:
    """Make the Job. Its time to live is set later, when its result is in the status."""
    template = work.template
    labels = merged(template.labels, {**own_labels(work), **work.labels})
    pod_labels: dict[str, str] = {}
    for each in reversed(work.targets):
        pod_labels |= each.target.workload_identity.pod_labels if each.target.workload_identity else {}
    key = {objects.KEY: work.key} if work.key else {}
    # A restore starts suspended, so that the manager can record its uid before any pod exists.
    held = {"suspend": True} if work.component == objects.RESTORE_COMPONENT else {}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": metadata(work, work.name, labels, merged(template.annotations, work.annotations)),
        "spec": {
            # One pod only. The manager retries backups; nobody retries restores, because a snapshot must
            # never be submitted twice. (The existing operator's restores have 3 retries.)
            "backoffLimit": 0,
            "activeDeadlineSeconds": work.deadline_seconds,
            **held,
            "template": {
                "metadata": {
                    "labels": merged(pod_labels, labels),
                    "annotations": merged(template.annotations, key),
                },
                "spec": pod_spec(work, options),
            },
        },
    }


def service_account(work: JobWork) -> Manifest | None:
    """The ServiceAccount, with the annotations that the cloud's identity needs.

    None when `jobTemplate.serviceAccountName` names another. It can name only one AWS role. Further roles are
    in the run's settings.
    """
    if work.template.service_account_name:
        return None
    annotations: dict[str, str] = {}
    own = [each.target for each in work.targets]
    for target in reversed([*own, *work.others]):
        if target.workload_identity:
            annotations |= target.workload_identity.service_account_annotations
        if target.role_arn and target in own:
            annotations[EKS_ROLE] = target.role_arn
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": metadata(work, work.service_account_name, annotations=annotations),
        "automountServiceAccountToken": False,
    }
