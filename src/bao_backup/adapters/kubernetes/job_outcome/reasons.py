"""The reasons why a run ended without a result: a code for machines, and a message for people.

Messages of containers, the kubelet and the API server are shortened, and secrets in addresses are removed.
"""

from __future__ import annotations

import re

from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.values import Value

#: The maximum number of quoted characters of a foreign text.
LONGEST_SAID = 400
_LONGEST_ENDED_BECAUSE = 1_000

#: User and password, and the query, of an address: a registry's answer may contain signed URLs.
_USER = re.compile(r"(?<=://)[^\s/@\"']*@")
_QUERY = re.compile(r"(://[^\s?\"']*)\?[^\s\"']*")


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


#: Hints for restores: their documents have other fields, and a restore is never retried.
_HINTS_OF_RESTORES = {
    "ImageNotFound": "correct spec.image, or let the nodes pull it: registry, network, imagePullSecrets",
    "ServiceAccountNotFound": "create it, or correct spec.jobTemplate.serviceAccountName",
    "PodRefused": "change the rule that refuses it, or spec.jobTemplate so that it fits",
    "ContainerRefused": "correct spec.image and spec.jobTemplate so that the container may start",
    "Unschedulable": "add room, or correct spec.jobTemplate: resources, nodeSelector, tolerations",
    "OutOfMemory": "raise spec.jobTemplate.resources.limits.memory",
    "Evicted": "give it requests or a priorityClassName",
    "NodeLost": "look at the node",
    "PodDeleted": "was it deleted by hand, or its node drained?",
    "DeadlineExceeded": "raise spec.activeDeadlineSeconds, or look for what is slow",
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
        hint = _HINTS_OF_RESTORES.get(self.reason, REASONS[self.reason].hint)
        began = "" if self.reason not in NEVER_BEGAN else "; then make another OpenBaoRestore"
        return f"{one_line(self.summary)}; {hint}{began}"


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
