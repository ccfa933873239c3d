"""Of two backups taken in the same second, the one that was stored later counts as newer."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.retention.plan import plan_retention
from bao_backup.core.retention.policy import RetentionPolicy

TAKEN = datetime(2026, 11, 22, 2, tzinfo=UTC)


@pytest.mark.parametrize("ids", [("00000001", "ffffffff"), ("ffffffff", "00000001")])
def test_of_two_backups_in_the_same_second_the_later_stored_is_kept_whatever_its_id(
    ids: tuple[str, str],
) -> None:
    """The retention policy keeps only one backup."""
    earlier, later = (
        StoredBackup(
            key=f"default/prod/2026-11-22T02-00-00Z-{each}.snap",
            taken=TAKEN,
            size=1,
            modified=TAKEN + timedelta(milliseconds=number),
            proven=True,
        )
        for number, each in enumerate(ids)
    )
    plan = plan_retention([later, earlier], RetentionPolicy(max_count=1), TAKEN + timedelta(hours=1))
    assert [decision.backup for decision in plan.kept] == [later]
    assert [decision.backup for decision in plan.dropped] == [earlier]
