"""A result clears a finding only if its run checked for it."""

from datetime import UTC, datetime

import pytest

from bao_backup.core.run.observations import OBSERVED_CODES, observe
from bao_backup.core.run.outcome import Outcome, Result

NOW = datetime(2026, 11, 22, tzinfo=UTC)
LOSS, FORK, PLAIN, *PROTECTION = OBSERVED_CODES
LISTED = {"location": "s3://backups", "stored": 3}
WARNED = {"warnings": ("something",)}
COPY = {"reason": "BackupsCopied"}
FAILED = {"outcome": Outcome.FAILED, "reason": "StorageDenied", "exit_code": 5}


@pytest.mark.parametrize(
    ("fields", "found", "clear"),
    [
        pytest.param(LISTED | WARNED, [], [LOSS, FORK, PLAIN, *PROTECTION], id="all is well"),
        pytest.param(LISTED | {"shrunk": "a.snap"}, [LOSS], [FORK, PLAIN, *PROTECTION], id="a loss"),
        pytest.param(
            LISTED | {"forked": "a", "encryption_stopped": True}, [FORK, PLAIN], [LOSS, *PROTECTION], id="two"
        ),
        pytest.param(WARNED | {"location": "s3://backups"}, [], [], id="the listing failed"),
        pytest.param(WARNED, [], [], id="interrupted before the listing"),
        pytest.param({}, [], [], id="no count"),
        pytest.param(COPY | WARNED, [], [LOSS, FORK, *PROTECTION], id="a copy"),
        pytest.param(FAILED, [], [], id="a failure"),
        pytest.param(FAILED | {"forked": "a"}, [FORK], [], id="a failed copy saw a fork"),
    ],
)
def test_a_result_clears_loss_fork_and_encryption_findings_only_after_a_listing(fields, found, clear):
    """A run that failed, or did not list the stored backups, clears none of these findings."""
    success = {"outcome": Outcome.SUCCEEDED, "reason": "BackupSucceeded", "exit_code": 0}
    observed = observe(Result(**success | fields, message="", started=NOW, finished=NOW))
    assert (set(observed.found), observed.clear) == (set(found), set(clear))
