"""The findings of one run from cron."""

import pytest
from tests.core.reconcile.backup.world import at

from bao_backup.core.notify.run_findings import RunReport, run_findings
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.schedule.credential_expiry import Expiry
from bao_backup.core.schedule.cron import Schedule


@pytest.mark.parametrize(
    ("schedule", "codes"), [("0 2 * * *", ["CredentialExpiring"]), ("0 * * * *", []), (None, [])]
)
def test_a_renewed_token_that_expires_before_the_next_slot_is_a_finding(schedule, codes):
    """The server granted ten hours just after the backup finished.

    Without a schedule, the next slot is unknown, so there is no finding.
    """
    now = at("02:01")
    result = Result(
        outcome=Outcome.SUCCEEDED,
        reason="",
        message="",
        exit_code=0,
        started=now,
        finished=now,
        expiries=(Expiry(subject="Token", time=at("12:01"), renewed=at("02:02")),),
    )
    run = RunReport("backup", result, {"": result}, schedule=schedule and Schedule.parse(schedule, "UTC"))
    assert [finding.code for finding in run_findings(run)] == codes
