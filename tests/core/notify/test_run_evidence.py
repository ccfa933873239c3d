"""What a backup from cron shows of the failures of other jobs."""

import pytest
from tests.core.reconcile.backup.world import at

from bao_backup.core.notify.ledger import JobNotes
from bao_backup.core.notify.run_evidence import backup_disproves
from bao_backup.core.notify.runs import RunReport
from bao_backup.core.run.outcome import Outcome, Result

BEFORE, FAILED, BY_HAND, STARTED, OWN = map(at, ("00:30", "01:00", "01:30", "02:00", "02:01"))


@pytest.mark.parametrize(
    ("code", "recorded", "seen", "ends"),
    [
        ("DrillFailed", None, {"last_drilled": BY_HAND}, True),
        ("DrillFailed", None, {"last_drilled": BEFORE}, False),
        ("DrillFailed", None, {}, False),
        ("ScrubFailed", True, {}, True),
        ("ScrubFailed", True, {"damaged": 1, "last_verified": BY_HAND}, False),
        ("ScrubFailed", True, {"damaged": None}, False),
        ("VerifyFailed", False, {"last_verified": BY_HAND}, False),
        ("ScrubFailed", None, {}, False),
        ("ScrubFailed", None, {"last_verified": BY_HAND}, True),
        ("ScrubFailed", None, {"last_verified": OWN}, False),
        ("CopyFailed", None, {}, False),
        ("PruneFailed", None, {}, False),
    ],
)
def test_in_the_target_that_took_the_backup(code, recorded, seen, ends):
    """`recorded` is None for a failure that was no damage."""
    fields = {"reason": "", "message": "", "exit_code": 0, "started": STARTED, "finished": OWN, "damaged": 0}
    result = Result(outcome=Outcome.SUCCEEDED, **fields | seen)
    notes = JobNotes(damage={} if recorded is None else {"": recorded})
    assert backup_disproves(RunReport("backup", result, {"": result}), code, "", FAILED, notes) == ends
