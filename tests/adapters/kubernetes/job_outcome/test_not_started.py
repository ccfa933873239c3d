"""A Job whose Pod can never start is terminated with the reason. One whose Pod may still start is not."""

from datetime import timedelta

import pytest
from tests.adapters.kubernetes.job_outcome.jobs import (
    MOUNT,
    NAME,
    PULL,
    UNSCHEDULED,
    Json,
    active_job,
    after,
    at,
    condition,
    event,
    failed_job,
    job,
    pod,
    running,
    terminated,
    waiting,
)

from bao_backup.adapters.kubernetes.job_outcome.outcome import START_TIMEOUT, find_fatal_start_failure

NOW = after(700)
READY = condition("PodReadyToStartContainers", seconds=4)
REFUSED = f'Error creating: pods "{NAME}-" is forbidden: '
SCHEDULED = condition("PodScheduled", seconds=1)
CREATING = pod(waiting(), conditions=(SCHEDULED,))
FAILED_MOUNT = event("FailedMount", MOUNT, first=5, last=100)
NO_KEY = event(
    "FailedMount", 'MountVolume.SetUp failed for volume "ca" : references non-existent secret key: ca.crt'
)
SUMMED_UP = event(
    "FailedMount",
    "Unable to attach or mount volumes: unmounted volumes=[credentials]: context deadline exceeded",
    first=124,
)
TAG = '"registry.example/bao-backup:1.0.0"'
CONFIG = "CreateContainerConfigError"
ROOT = "container has runAsNonRoot and image will run as root"
NO_KEY_OF_VARIABLE = "couldn't find key t in Secret vault/a"
NO_ACCOUNT = event(
    "FailedCreate",
    f'{REFUSED}error looking up service account vault/a: serviceaccount "a" not found',
    kind="Job",
)
SECURITY = event(
    "FailedCreate",
    f'{REFUSED}violates PodSecurity "restricted:latest": allowPrivilegeEscalation != false',
    kind="Job",
)

#: The init container that copies a drill's server program.
FIRST = {"name": "server", "image": "openbao", "lastState": {}, "restartCount": 0}
NO_SECRET = pod(waiting(CONFIG, 'secret "a" not found'), conditions=(READY,))


@pytest.mark.parametrize(
    ("of", "pods", "events", "first", "reason", "words"),
    [
        (
            active_job(),
            [CREATING],
            [FAILED_MOUNT],
            5,
            "SecretNotFound",
            'there is no Secret "prod-s3"',
        ),
        (active_job(), [CREATING], [NO_KEY], 5, "SecretKeyNotFound", '"prod-ca" has no key "ca.crt"'),
        (active_job(), [CREATING], [FAILED_MOUNT, SUMMED_UP], 5, "SecretNotFound", '"prod-s3"'),
        (active_job(), [CREATING], [SUMMED_UP], 124, "VolumeNotMounted", "unmounted volumes=[credentials]"),
        (active_job(), [NO_SECRET], [], 4, "SecretNotFound", 'there is no Secret "a"'),
        (
            active_job(),
            [pod(waiting(CONFIG, NO_KEY_OF_VARIABLE))],
            [event("Failed", f"Error: {NO_KEY_OF_VARIABLE}", first=9)],
            9,
            "SecretKeyNotFound",
            'the Secret "a" has no key "t"',
        ),
        (
            active_job(),
            [pod(waiting(CONFIG, ROOT))],
            [],
            1,
            "ContainerRefused",
            f"{ROOT}; correct spec.backup.image",
        ),
        (
            active_job(),
            [pod(waiting("CreateContainerError", "no user"))],
            [],
            1,
            "ContainerRefused",
            "no user",
        ),
        (
            active_job(),
            [pod(waiting("ErrImagePull", PULL))],
            [],
            1,
            "ImageNotFound",
            f"{TAG}: {PULL}; correct",
        ),
        (
            active_job(),
            [pod(waiting("ImagePullBackOff", PULL))],
            [event("Failed", "Error: ErrImagePull", first=30, last=90)],
            30,
            "ImageNotFound",
            PULL,
        ),
        (
            active_job(),
            [
                pod(
                    waiting("PodInitializing"),
                    initContainerStatuses=[FIRST | {"state": waiting("ErrImagePull", PULL)}],
                )
            ],
            [],
            1,
            "ImageNotFound",
            PULL,
        ),
        (active_job(), [pod(waiting("InvalidImageName", "parse"))], [], 1, "ImageNotFound", "parse"),
        (active_job(), [pod(waiting("ErrImageNeverPull", "Never"))], [], 1, "ImageNotFound", "Never"),
        (job(), [], [NO_ACCOUNT], 5, "ServiceAccountNotFound", 'there is no ServiceAccount "a"'),
        (job(), [], [SECURITY], 5, "PodRefused", 'violates PodSecurity "restricted'),
    ],
)
def test_a_pod_that_cannot_start_is_a_fatal_failure_after_the_start_timeout(
    of: Json, pods: list[Json], events: list[Json], first: float, reason: str, words: str
) -> None:
    """The Pod lacks a Secret, key, volume, image or ServiceAccount, or it or its container is refused.

    The timeout of two minutes runs from the first sign of trouble. The message names the cause.
    """
    assert (
        find_fatal_start_failure(of, pods, events, after(first) + START_TIMEOUT - timedelta(seconds=1))
        is None
    )
    verdict = find_fatal_start_failure(of, pods, events, after(first) + START_TIMEOUT)
    assert verdict is not None
    assert verdict[0] == reason
    assert words in verdict[1]


