"""Parses the messages of the kubelet, the scheduler and the API server.

Only these messages name details such as a missing Secret, and no other module parses them. They are as in
Kubernetes 1.36: pkg/volume/secret, pkg/volume/projected, pkg/kubelet/kubelet_pods.go,
plugin/pkg/admission/serviceaccount. An unknown message gets a generic reason, and is quoted.
"""

import re

from bao_backup.adapters.kubernetes.job_outcome.pod import PodSpec
from bao_backup.adapters.kubernetes.job_outcome.reasons import RunExplanation, sanitize_message

_VOLUME_PATTERN = re.compile(r'for volume "(?P<volume>[^"]+)" : ')
_CREATE_ERROR_PATTERN = re.compile(r'Error creating: (?:pods "[^"]*" is forbidden: )?')
_CREATED_POD_PATTERN = re.compile(r"Created pod: (?P<pod>\S+)")
_MISSING_SECRET_PATTERN = re.compile(r'\bsecrets? "(?P<secret>[^"]+)" not found')
_MISSING_VOLUME_KEY_PATTERN = re.compile(r"references non-existent secret key: (?P<key>\S+)")
_MISSING_ENV_KEY_PATTERN = re.compile(r"couldn't find key (?P<key>\S+) in Secret [^/\s]+/(?P<secret>\S+)")
_IMAGE_MESSAGE_PREFIXES = (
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
_GENERIC_MESSAGES = frozenset(f"Error: {reason}" for reason in IMAGE_REASONS)
_MISSING_ACCOUNT_PATTERN = re.compile(r'\bserviceaccounts? "(?P<account>[^"]+)" not found')


def parse_created_pod(text: str) -> str:
    """Return the Pod name from the message of a `SuccessfulCreate` Event; empty if there is none."""
    match = _CREATED_POD_PATTERN.fullmatch(text)
    return match["pod"] if match is not None else ""


def is_taint_eviction(text: str) -> bool:
    """Return whether a `TaintManagerEviction` message reports an eviction, rather than its cancellation."""
    return text.startswith("Marking for deletion")


def explain_mount(text: str, spec: PodSpec, run: str) -> RunExplanation:
    """Explain why the run named `run` cannot start, from the message `text` of a `FailedMount` Event.

    The Pod's `spec` is needed to look up the Secret behind a volume that the message names.
    """
    explanation = _explain_missing_object(text, run)
    if explanation is not None:
        return explanation
    key_match = _MISSING_VOLUME_KEY_PATTERN.search(text)
    if key_match is not None:
        volume_match = _VOLUME_PATTERN.search(text)
        secrets = _volume_secrets(spec, volume_match["volume"] if volume_match else "")
        return _explain_missing_key(key_match["key"], " or ".join(secrets), run)
    return RunExplanation(reason="VolumeNotMounted", summary=f"cannot start {run}: {sanitize_message(text)}")


def explain_container_config(text: str, run: str) -> RunExplanation:
    """Explain why the named run cannot start, from the message of a `CreateContainerConfigError`."""
    explanation = _explain_missing_object(text, run)
    if explanation is not None:
        return explanation
    key_match = _MISSING_ENV_KEY_PATTERN.search(text)
    if key_match is not None:
        return _explain_missing_key(key_match["key"], key_match["secret"], run)
    return RunExplanation(reason="ContainerRefused", summary=f"cannot start {run}: {sanitize_message(text)}")


def explain_image(text: str, image: str, run: str) -> RunExplanation:
    """Explain that the named run cannot start because of `image`. `text` is the kubelet's pull error."""
    return RunExplanation(
        reason="ImageNotFound",
        summary=f'cannot start {run}: the node cannot pull the image "{image}": {sanitize_message(text)}',
    )


def explain_container_event(text: str, image: str, run: str) -> RunExplanation | None:
    """Explain a deleted Pod's failure from an Event about its container; None if the Event is generic."""
    if text in _GENERIC_MESSAGES:
        return None
    if text.startswith(_IMAGE_MESSAGE_PREFIXES):
        return explain_image(text, image, run)
    return explain_container_config(text.removeprefix("Error: "), run)


def explain_rejected_pod(text: str, run: str) -> RunExplanation:
    """Explain why the API server rejected the named run's Pod, from a `FailedCreate` Event's message."""
    match = _MISSING_ACCOUNT_PATTERN.search(text)
    if match is not None:
        return _explain_missing_account(match["account"], run)
    detail = _CREATE_ERROR_PATTERN.sub("", text, count=1)
    return RunExplanation(
        reason="PodRefused",
        summary=f"cannot start {run}: the API server rejected the pod: {sanitize_message(detail)}",
    )


def _explain_missing_object(text: str, run: str) -> RunExplanation | None:
    """Explain a message about a missing Secret or ServiceAccount; None for any other message."""
    secret = _MISSING_SECRET_PATTERN.search(text)
    if secret is not None:
        return RunExplanation(
            reason="SecretNotFound",
            summary=f'cannot start {run}: there is no Secret "{secret["secret"]}"',
        )
    account = _MISSING_ACCOUNT_PATTERN.search(text)
    return _explain_missing_account(account["account"], run) if account is not None else None


def _explain_missing_key(key: str, secret: str, run: str) -> RunExplanation:
    subject = f'the Secret "{secret}"' if secret else "the mounted Secret"
    return RunExplanation(
        reason="SecretKeyNotFound", summary=f'cannot start {run}: {subject} has no key "{key}"'
    )


def _explain_missing_account(name: str, run: str) -> RunExplanation:
    return RunExplanation(
        reason="ServiceAccountNotFound",
        summary=f'cannot start {run}: there is no ServiceAccount "{name}"',
    )


def _volume_secrets(spec: PodSpec, volume: str) -> tuple[str, ...]:
    """Return the names of the Secrets that the named volume mounts."""
    return next((entry.secrets for entry in spec.volumes or () if entry.name == volume), ())
