"""Builds the final status of a restore: what happened, how to undo it, and what to do next."""

from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.names import restore_run_name
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import Condition, merge_condition
from bao_backup.core.errors.restore import (
    NodesNotJoinedError,
    RestoreSealedError,
    RestoreUnknownError,
    SealKeyRetiredError,
)
from bao_backup.core.formatting import format_size
from bao_backup.core.reconcile.backup.observed import RecordEvent, Run
from bao_backup.core.reconcile.restore.next_steps import (
    FIND_OUT_PREFIX,
    INIT_UNKNOWN_MESSAGE,
    NEXT_STEP_PREFIX,
    action_condition,
    describe_safety_backup_search,
    describe_undo,
    find_out_command,
    init_failure_hint,
    is_init_restore,
    safety_target_name,
    summarize_action,
)
from bao_backup.core.reconcile.restore.observed import ObservedRestore
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, status_warnings, warning_condition
from bao_backup.core.restore.outcome import FIND_OUT_COMMAND, revocations_reminder
from bao_backup.core.restore.rewording import options_to_fields
from bao_backup.core.restore.standbys import format_restart_instructions
from bao_backup.core.run.outcome import Result

#: The reason of a run that ended without a result.
NO_RESULT = "NoResult"
#: The condition of a restore that left stale standbys, and its reason. It is never cleared, since no manager
#: queries the servers.
RESTART_REQUIRED = "RestartRequired"
STALE_STANDBYS = "StaleStandbys"
#: Follows the message of a run that warned.
SEE_WARNINGS = f"; read the warnings in the condition {RUN_WARNING}"
_MAX_EVENT_LENGTH = 1000
#: The failures after which the server may have the backup's data.
_MAY_BE_APPLIED_REASONS = (
    RestoreSealedError.reason,
    NodesNotJoinedError.reason,
    RestoreUnknownError.reason,
    SealKeyRetiredError.reason,
)
_UNKNOWN_OUTCOME_MESSAGE = (
    f"it is unknown whether the server applied the snapshot: {RestoreUnknownError.default_hint}"
)


def status_after_run(observed: ObservedRestore, run: Run, now: datetime) -> tuple[RestoreStatus, RecordEvent]:
    """Return the restore's final status and event, from its finished run. See also `restart_events`."""
    result = run.result
    if result is None:
        message = f"the run {run.name} ended without a result; {_unknown_outcome_message(observed)}"
        return failed_status(observed, NO_RESULT, _append_undo_hint(message, observed), now)
    message = options_to_fields(result.message)  # the Job's image may be older
    if _is_outcome_unknown(result.reason, result) and result.reason != RestoreUnknownError.reason:
        message = f"{message}; {_unknown_outcome_message(observed)}"
    if hint := init_failure_hint(observed, result):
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
        status = replace(status, conditions=merge_condition(status.conditions, warning))
        message += SEE_WARNINGS
    if action := action_condition(observed, result):
        status = replace(status, conditions=merge_condition(status.conditions, action))
        message += NEXT_STEP_PREFIX + summarize_action(action)
    observed = replace(observed, status=status)
    if result.succeeded or result.reason in _MAY_BE_APPLIED_REASONS:
        # The manager adds this, because the end of a Job's message may be truncated.
        message += NEXT_STEP_PREFIX + revocations_reminder(result.safety_key)
    if result.safety_key or _is_outcome_unknown(result.reason, result):
        message = _append_undo_hint(message, observed)
    if not result.succeeded:
        return failed_status(observed, result.reason, message, result.finished, result)
    status = _final_status(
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
            message=format_restart_instructions(stale),
            last_transition_time=result.finished,
            observed_generation=observed.generation,
        )
        status = replace(status, conditions=merge_condition(status.conditions, restart))
    text = f"{status.snapshot_key}, {format_size(status.snapshot_size)}: {message}"
    return status, RecordEvent(reason="RestoreCompleted", message=text)


