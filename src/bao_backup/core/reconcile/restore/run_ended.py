"""Builds the final status of a restore: what happened, how to undo it, and what to do next."""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import Condition, conditions_with
from bao_backup.core.errors.restore import RestoreSealedError, RestoreUnknownError
from bao_backup.core.reconcile.backup.observed import RecordEvent, Run
from bao_backup.core.reconcile.restore.next_steps import (
    INITIALIZE_UNKNOWN,
    NEXT,
    TO_FIND_OUT,
    action_condition,
    advice_after_failure,
    describe_search,
    describe_way_back,
    find_out_command,
    initializes,
    safety_target_name,
    summarize_action,
)
from bao_backup.core.reconcile.restore.observed import ObservedRestore
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, warning_condition, warnings_of
from bao_backup.core.restore.outcome import FIND_OUT
from bao_backup.core.restore.rewording import as_fields
from bao_backup.core.restore.standbys import restart_advice
from bao_backup.core.run.outcome import Result
from bao_backup.core.text import size_in_words

#: The reason of a run that ended without a result.
NO_RESULT = "NoResult"
#: The condition of a restore that left stale standbys, and its reason. It is never cleared, since no manager
#: queries the servers.
RESTART_REQUIRED = "RestartRequired"
STALE_STANDBYS = "StaleStandbys"
#: Follows the message of a run that warned.
SEE_WARNINGS = f"; read the warnings in the condition {RUN_WARNING}"
_LONGEST_EVENT = 1000
_NOT_KNOWN = f"it is unknown whether the server applied the snapshot: {RestoreUnknownError.default_hint}"


def end_of_run(observed: ObservedRestore, run: Run, now: datetime) -> tuple[RestoreStatus, RecordEvent]:
    """Return the restore's final status and event, from its finished run. See also `restart_events`."""
    result = run.result
    if result is None:
        message = f"the run {run.name} ended without a result; {_not_known(observed)}"
        return fail(observed, NO_RESULT, _with_way_back(message, observed), now)
    message = as_fields(result.message)  # the Job's image may be older
    if _is_unknown(result.reason, result) and result.reason != RestoreUnknownError.reason:
        message = f"{message}; {_not_known(observed)}"
    if hint := advice_after_failure(observed, result):
        message = f"{message}; {hint}"
    status = replace(
        observed.status,
        start_time=observed.status.start_time or result.started,
        snapshot_key=result.key or observed.status.snapshot_key,
        snapshot_size=result.size or observed.status.snapshot_size,
        snapshot_target=result.source_target,
        safety_backup_key=result.safety_key,
        safety_backup_target=safety_target_name(observed, result.target) if result.safety_key else "",
    )
    if warning := warning_condition(observed, result):
        status = replace(status, conditions=conditions_with(status.conditions, warning))
        message += SEE_WARNINGS
    if action := action_condition(observed, result):
        status = replace(status, conditions=conditions_with(status.conditions, action))
        message += NEXT + summarize_action(action)
    observed = replace(observed, status=status)
    if result.safety_key or _is_unknown(result.reason, result):
        message = _with_way_back(message, observed)
    if not result.succeeded:
        return fail(observed, result.reason, message, result.finished, result)
    status = _ended(
        observed,
        RestorePhase.COMPLETED,
        result.reason,
        message,
        result.finished,
        ("True", "RestoreSucceeded"),
    )
    if stale := result.stale_standbys:
        restart = Condition(
            type=RESTART_REQUIRED,
            status="True",
            reason=STALE_STANDBYS,
            message=restart_advice(stale),
            last_transition_time=result.finished,
            observed_generation=observed.generation,
        )
        status = replace(status, conditions=conditions_with(status.conditions, restart))
    text = f"{status.snapshot_key}, {size_in_words(status.snapshot_size)}: {message}"
    return status, RecordEvent(reason="RestoreCompleted", message=text)


def restart_events(status: RestoreStatus) -> tuple[RecordEvent, ...]:
    """Return the warning event about stale standbys, if there are any. Recorded when the restore ends."""
    restart = status.condition(RESTART_REQUIRED)
    if restart is None:
        return ()
    return (RecordEvent(reason=STALE_STANDBYS, message=in_brief(restart), warning=True),)


def in_brief(restart: Condition) -> str:
    """Shorten the RestartRequired condition to one line for an event, leaving out its commands."""
    suffix = f"; the condition {RESTART_REQUIRED} of the OpenBaoRestore has the commands"
    first_line = restart.message.partition("\n")[0]
    return first_line[: _LONGEST_EVENT - len(suffix)] + suffix


def lost(observed: ObservedRestore, now: datetime) -> tuple[RestoreStatus, RecordEvent]:
    """Return the final status and event of a restore whose run disappeared. It is never started again."""
    message = (
        f"the run {restore_run_name(observed.name)} disappeared before it reported a result;"
        f" {_not_known(observed)}"
    )
    return fail(observed, RestoreUnknownError.reason, _with_way_back(message, observed), now)


def _not_known(observed: ObservedRestore) -> str:
    return INITIALIZE_UNKNOWN if initializes(observed) else _NOT_KNOWN


def _with_way_back(message: str, observed: ObservedRestore) -> str:
    """Append how to undo the restore or, if its safety backup's key is unknown, how to find that."""
    if observed.status.safety_backup_key:
        return f"{message}; {describe_way_back(observed)}"
    document = observed.document
    may_have_safety_backup = document is None or document.spec.takes_safety_backup
    return f"{message}; {describe_search(observed)}" if may_have_safety_backup else message


def fail(
    observed: ObservedRestore, reason: str, message: str, ended: datetime, result: Result | None = None
) -> tuple[RestoreStatus, RecordEvent]:
    """Return the final status and event of a restore that failed for `reason`."""
    if _is_unknown(reason, result):
        complete = ("Unknown", RestoreUnknownError.reason)
    elif reason == RestoreSealedError.reason:
        complete = ("False", RestoreSealedError.reason)
    else:
        complete = ("False", "RestoreFailed")
    status = _ended(observed, RestorePhase.FAILED, reason, message, ended, complete)
    return status, RecordEvent(reason="RestoreFailed", message=f"{reason}: {message}", warning=True)


def _is_unknown(reason: str, result: Result | None) -> bool:
    if reason in {NO_RESULT, RestoreUnknownError.reason}:
        return True
    return result is not None and result.exit_code == RestoreUnknownError.exit_code


def _ended(
    observed: ObservedRestore,
    phase: RestorePhase,
    reason: str,
    message: str,
    ended: datetime,
    complete: tuple[str, str],
) -> RestoreStatus:
    """Build the status of an ended restore, appending the full --find-out command if it is suggested.

    `complete` is the (status, reason) of the condition `RestoreComplete`.
    """
    suggests_find_out = any(FIND_OUT in text for text in (message, *warnings_of(observed.status)))
    if suggests_find_out and (command := find_out_command(observed)):
        message += TO_FIND_OUT + command
    condition = Condition(
        type="RestoreComplete",
        status=complete[0],
        reason=complete[1],
        message=message,
        last_transition_time=ended,
        observed_generation=observed.generation,
    )
    return replace(
        observed.status,
        phase=phase,
        completion_time=ended,
        reason=reason,
        message=message,
        conditions=conditions_with(observed.status.conditions, condition),
    )
