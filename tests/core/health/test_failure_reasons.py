"""Which failure reason the metrics give each finding."""

from datetime import UTC, datetime

import pytest

from bao_backup.core.documents.status import (
    BackupStatus,
    FinishedMaintenance,
    MaintenanceStatus,
    TargetStatus,
)
from bao_backup.core.health.failure_reasons import failure_reasons
from bao_backup.core.health.finding import Code, build_finding

NOW = datetime(2026, 11, 22, tzinfo=UTC)


def ran(outcome, reason):
    """Return the status of work whose last run ended like this."""
    return MaintenanceStatus(
        last=FinishedMaintenance(name="run", finished_at=NOW, outcome=outcome, reason=reason)
    )


STATUS = BackupStatus(
    last_failure_reason="LongAgo",
    scrub=ran("Failed", "DeadlineExceeded"),
    restore_test=ran("Passed", "RestoreProven"),
    secondary_targets=(TargetStatus(name="offsite", copy=ran("Failed", "StorageFull")),),
)


@pytest.mark.parametrize(
    ("code", "subject", "own", "expected"),
    [
        (Code.BACKUP_FAILING, "", "NoLeader", "NoLeader"),
        (Code.BACKUP_FAILING, "", "", None),
        (Code.BACKUP_FAILING, "", "cannot reach https://vault-0", None),
        (Code.BACKUP_OVERDUE, "", "", None),
        (Code.SCRUB_FAILED, "", "StoredDiffers", "StoredDiffers"),
        (Code.SCRUB_OVERDUE, "", "", "DeadlineExceeded"),
        (Code.SCRUB_OVERDUE, "offsite", "", None),
        (Code.COPY_OVERDUE, "offsite", "", "StorageFull"),
        (Code.DRILL_OVERDUE, "", "", None),
        (Code.PRUNE_OVERDUE, "", "", None),
    ],
)
def test_a_finding_has_its_own_reason_or_that_of_the_overdue_works_last_failure(code, subject, own, expected):
    finding = build_finding(code, NOW, "x", subject=subject, reason=own)
    assert failure_reasons([finding], STATUS) == ({(code, subject): expected} if expected else {})
