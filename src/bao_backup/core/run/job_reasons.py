"""Why a Job may end without a result, and what to do about each reason."""

from __future__ import annotations

from bao_backup.core.values import Value


class ReasonMeaning(Value, frozen=True, kw_only=True):
    """The exit code and the remedy of a reason."""

    exit_code: int
    hint: str


#: docs/reference/errors.md explains each.
REASONS = {
    "ImageNotFound": ReasonMeaning(
        exit_code=1,
        hint="correct spec.backup.image, or let the nodes pull it: registry, network, imagePullSecrets",
    ),
    "SecretNotFound": ReasonMeaning(
        exit_code=1, hint="create it in the cluster's namespace, or correct its name"
    ),
    "SecretKeyNotFound": ReasonMeaning(exit_code=1, hint="add the key to the Secret, or correct its name"),
    "ServiceAccountNotFound": ReasonMeaning(
        exit_code=1, hint="create it, or correct spec.backup.jobTemplate.serviceAccountName"
    ),
    "PodRefused": ReasonMeaning(
        exit_code=1, hint="change the rule that refuses it, or spec.backup.jobTemplate so that it fits"
    ),
    "ContainerRefused": ReasonMeaning(
        exit_code=1,
        hint="correct spec.backup.image and spec.backup.jobTemplate so that the container may start",
    ),
    "VolumeNotMounted": ReasonMeaning(
        exit_code=8, hint="look at the events of the Job's pod, and at its node"
    ),
    "Unschedulable": ReasonMeaning(
        exit_code=8, hint="add room, or correct spec.backup.jobTemplate: resources, nodeSelector, tolerations"
    ),
    "PodNotStarted": ReasonMeaning(exit_code=8, hint="look at the events of the Job's pod, and at its node"),
    "OutOfMemory": ReasonMeaning(exit_code=8, hint="raise spec.backup.jobTemplate.resources.limits.memory"),
    "Evicted": ReasonMeaning(
        exit_code=7, hint="it is tried again; if it happens often, give it requests or a priorityClassName"
    ),
    "NodeLost": ReasonMeaning(exit_code=7, hint="look at the node; it is tried again on another one"),
    "PodDeleted": ReasonMeaning(
        exit_code=7,
        hint="was it deleted by hand, or its node drained? What a run stored, bao-backup list shows",
    ),
    "DeadlineExceeded": ReasonMeaning(
        exit_code=7, hint="raise spec.backup.activeDeadlineSeconds, or look for what is slow"
    ),
    "GateEnded": ReasonMeaning(exit_code=7, hint="run the gate again before you upgrade"),
    "NoResult": ReasonMeaning(exit_code=8, hint="look at the log of the Job's pod"),
}
