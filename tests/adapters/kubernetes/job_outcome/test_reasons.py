"""Each Job failure reason is documented, and Kubernetes' messages are explained and sanitized."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.adapters.kubernetes.job_outcome import event_messages
from bao_backup.adapters.kubernetes.job_outcome.pod import PodSpec
from bao_backup.adapters.kubernetes.job_outcome.reasons import (
    JOB_FAILURE_REASONS,
    MAX_QUOTE_LENGTH,
    RunExplanation,
    format_ended_because,
    parse_ended_because,
    sanitize_message,
)
from bao_backup.core.errors.base import one_line

PAGE = (Path(__file__).parents[4] / "docs/reference/errors.md").read_text()
reasons = st.sampled_from(sorted(JOB_FAILURE_REASONS))


@pytest.mark.parametrize("reason", JOB_FAILURE_REASONS)
def test_each_job_failure_reason_is_documented_with_exit_code_meaning_and_advice(reason: str) -> None:
    part = PAGE.partition("## How a slot ends without a result")[2].partition("\n## ")[0]
    (row,) = (line for line in part.splitlines() if line.startswith(f"| `{reason}` | "))
    _, _, exit_code, meaning, advice, _ = (cell.strip() for cell in row.split("|"))
    assert exit_code == str(JOB_FAILURE_REASONS[reason].exit_code)
    assert len(meaning) > 10
    assert len(advice) > 10


def test_a_job_failure_message_is_one_line_ending_in_its_own_or_the_default_hint() -> None:
    assert (
        RunExplanation(reason="NodeLost", summary="run a:\nlost").message
        == f"run a: lost; {JOB_FAILURE_REASONS['NodeLost'].hint}"
    )
    assert RunExplanation(reason="NodeLost", summary="run a", hint="wait").message == "run a; wait"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("one\n two\t\x1b[2J.", "one two [2J"),
        ("GET https://user:pass@reg/v2/a?X-Sig=SECRET&b=c: 403", "GET https://reg/v2/a?… 403"),
        (
            'Get "https://reg/token?scope=a": dial tcp: refused',
            'Get "https://reg/token?…": dial tcp: refused',
        ),
        ("http://SECRET@reg, https://SECRET@reg", "http://reg, https://reg"),
        ("registry.example/a@sha256:abc: not found", "registry.example/a@sha256:abc: not found"),
        ("x" * 500, "x" * (MAX_QUOTE_LENGTH - 1) + "…"),
    ],
)
def test_sanitizing_strips_control_characters_url_credentials_and_queries_and_truncates(
    text: str, expected: str
) -> None:
    """Messages from Kubernetes are sanitized before they are quoted in a run's result."""
    assert sanitize_message(text) == expected


@given(st.text())
def test_a_sanitized_kubernetes_message_is_short_and_printable_for_arbitrary_text(text: str) -> None:
    assert len(sanitize_message(text)) <= MAX_QUOTE_LENGTH
    assert sanitize_message(text).isprintable()


@given(reasons, st.text(max_size=800).map(one_line).filter(bool))
def test_reason_and_message_survive_a_round_trip_through_the_ended_because_annotation(
    reason: str, message: str
) -> None:
    assert parse_ended_because(format_ended_because(reason, message)) == (reason, message)


@given(reasons, st.text(min_size=1))
def test_the_ended_because_annotation_is_short_and_printable_for_arbitrary_messages(
    reason: str, message: str
) -> None:
    value = format_ended_because(reason, message)
    assert len(value) <= 1_000
    assert value.isprintable()


# --- messages of the kubelet and the API server ------------------------------------------------

SPEC = PodSpec()
REFUSED = 'Error creating: pods "a-" is forbidden: '
ACCOUNT = 'error looking up service account vault/b: serviceaccount "b" not found'
QUOTA = "exceeded quota: few, requested: pods=1, used: pods=1, limited: pods=1"
SECURITY = 'violates PodSecurity "restricted:latest"'
SETUP = 'MountVolume.SetUp failed for volume "credentials" : '


@pytest.mark.parametrize(
    ("text", "reason", "words"),
    [
        (f'{SETUP}secret "s3" not found', "SecretNotFound", 'no Secret "s3"'),
        (f'(combined from similar events): {SETUP}secrets "s3" not found', "SecretNotFound", '"s3"'),
        (
            f"{SETUP}references non-existent secret key: ca.crt",
            "SecretKeyNotFound",
            'the mounted Secret has no key "ca.crt"',
        ),
        (f'{SETUP}failed to fetch token: serviceaccounts "a" not found', "ServiceAccountNotFound", '"a"'),
        (f'{SETUP}configmap "ca" not found', "VolumeNotMounted", 'configmap "ca" not found; check'),
        (f"{SETUP}failed to sync secret cache: timed out", "VolumeNotMounted", "timed out; check"),
        ("", "VolumeNotMounted", "start a:;"),
    ],
)
def test_a_mount_error_is_explained_by_the_missing_secret_key_or_service_account(
    text: str, reason: str, words: str
) -> None:
    """Other mount errors are quoted, with the reason VolumeNotMounted."""
    explanation = event_messages.explain_mount(text, SPEC, "a")
    assert explanation.reason == reason
    assert words in explanation.message


@pytest.mark.parametrize(
    ("text", "reason", "words"),
    [
        ('secret "s3" not found', "SecretNotFound", 'no Secret "s3"'),
        ("couldn't find key token in Secret vault/s3", "SecretKeyNotFound", 'Secret "s3" has no key "token"'),
        ('configmap "a" not found', "ContainerRefused", 'configmap "a" not found'),
    ],
)
def test_a_container_config_error_is_explained_by_the_missing_secret_or_key(
    text: str, reason: str, words: str
) -> None:
    """Other errors, such as a missing ConfigMap, are quoted with the reason ContainerRefused."""
    explanation = event_messages.explain_container_config(text, "a")
    assert explanation.reason == reason
    assert words in explanation.message


@pytest.mark.parametrize(
    ("text", "reason", "words"),
    [
        (ACCOUNT, "ServiceAccountNotFound", 'no ServiceAccount "b"; create the ServiceAccount'),
        (QUOTA, "PodRefused", "exceeded quota: few"),
        (SECURITY, "PodRefused", SECURITY),
    ],
)
def test_a_rejected_pod_is_explained_by_the_missing_service_account_or_the_refusal(
    text: str, reason: str, words: str
) -> None:
    """Refusals by a quota or by Pod Security are quoted."""
    explanation = event_messages.explain_rejected_pod(REFUSED + text, "a")
    assert explanation.reason == reason
    assert words in explanation.message


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ('Failed to pull image "i": not found', "ImageNotFound"),
        ('Back-off pulling image "i": ErrImagePull: not found', "ImageNotFound"),
        ('Failed to apply default image tag "I": invalid reference', "ImageNotFound"),
        ('Container image "i" is not present with pull policy of Never', "ImageNotFound"),
        ('Error: secret "s3" not found', "SecretNotFound"),
        ("Error: ErrImagePull", None),
        ("Error: ImagePullBackOff", None),
    ],
)
def test_a_detailed_event_about_a_missing_image_or_secret_gives_the_matching_reason(
    text: str, reason: str | None
) -> None:
    """Once a Pod has been deleted, only its Events can explain the failure.

    A bare `ErrImagePull` or `ImagePullBackOff` gives no explanation.
    """
    explanation = event_messages.explain_container_event(text, "i", "a")
    assert (explanation.reason if explanation is not None else None) == reason
