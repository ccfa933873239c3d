"""Requests for a backup now: the class that one asks for, and how its author follows it in the status.

A request is one text, since it travels as the value of an annotation. Its beginning names the class.
A gate is the command that waits for a backup before an upgrade. Its request ends with it: a later backup of
that class would hold upgraded data, and retention would delete a real one for it.
"""

from __future__ import annotations

from enum import Enum, auto

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.catalog.selection import ORDINARY
from bao_backup.core.documents.status import Attempt, BackupStatus
from bao_backup.core.errors.configuration import ConfigurationError

#: The classes that people may ask for. Others are made by restores and by `reseal`.
REQUESTED_CLASSES = (ORDINARY, PRE_UPGRADE_KIND)
#: How the request of a gate ends.
WITH_GATE = "-while-gate-waits"


def trigger_of_class(name: str) -> Trigger:
    """The trigger of a requested backup of this class. Raises ConfigurationError for another class."""
    if name not in REQUESTED_CLASSES:
        raise ConfigurationError(
            f"take a backup of class {name[:100]!r}",
            f"expected {' or '.join(REQUESTED_CLASSES)}",
            hint="choose one of these classes",
        )
    return trigger_of_request(name)


def trigger_of_request(request: str) -> Trigger:
    """The trigger of the run for this request."""
    return Trigger.PRE_UPGRADE if request.startswith(PRE_UPGRADE_KIND) else Trigger.MANUAL


def kind_of_trigger(trigger: Trigger) -> str:
    """The class in the key of a scheduled or requested backup. Empty for an ordinary one."""
    return PRE_UPGRADE_KIND if trigger is Trigger.PRE_UPGRADE else ""


def request_for(trigger: Trigger, unique: str) -> str:
    """The request for a run with this trigger. `unique` tells it from all earlier ones."""
    return "-".join(filter(None, (kind_of_trigger(trigger), unique)))


def has_gate(request: str) -> bool:
    """Whether the request ends with its gate."""
    return request.startswith(PRE_UPGRADE_KIND) and request.endswith(WITH_GATE)


def check_class(request: str, trigger: Trigger) -> None:
    """Raise ConfigurationError if the request's run has another trigger than the request asks for."""
    if trigger is not trigger_of_request(request):
        raise ConfigurationError(
            f"wait for {request}",
            "the manager is too old for --class, and took an ordinary backup instead",
            hint="upgrade the manager, or omit --class",
        )


class RequestState(Enum):
    """What the status says of a request."""

    #: It waits, or its run is under way.
    OPEN = auto()
    SUCCEEDED = auto()
    FAILED = auto()
    #: Another request replaced it, or later runs hide how it ended. Only a new request gets an answer.
    LOST = auto()


def follow_request(
    request: str, run: Attempt | None, status: BackupStatus, annotation: str
) -> tuple[RequestState, Attempt | None]:
    """The state of a request, and its run once that is known. No other run ever counts for it.

    Args:
        request: what was asked.
        run: its run, as the last call returned it.
        status: the cluster's status now.
        annotation: the request that the cluster has now; empty if there is none.
    """
    attempt, good = status.attempt, status.last_successful_backup
    handled = status.last_handled_manual_trigger
    # A slot's attempt may have taken the place of the request's by now, even one that began earlier.
    if run is None and handled == request and attempt and attempt.trigger is not Trigger.SCHEDULED:
        run = attempt
    if run and attempt and attempt.target and (attempt.slot, attempt.trigger) == (run.slot, run.trigger):
        run = attempt  # a fallback target has taken over
    if run is None:
        return RequestState.LOST if annotation in ("", handled) else RequestState.OPEN, None
    if good is not None and good.key == run.key:
        return RequestState.SUCCEEDED, run
    if attempt is not None and attempt.key == run.key and not attempt.settled:
        return RequestState.OPEN, run
    hidden = good is not None and good.time >= run.accepted and (attempt is None or attempt.key != run.key)
    failed = status.last_failure_time is not None and status.consecutive_failures > 0
    return RequestState.FAILED if failed and not hidden else RequestState.LOST, run
