"""On-demand backup requests: their backup class, and how to track them in the cluster's status.

A request is a single string, because it is passed as an annotation value. Its prefix names the class.

A gate is the command that waits for a backup before an upgrade. Its request expires when the gate exits: a
later backup of that class would hold upgraded data, and retention would delete a real one to keep it.
"""

from enum import Enum, auto

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.catalog.names import PRE_UPGRADE_KIND
from bao_backup.core.catalog.selection import ORDINARY_CLASS
from bao_backup.core.documents.status import Attempt, BackupStatus
from bao_backup.core.errors.configuration import ConfigurationError

#: The classes that users may request. The others are created by restores and by `reseal`.
REQUESTABLE_CLASSES = (ORDINARY_CLASS, PRE_UPGRADE_KIND)
#: The suffix of a gate's request.
GATE_SUFFIX = "-while-gate-waits"


def trigger_for_class(name: str) -> Trigger:
    """Return the trigger for a backup of this class. Raises ConfigurationError if it cannot be requested."""
    if name not in REQUESTABLE_CLASSES:
        raise ConfigurationError(
            f"take a backup of class {name[:100]!r}",
            f"expected {' or '.join(REQUESTABLE_CLASSES)}",
            hint="choose one of these classes",
        )
    return trigger_for_request(name)


def trigger_for_request(request: str) -> Trigger:
    """Return the trigger of the run for this request."""
    return Trigger.PRE_UPGRADE if request.startswith(PRE_UPGRADE_KIND) else Trigger.MANUAL


def kind_for_trigger(trigger: Trigger) -> str:
    """Return the class prefix for the key of a backup with this trigger, or "" for an ordinary backup."""
    return PRE_UPGRADE_KIND if trigger is Trigger.PRE_UPGRADE else ""


def build_request(trigger: Trigger, unique_id: str) -> str:
    """Build the request for a run with this trigger. `unique_id` distinguishes it from earlier requests."""
    return "-".join(filter(None, (kind_for_trigger(trigger), unique_id)))


def is_gate_request(request: str) -> bool:
    """Whether the request comes from a gate: the command that waits for a backup before an upgrade.

    Such a request expires when the gate exits.
    """
    return request.startswith(PRE_UPGRADE_KIND) and request.endswith(GATE_SUFFIX)


class RequestState(Enum):
    """The state of a request, according to the cluster's status."""

    #: The request is pending, or its run is in progress.
    OPEN = auto()
    SUCCEEDED = auto()
    FAILED = auto()
    #: Another request replaced it, or later runs overwrote its outcome. Only a new request gets a result.
    LOST = auto()


def track_request(
    request: str, run: Attempt | None, status: BackupStatus, annotation: str
) -> tuple[RequestState, Attempt | None]:
    """Return the state of an on-demand backup request, and the run that serves it once that is known.

    Only the request's own run decides the state: a scheduled backup never satisfies a request.

    Args:
        request: the request to track.
        run: the run that the previous call of this function returned; None in the first call.
        status: the cluster's current status.
        annotation: the request that is now in the cluster's annotation; empty if there is none.
    """
    attempt = status.attempt
    last_success = status.last_successful_backup
    last_handled = status.last_handled_manual_trigger
    # A scheduled attempt may have replaced the request's attempt by now, even one that began earlier.
    if run is None and last_handled == request and attempt and attempt.trigger is not Trigger.SCHEDULED:
        run = attempt
    if run and attempt and attempt.target and (attempt.slot, attempt.trigger) == (run.slot, run.trigger):
        run = attempt  # a fallback target has taken over
    if run is None:
        state = RequestState.LOST if annotation in ("", last_handled) else RequestState.OPEN
        return state, None
    if last_success is not None and last_success.key == run.key:
        return RequestState.SUCCEEDED, run
    if attempt is not None and attempt.key == run.key and not attempt.settled:
        return RequestState.OPEN, run
    is_superseded = (
        last_success is not None
        and last_success.time >= run.accepted
        and (attempt is None or attempt.key != run.key)
    )
    has_failed = status.last_failure_time is not None and status.consecutive_failures > 0
    state = RequestState.FAILED if has_failed and not is_superseded else RequestState.LOST
    return state, run
