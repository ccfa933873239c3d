"""Why a Job may end without a result, and what to do about each reason."""

from bao_backup.core.values import Value


class JobFailureInfo(Value, frozen=True, kw_only=True):
    """The exit code and the hint for one reason of a Job's failure."""

    exit_code: int
    hint: str


#: Where a Job's resources are set. Drills ignore those of the template.
RESOURCES_FIELDS = "spec.backup.jobTemplate.resources (for a drill, spec.backup.restoreTest.server.resources)"
_RETRIES = (
    "a backup is tried at once on any fallback target; after that, a scheduled backup is retried until its "
    "deadline, but a manual or pre-upgrade one is not"
)

#: docs/reference/errors.md explains each.
JOB_FAILURE_REASONS = {
    "ImageNotFound": JobFailureInfo(
        exit_code=1,
        hint="correct spec.backup.image, or check the registry, the network and imagePullSecrets",
    ),
    "SecretNotFound": JobFailureInfo(
        exit_code=1, hint="create the Secret in the cluster's namespace, or correct its name"
    ),
    "SecretKeyNotFound": JobFailureInfo(exit_code=1, hint="add the key to the Secret, or correct its name"),
    "ServiceAccountNotFound": JobFailureInfo(
        exit_code=1, hint="create the ServiceAccount, or correct spec.backup.jobTemplate.serviceAccountName"
    ),
    "PodRefused": JobFailureInfo(
        exit_code=1,
        hint="change the rule that rejects the pod, or adjust spec.backup.jobTemplate to satisfy it",
    ),
    "ContainerRefused": JobFailureInfo(
        exit_code=1,
        hint="correct spec.backup.image and spec.backup.jobTemplate so that the container can start",
    ),
    "VolumeNotMounted": JobFailureInfo(exit_code=8, hint="check the events of the Job's pod, and its node"),
    "Unschedulable": JobFailureInfo(
        exit_code=8,
        hint=f"add capacity, or fix {RESOURCES_FIELDS}, or the jobTemplate's nodeSelector or tolerations",
    ),
    "PodNotStarted": JobFailureInfo(exit_code=8, hint="check the events of the Job's pod, and its node"),
    "OutOfMemory": JobFailureInfo(exit_code=8, hint=f"raise limits.memory in {RESOURCES_FIELDS}"),
    "Evicted": JobFailureInfo(
        exit_code=7,
        hint=f"{_RETRIES}; if this happens often, set resource requests or a priorityClassName",
    ),
    "NodeLost": JobFailureInfo(exit_code=7, hint=f"check the node; {_RETRIES}"),
    "PodDeleted": JobFailureInfo(
        exit_code=7,
        hint="check for a manual deletion or a node drain; bao-backup list shows what the run stored",
    ),
    "DeadlineExceeded": JobFailureInfo(
        exit_code=7, hint="raise spec.backup.activeDeadlineSeconds, or find out what is slow"
    ),
    "GateEnded": JobFailureInfo(exit_code=7, hint="run the gate again before you upgrade"),
    "NoResult": JobFailureInfo(exit_code=8, hint="check the log of the Job's pod"),
}
