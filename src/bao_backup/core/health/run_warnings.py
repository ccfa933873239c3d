"""The finding `RunWarning`: what a run warned of. Receivers are told once, and it counts in no health.

What the receivers are told of an OpenBaoRestore that has ended. No manager sees what follows, so once.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from zlib import crc32

from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.health.finding import CODES, Code, Finding, found
from bao_backup.core.reconcile.restore.next_steps import ACTION_REQUIRED, summarize_action
from bao_backup.core.reconcile.restore.run_ended import RESTART_REQUIRED, in_brief
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, warnings_of
from bao_backup.core.run.outcome import NOT_CHECKED

#: Counts with their plurals, keys and times change from run to run, and make a warning no news.
_VARYING = re.compile(r"\S*\d\S*|s\b")

#: A status without any of these words has no finding, and need not be decoded.
SIGNS = (RestorePhase.FAILED, ACTION_REQUIRED, RESTART_REQUIRED, RUN_WARNING)


def run_warning(work: str, at: datetime, warnings: Sequence[str]) -> Finding:
    """The finding about the warnings of the last run of this work, such as "scrub"."""
    causes = dict.fromkeys(f"{crc32(_VARYING.sub('', warning).encode()):08x}" for warning in warnings)
    return found(
        Code.RUN_WARNING, at, f"the {work} warned: {'; '.join(warnings)}", subject=work, causes=causes
    )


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
