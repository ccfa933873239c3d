"""What the receivers are told of an OpenBaoRestore that has ended. No manager sees what follows, so once."""

from __future__ import annotations

from collections.abc import Iterator

from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.health.finding import CODES, Code, Finding, found
from bao_backup.core.health.warnings import run_warning
from bao_backup.core.reconcile.restore.next_steps import ACTION_REQUIRED, summarize_action
from bao_backup.core.reconcile.restore.run_ended import RESTART_REQUIRED, in_brief
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, warnings_of
from bao_backup.core.run.outcome import NOT_CHECKED

#: A status without any of these words has no finding, and need not be decoded.
SIGNS = (RestorePhase.FAILED, ACTION_REQUIRED, RESTART_REQUIRED, RUN_WARNING)


def findings_of_restore(namespace: str, name: str, status: RestoreStatus) -> Iterator[Finding]:
    """How the restore failed, what it left to do, and what it warned of."""
    ended = status.completion_time
    if ended is None:
        return

    def about(code: Code, message: str, *, critical: bool = False) -> Finding:
        remedy = f"{CODES[code].remedy}: kubectl -n {namespace} describe openbaorestore {name}"
        return found(
            code, ended, message, critical=critical, remedy=remedy, subject=name, reason=status.reason
        )

    if status.phase is RestorePhase.FAILED:
        # With another reason, the server is sealed, or nobody knows whose data it holds.
        complete = status.condition("RestoreComplete")
        critical = complete is not None and complete.reason != "RestoreFailed"
        message = f"the restore {name} failed; {status.reason}: {status.message}"
        yield about(Code.RESTORE_FAILED, message, critical=critical)
    if action := status.condition(ACTION_REQUIRED):
        message = f"the restore {name} needs manual action: {summarize_action(action)}"
        yield about(Code.RESTORE_UNFINISHED, message)
    if restart := status.condition(RESTART_REQUIRED):
        yield found(Code.STALE_STANDBYS, restart.last_transition_time, in_brief(restart), subject=name)
    if warnings := [warning for warning in warnings_of(status) if not warning.startswith(NOT_CHECKED)]:
        yield run_warning(f"restore {name}", ended, warnings)
