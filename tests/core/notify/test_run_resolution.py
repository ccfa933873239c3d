"""When a backup run from cron resolves the failure of another cron job."""

import pytest
from tests.core.reconcile.backup.world import at

from bao_backup.core.notify.ledger import JobNotes
from bao_backup.core.notify.run_findings import RunReport
from bao_backup.core.notify.run_resolution import backup_resolves_failure, update_job_notes
from bao_backup.core.run.outcome import Outcome, Result

BEFORE, FAILED, BY_HAND, STARTED, OWN = map(at, ("00:30", "01:00", "01:30", "02:00", "02:01"))


def run_of(command, **seen):
    """Return the report of a run in the primary target, successful unless `seen` overrides that."""
    fields = {"reason": "", "message": "", "exit_code": 0, "started": STARTED, "finished": OWN, "damaged": 0}
    result = Result(**{"outcome": Outcome.SUCCEEDED} | fields | seen)
    return RunReport(command, result, {"": result})


@pytest.mark.parametrize(
    ("code", "recorded", "seen", "resolves"),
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
def test_a_backup_resolves_a_drill_or_scrub_failure_only_with_evidence_of_recovery(
    code, recorded, seen, resolves
):
    """Evidence is a later drill or verification, or that recorded damage is gone.

    The backup's own verification does not count, and copy and prune failures remain. `recorded` is None for a
    failure that was not damage.
    """
    notes = JobNotes(damage={} if recorded is None else {"": recorded})
    assert backup_resolves_failure(run_of("backup", **seen), code, "", FAILED, notes) == resolves


@pytest.mark.parametrize(
    ("reason", "level", "resolves"),
    [
        ("DrillServerMissing", "Loaded", True),
        ("KeysRefused", "Loaded", False),
        ("KeysRefused", "Unsealed", True),
        ("CanaryDiffers", "Unsealed", False),
        ("SecretNotInBackup", "Loaded", False),
        ("CanaryDiffers", "Answered", True),
    ],
)
def test_a_manual_drill_resolves_a_drill_failure_only_if_it_reached_the_failed_step(reason, level, resolves):
    """A drill from cron has failed, and a later backup run sees the level that a manual drill reached.

    A drill without keys does not retest the keys, and one without canaries does not retest a canary.
    """
    notes = update_job_notes(
        JobNotes(), run_of("drill", outcome=Outcome.FAILED, reason=reason, exit_code=1), ()
    )
    backup = run_of("backup", last_drilled=BY_HAND, last_drill_level=level)
    assert backup_resolves_failure(backup, "DrillFailed", "", FAILED, notes) == resolves


@pytest.mark.parametrize("seen", [{}, {"pin_not_exempt": True}, {"lock_missing": True}])
def test_a_backups_copy_resolves_a_copy_jobs_failure_only_if_pins_and_lock_are_safe(seen):
    run = run_of("backup")._replace(target_results={"offsite": run_of("copy", **seen).result})
    assert backup_resolves_failure(run, "CopyFailed", "offsite", FAILED, JobNotes()) == (not seen)
