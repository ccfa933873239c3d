"""Reasons and messages for runs that ended without a result.

Messages from containers, the kubelet and the API server are truncated, and secrets in URLs are redacted.
"""

import re

from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.run.job_reasons import JOB_FAILURE_REASONS
from bao_backup.core.values import Value

#: The maximum length of a quoted external message.
MAX_QUOTE_LENGTH = 400
_MAX_ENDED_BECAUSE_LENGTH = 1_000

#: The userinfo and the query of a URL. A registry's response may contain signed URLs.
_USERINFO_PATTERN = re.compile(r"(?<=://)[^\s/@\"']*@")
_QUERY_PATTERN = re.compile(r"(://[^\s?\"']*)\?[^\s\"']*")


#: Hints for restores: their documents have other fields, and a restore is never retried.
_RESTORE_HINTS = {
    "ImageNotFound": (
        "correct spec.image, or check that the nodes can pull it: registry, network, imagePullSecrets"
    ),
    "ServiceAccountNotFound": "create the ServiceAccount, or correct spec.jobTemplate.serviceAccountName",
    "PodRefused": "change spec.jobTemplate to satisfy the rule that rejects the pod, or change that rule",
    "ContainerRefused": "correct spec.image and spec.jobTemplate so that the container can start",
    "Unschedulable": "add node capacity, or correct spec.jobTemplate: resources, nodeSelector, tolerations",
    "OutOfMemory": "raise spec.jobTemplate.resources.limits.memory",
    "Evicted": "give the pod resource requests or a priorityClassName",
    "NodeLost": "check the node",
    "PodDeleted": "check whether the pod was deleted manually or its node was drained",
    "DeadlineExceeded": "raise spec.activeDeadlineSeconds, or find out what is slow",
}
#: With these reasons, the executor never started: nothing was sent to any server.
NEVER_STARTED_REASONS = frozenset(
    {
        "ImageNotFound",
        "SecretNotFound",
        "SecretKeyNotFound",
        "ServiceAccountNotFound",
        "PodRefused",
        "ContainerRefused",
        "VolumeNotMounted",
        "Unschedulable",
        "PodNotStarted",
    }
)


class RunExplanation(Value, frozen=True, kw_only=True):
    """How a run ended, or why it cannot start."""

    #: One of `JOB_FAILURE_REASONS`.
    reason: str
    #: What failed, and why, on one line; what to do next comes from the reason.
    summary: str
    #: What to do next, if the hint of the reason is too general.
    hint: str = ""

    @property
    def message(self) -> str:
        """The summary and the hint, on one line."""
        return f"{one_line(self.summary)}; {self.hint or JOB_FAILURE_REASONS[self.reason].hint}"

    @property
    def restore_message(self) -> str:
        """The message for a restore whose run has ended."""
        next_step = "; then create a new OpenBaoRestore" if self.reason in NEVER_STARTED_REASONS else ""
        return f"{self.pending_restore_message}{next_step}"

    @property
    def pending_restore_message(self) -> str:
        """The message for a restore that may still start.

        Unlike `restore_message`, it does not suggest creating a new OpenBaoRestore, because both might then
        run.
        """
        hint = _RESTORE_HINTS.get(self.reason, JOB_FAILURE_REASONS[self.reason].hint)
        return f"{one_line(self.summary)}; {hint}"


def restore_exit_code(reason: str, *, may_have_started: bool) -> int:
    """Return the exit code of a restore without a result: "unknown" unless it certainly never started."""
    if may_have_started or reason not in NEVER_STARTED_REASONS:
        return RestoreUnknownError.exit_code
    return JOB_FAILURE_REASONS[reason].exit_code


def sanitize_message(text: str) -> str:
    """Make an external message safe to quote: one line, truncated, without secrets in URLs."""
    text = one_line(text).rstrip(".")
    text = _QUERY_PATTERN.sub(r"\1?…", _USERINFO_PATTERN.sub("", text))
    return text if len(text) <= MAX_QUOTE_LENGTH else text[: MAX_QUOTE_LENGTH - 1] + "…"


def format_ended_because(reason: str, message: str) -> str:
    """Format the value of `ENDED_BECAUSE_ANNOTATION`: "REASON: MESSAGE", truncated if necessary."""
    text = f"{reason}: {one_line(message)}"
    return text if len(text) <= _MAX_ENDED_BECAUSE_LENGTH else text[: _MAX_ENDED_BECAUSE_LENGTH - 1] + "…"


def parse_ended_because(value: str) -> tuple[str, str] | None:
    """Parse the value of `ENDED_BECAUSE_ANNOTATION` into reason and message; None if it is malformed."""
    reason, colon, message = value.partition(": ")
    if not colon or reason not in JOB_FAILURE_REASONS or not message:
        return None
    return reason, one_line(message)[:_MAX_ENDED_BECAUSE_LENGTH]
