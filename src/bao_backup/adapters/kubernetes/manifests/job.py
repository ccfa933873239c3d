"""Builds a run's Job, which is a single attempt with a deadline, and its ServiceAccount.

The ServiceAccount gets no Role: runs do not call the Kubernetes API.
"""

from __future__ import annotations

from bao_backup.adapters.kubernetes.api import objects
from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.manifests.metadata import (
    Manifest,
    build_metadata,
    common_labels,
    merge_with_template,
)
from bao_backup.adapters.kubernetes.manifests.pod import build_pod_spec
from bao_backup.adapters.kubernetes.manifests.work import JobWork

#: EKS reads the role of a ServiceAccount from this annotation.
EKS_ROLE_ANNOTATION = "eks.amazonaws.com/role-arn"


def build_job(work: JobWork, options: JobOptions) -> Manifest:
    """Build the Job. Its TTL is set later, once its result is in the status."""
    template = work.template
    labels = merge_with_template(template.labels, {**common_labels(work), **work.labels})
    pod_labels: dict[str, str] = {}
    for mounted in reversed(work.targets):
        if mounted.target.workload_identity:
            pod_labels |= mounted.target.workload_identity.pod_labels
    key_annotation = {objects.KEY_ANNOTATION: work.key} if work.key else {}
    # A restore starts suspended, so that the manager can record its uid before any pod exists.
    suspend_field = {"suspend": True} if work.component == objects.RESTORE_COMPONENT else {}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": build_metadata(
            work, work.name, labels, merge_with_template(template.annotations, work.annotations)
        ),
        "spec": {
            # One pod only. The manager retries backups; nobody retries restores, because a snapshot must
            # never be submitted twice. (The OpenBao operator's restores have 3 retries.)
            "backoffLimit": 0,
            "activeDeadlineSeconds": work.deadline_seconds,
            **suspend_field,
            "template": {
                "metadata": {
                    "labels": merge_with_template(pod_labels, labels),
                    "annotations": merge_with_template(template.annotations, key_annotation),
                },
                "spec": build_pod_spec(work, options),
            },
        },
    }


def build_service_account(work: JobWork) -> Manifest | None:
    """Build the ServiceAccount, with the annotations that cloud workload identity needs.

    Returns None if `jobTemplate.serviceAccountName` names an existing one. A ServiceAccount can have only one
    AWS role; additional roles are in the run's settings.
    """
    if work.template.service_account_name:
        return None
    annotations: dict[str, str] = {}
    run_targets = [mounted.target for mounted in work.targets]
    for target in reversed([*run_targets, *work.other_targets]):
        if target.workload_identity:
            annotations |= target.workload_identity.service_account_annotations
        if target.role_arn and target in run_targets:
            annotations[EKS_ROLE_ANNOTATION] = target.role_arn
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": build_metadata(work, work.service_account_name, annotations=annotations),
        "automountServiceAccountToken": False,
    }