def restart_events(status: RestoreStatus) -> tuple[RecordEvent, ...]:
    """Return the warning event about stale standbys, if there are any. Recorded when the restore ends."""
    restart = status.condition(RESTART_REQUIRED)
    if restart is None:
        return ()
    return (RecordEvent(reason=STALE_STANDBYS, message=summarize_restart(restart), warning=True),)


def summarize_restart(restart: Condition) -> str:
    """Shorten the RestartRequired condition to one line for an event, leaving out its commands."""
    suffix = f"; the condition {RESTART_REQUIRED} of the OpenBaoRestore has the commands"
    first_line = restart.message.partition("\n")[0]
    return first_line[: _MAX_EVENT_LENGTH - len(suffix)] + suffix


def status_after_lost_run(observed: ObservedRestore, now: datetime) -> tuple[RestoreStatus, RecordEvent]:
    """Return the final status and event of a restore whose run disappeared. It is never started again."""
    message = (
        f"the run {restore_run_name(observed.name)} disappeared before it reported a result;"
        f" {_unknown_outcome_message(observed)}"
    )
    return failed_status(observed, RestoreUnknownError.reason, _append_undo_hint(message, observed), now)


def _unknown_outcome_message(observed: ObservedRestore) -> str:
    return INIT_UNKNOWN_MESSAGE if is_init_restore(observed) else _UNKNOWN_OUTCOME_MESSAGE


def _append_undo_hint(message: str, observed: ObservedRestore) -> str:
    """Append to `message` how to undo the restore from its safety backup.

    If the run did not report a safety backup but may have taken one, append how to search for it instead.
    """
    if observed.status.safety_backup_key:
        return f"{message}; {describe_undo(observed)}"
    document = observed.document
    may_have_safety_backup = document is None or document.spec.takes_safety_backup
    return f"{message}; {describe_safety_backup_search(observed)}" if may_have_safety_backup else message


def failed_status(
    observed: ObservedRestore, reason: str, message: str, finished: datetime, result: Result | None = None
) -> tuple[RestoreStatus, RecordEvent]:
    """Return the final status and event of a restore that failed for `reason`."""
    if _is_outcome_unknown(reason, result):
        complete = ("Unknown", RestoreUnknownError.reason)
    elif reason in {RestoreSealedError.reason, SealKeyRetiredError.reason}:
        complete = ("False", reason)
    else:
        complete = ("False", "RestoreFailed")
    status = _final_status(observed, RestorePhase.FAILED, reason, message, finished, complete)
    return status, RecordEvent(reason="RestoreFailed", message=f"{reason}: {message}", warning=True)


def _is_outcome_unknown(reason: str, result: Result | None) -> bool:
    if reason in {NO_RESULT, RestoreUnknownError.reason}:
        return True
    return result is not None and result.exit_code == RestoreUnknownError.exit_code


def _final_status(
    observed: ObservedRestore,
    phase: RestorePhase,
    reason: str,
    message: str,
    finished: datetime,
    complete: tuple[str, str],
) -> RestoreStatus:
    """Build the status of a restore that has ended.

    `complete` is the (status, reason) of the condition `RestoreComplete`. If the message or a warning
    mentions `restore --find-out`, that command is appended to the message with all its options.
    """
    suggests_find_out = any(FIND_OUT_COMMAND in text for text in (message, *status_warnings(observed.status)))
    if suggests_find_out and (command := find_out_command(observed)):
        message += FIND_OUT_PREFIX + command
    condition = Condition(
        type="RestoreComplete",
        status=complete[0],
        reason=complete[1],
        message=message,
        last_transition_time=finished,
        observed_generation=observed.generation,
    )
    return replace(
        observed.status,
        phase=phase,
        completion_time=finished,
        reason=reason,
        message=message,
        conditions=merge_condition(observed.status.conditions, condition),
    )
