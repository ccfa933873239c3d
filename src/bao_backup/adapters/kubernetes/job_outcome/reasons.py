"""The reasons why a run ended without a result: a code for machines, and a message for people.

Messages of containers, the kubelet and the API server are shortened, and secrets in addresses are removed.
"""

from __future__ import annotations

import re

from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.run.job_reasons import REASONS
from bao_backup.core.values import Value

#: The maximum number of quoted characters of a foreign text.
LONGEST_SAID = 400
_LONGEST_ENDED_BECAUSE = 1_000

#: User and password, and the query, of an address: a registry's answer may contain signed URLs.
_USER = re.compile(r"(?<=://)[^\s/@\"']*@")
_QUERY = re.compile(r"(://[^\s?\"']*)\?[^\s\"']*")


#: Hints for restores: their documents have other fields, and a restore is never retried.
_HINTS_OF_RESTORES = {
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
NEVER_BEGAN = frozenset(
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

    #: One of `REASONS`.
    reason: str
    #: What failed, and why, on one line; what to do next comes from the reason.
    summary: str
    #: What to do next, if the hint of the reason is too general.
    hint: str = ""

    @property
    def message(self) -> str:
        """The whole on one line."""
        return f"{one_line(self.summary)}; {self.hint or REASONS[self.reason].hint}"

    @property
    def message_of_restore(self) -> str:
        """The same for a restore's run."""
        began = "" if self.reason not in NEVER_BEGAN else "; then create a new OpenBaoRestore"
        return f"{self.message_of_pending_restore}{began}"

    @property
    def message_of_pending_restore(self) -> str:
        """The same for a restore that may still start: another document would restore twice."""
        hint = _HINTS_OF_RESTORES.get(self.reason, REASONS[self.reason].hint)
        return f"{one_line(self.summary)}; {hint}"


def exit_code_of_restore(reason: str, *, began: bool) -> int:
    """The exit code. The outcome of a restore that may have started, and left no result, is unknown."""
    if began or reason not in NEVER_BEGAN:
        return RestoreUnknownError.exit_code
    return REASONS[reason].exit_code


def quoted(text: str) -> str:
    """Quote a foreign text in a message: on one line, shortened, without secrets in addresses."""
    text = one_line(text).rstrip(".")
    text = _QUERY.sub(r"\1?…", _USER.sub("", text))
    return text if len(text) <= LONGEST_SAID else text[: LONGEST_SAID - 1] + "…"


def ended_because(reason: str, message: str) -> str:
    """The value of the annotation `ENDED_BECAUSE`: "REASON: MESSAGE", the message cut."""
    text = f"{reason}: {one_line(message)}"
    return text if len(text) <= _LONGEST_ENDED_BECAUSE else text[: _LONGEST_ENDED_BECAUSE - 1] + "…"


def parse_ended_because(value: str) -> tuple[str, str] | None:
    """Reason and message of the annotation; None if we did not write it."""
    reason, colon, message = value.partition(": ")
    if not colon or reason not in REASONS or not message:
        return None
    return reason, one_line(message)[:_LONGEST_ENDED_BECAUSE]
