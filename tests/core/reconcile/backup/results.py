"""Builds executor results for the tests of the manager's decisions."""

from datetime import datetime, timedelta
from typing import Any

from msgspec.structs import replace

from bao_backup.core.documents.status import StartRun
from bao_backup.core.run.outcome import Outcome, Result, RetentionOutcome

SECOND = timedelta(seconds=1)


def result_of(run: StartRun, began: datetime, took: timedelta, reason: str = "", **more: Any) -> Result:
    """Return a run's result, which is a failure if `reason` is given.

    The executor started 5 s after `began`, and finished 5 s before `began + took`.
    """
    result = Result(
        outcome=Outcome.FAILED if reason else Outcome.SUCCEEDED,
        reason=reason or "BackupSucceeded",
        message=f"it failed: {reason}" if reason else "stored and proven",
        exit_code=4 if reason else 0,
        key=run.key,
        size=0 if reason else 123_456,
        sha256="" if reason else "ab" * 32,
        started=began + 5 * SECOND,
        finished=began + took - 5 * SECOND,
        slot=run.slot,
        trigger=run.trigger,
        raft_index=0 if reason else 77,
        stored=0 if reason else 1,
    )
    return replace(result, **more)


def retention(dropped: tuple[str, ...] = (), failed: tuple[str, ...] = ()) -> RetentionOutcome:
    """Return a retention outcome that kept two backups."""
    return RetentionOutcome(kept=2, dropped=dropped, failed=failed)
