"""Parses the messages of the kubelet, the scheduler and the API server.

Only these messages name details such as a missing Secret, and no other module parses them. They are as in
Kubernetes 1.36: pkg/volume/secret, pkg/volume/projected, pkg/kubelet/kubelet_pods.go,
plugin/pkg/admission/serviceaccount. An unknown message gets a generic reason, and is quoted.
"""

from __future__ import annotations

import re

from bao_backup.adapters.kubernetes.job_outcome.pod import PodSpec
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, quoted

_VOLUME = re.compile(r'for volume "(?P<volume>[^"]+)" : ')
_REFUSED = re.compile(r'Error creating: (?:pods "[^"]*" is forbidden: )?')
_CREATED = re.compile(r"Created pod: (?P<pod>\S+)")
_NO_SECRET = re.compile(r'\bsecrets? "(?P<secret>[^"]+)" not found')
_NO_KEY_IN_VOLUME = re.compile(r"references non-existent secret key: (?P<key>\S+)")
_NO_KEY_IN_VARIABLE = re.compile(r"couldn't find key (?P<key>\S+) in Secret [^/\s]+/(?P<secret>\S+)")
_OF_IMAGES = (
    "Failed to pull image ",
    "Back-off pulling image ",
    "Failed to apply default image tag ",
    "Container image ",
)
#: The waiting reasons of a container whose image is unavailable, from pkg/kubelet/images.
IMAGE_REASONS = frozenset(
    {
        "ErrImagePull",
        "ImagePullBackOff",
        "ErrImageNeverPull",
        "InvalidImageName",
        "ImageInspectError",
        "RegistryUnavailable",
        "SignatureValidationFailed",
    }
)
#: Messages of Events that repeat a more precise one.
_TOO_GENERAL = frozenset(f"Error: {reason}" for reason in IMAGE_REASONS)
_NO_SERVICE_ACCOUNT = re.compile(r'\bserviceaccounts? "(?P<account>[^"]+)" not found')


def created_pod(text: str) -> str:
    """Return the Pod name from the message of a `SuccessfulCreate` Event; empty if there is none."""
    match = _CREATED.fullmatch(text)
    return match["pod"] if match is not None else ""


def marks_for_deletion(text: str) -> bool:
    """Return whether a `TaintManagerEviction` message reports an eviction, rather than its cancellation."""
    return text.startswith("Marking for deletion")


def explain_mount(text: str, spec: PodSpec, run: str) -> RunExplanation:
    """Explain a `FailedMount` Event. The Pod's spec shows which Secret belongs to a volume."""
    explanation = _missing(text, run)
    if explanation is not None:
        return explanation
    key_match = _NO_KEY_IN_VOLUME.search(text)
    if key_match is not None:
        volume_match = _VOLUME.search(text)
        secrets = _secrets_of(spec, volume_match["volume"] if volume_match else "")
        return _no_key(key_match["key"], " or ".join(secrets), run)
    return RunExplanation(reason="VolumeNotMounted", summary=f"cannot start {run}: {quoted(text)}")


def explain_container_config(text: str, run: str) -> RunExplanation:
    """Explain the state `CreateContainerConfigError` of a container."""
    explanation = _missing(text, run)
    if explanation is not None:
        return explanation
    key_match = _NO_KEY_IN_VARIABLE.search(text)
    if key_match is not None:
        return _no_key(key_match["key"], key_match["secret"], run)
    return RunExplanation(reason="ContainerRefused", summary=f"cannot start {run}: {quoted(text)}")


def explain_image(text: str, image: str, run: str) -> RunExplanation:
    """Explain an image that the kubelet cannot pull."""
    return RunExplanation(
        reason="ImageNotFound",
        summary=f'cannot start {run}: the node cannot pull the image "{image}": {quoted(text)}',
    )


def explain_failure(text: str, image: str, run: str) -> RunExplanation | None:
    """Explain a deleted Pod's failure from an Event about its container; None if the Event is generic."""
    if text in _TOO_GENERAL:
        return None
    if text.startswith(_OF_IMAGES):
        return explain_image(text, image, run)
    return explain_container_config(text.removeprefix("Error: "), run)


def explain_refused_pod(text: str, run: str) -> RunExplanation:
    """Explain a Job's `FailedCreate` Event."""
    match = _NO_SERVICE_ACCOUNT.search(text)
    if match is not None:
        return _no_service_account(match["account"], run)
    detail = _REFUSED.sub("", text, count=1)
    return RunExplanation(
        reason="PodRefused", summary=f"cannot start {run}: the API server rejected the pod: {quoted(detail)}"
    )


def _missing(text: str, run: str) -> RunExplanation | None:
    """Explain a message about a missing Secret or ServiceAccount; None for any other message."""
    secret = _NO_SECRET.search(text)
    if secret is not None:
        return RunExplanation(
            reason="SecretNotFound",
            summary=f'cannot start {run}: there is no Secret "{secret["secret"]}"',
        )
    account = _NO_SERVICE_ACCOUNT.search(text)
    return _no_service_account(account["account"], run) if account is not None else None


def _no_key(key: str, secret: str, run: str) -> RunExplanation:
    subject = f'the Secret "{secret}"' if secret else "the mounted Secret"
    return RunExplanation(
        reason="SecretKeyNotFound", summary=f'cannot start {run}: {subject} has no key "{key}"'
    )


def _no_service_account(name: str, run: str) -> RunExplanation:
    return RunExplanation(
        reason="ServiceAccountNotFound",
        summary=f'cannot start {run}: there is no ServiceAccount "{name}"',
    )


def _secrets_of(spec: PodSpec, volume: str) -> tuple[str, ...]:
    """Return the names of the Secrets that the named volume mounts."""
    return next((entry.secrets for entry in spec.volumes or () if entry.name == volume), ())