@pytest.mark.parametrize(
    ("of", "pods", "events"),
    [
        (active_job(), [], []),
        (active_job(), [CREATING], []),
        (active_job(), [], [SECURITY]),
        (job(), [], [SECURITY, event("SuccessfulCreate", "", kind="Job")]),
        (active_job(), [pod(running(), phase="Running")], [FAILED_MOUNT]),
        (active_job(ready=1), [CREATING], [FAILED_MOUNT]),
        (active_job(), [pod(terminated(1), phase="Failed")], [FAILED_MOUNT]),
        (active_job(), [pod(waiting(), conditions=(SCHEDULED, READY))], [FAILED_MOUNT]),
        (active_job(), [CREATING], [FAILED_MOUNT, event("Pulling", "", first=101)]),
        (active_job(), [pod(waiting(), deleted=100)], [FAILED_MOUNT]),
        (failed_job(), [CREATING], [FAILED_MOUNT]),
        (active_job(), [CREATING], [event("FailedCreatePodSandBox", "network not ready")]),
        (
            active_job(),
            [pod(conditions=(condition("PodScheduled", "Unschedulable", 1, "False", UNSCHEDULED),))],
            [event("FailedScheduling", UNSCHEDULED)],
        ),
    ],
)
def test_there_is_no_fatal_start_failure_if_a_job_has_started_ended_or_may_still_start(
    of: Json, pods: list[Json], events: list[Json]
) -> None:
    """For example, the Pod is running, has run, has got past its problem, or is waiting for a node.

    The same holds if the Pod is being deleted, or the Job has already failed.
    """
    assert find_fatal_start_failure(of, pods, events, NOW) is None


def test_a_job_that_is_being_deleted_has_no_fatal_start_failure() -> None:
    of = active_job()
    of["metadata"]["deletionTimestamp"] = at(50)
    assert find_fatal_start_failure(of, [CREATING], [FAILED_MOUNT], NOW) is None


def test_a_start_failure_is_explained_by_the_newest_event() -> None:
    """Events may arrive in any order, and the scheduler's use other time fields than the kubelet's."""
    newer = event("FailedMount", MOUNT.replace("prod-s3", "newer"), first=150, last=200)
    verdict = find_fatal_start_failure(active_job(), [CREATING], [newer, FAILED_MOUNT], NOW)
    assert verdict is not None
    assert '"newer"' in verdict[1]
    series: Json = {"firstTimestamp": None, "lastTimestamp": None, "eventTime": "2026-11-22T02:00:06.000001Z"}
    series |= {"series": {"count": 9, "lastObservedTime": at(210)}}
    verdict = find_fatal_start_failure(active_job(), [CREATING], [newer, FAILED_MOUNT | series], NOW)
    assert verdict is not None
    assert '"prod-s3"' in verdict[1]


def unschedulable(why):
    """Return a Pod that cannot be scheduled for this reason."""
    return pod(conditions=(condition("PodScheduled", "Unschedulable", 5, "False", f"0/3 nodes: {why}"),))


NOT_ATTACHED = event("FailedAttachVolume", 'Multi-Attach error for volume "pvc-1"')


@pytest.mark.parametrize(
    ("of", "events", "reason"),
    [
        (unschedulable('persistentvolumeclaim "backups" not found'), [], "Unschedulable"),
        (unschedulable("pod has unbound immediate PersistentVolumeClaims"), [], "Unschedulable"),
        (unschedulable("3 Insufficient memory"), [], None),
        (CREATING, [NOT_ATTACHED], "VolumeNotMounted"),
        (CREATING, [NOT_ATTACHED, event("SuccessfulAttachVolume", "attached", first=9)], None),
    ],
)
def test_an_unavailable_volume_is_a_fatal_start_failure_only_with_a_fallback_target(of, events, reason):
    """A volume is not worth waiting for if a fallback target can take the backup.

    Even with a fallback, a lack of memory is not fatal, nor is a volume that is attached on a later try.
    """
    with_fallback = active_job(annotations={"openbao.org/fallback": "offsite"})
    assert (find_fatal_start_failure(with_fallback, [of], events, NOW) or [None])[0] == reason
    assert find_fatal_start_failure(with_fallback, [of], events, after(60)) is None
    assert find_fatal_start_failure(active_job(), [of], events, NOW) is None
