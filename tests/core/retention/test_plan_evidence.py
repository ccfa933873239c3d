"""Which backups of a retention plan count as good, and whose receipts must be read before a deletion."""

import pytest
from tests.core.retention.stored import DAY, HOUR, NOW, aged

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.retention.plan import plan_retention, spare_backup
from bao_backup.core.retention.policy import RetentionPolicy


@pytest.mark.parametrize(
    ("rules", "read", "unread"),
    [
        pytest.param({"max_count": 2}, [], [aged(1), aged(2)], id="nothing to delete"),
        pytest.param({"max_count": 2}, [aged(1), aged(2), aged(3)], [], id="maxCount"),
        pytest.param({"keep_daily": 2}, [aged(1), aged(24), aged(48)], [], id="keep rule"),
        pytest.param({"max_age": DAY}, [aged(1), aged(30)], [aged(2)], id="maxAge"),
        pytest.param({"max_age": DAY, "min_keep": 2}, [aged(1), aged(2), aged(30)], [aged(3)], id="minKeep"),
        pytest.param({"max_age": DAY, "min_keep": 0}, [aged(1), aged(30)], [], id="minKeep 0"),
        pytest.param(
            {"max_age": DAY}, [aged(2)], [aged(1, proven=False), aged(30, proven=False)], id="unproven"
        ),
        pytest.param({"max_count": 1}, [aged(1), aged(2, proven=False, lost=True)], [], id="lost"),
        pytest.param({"max_count": 1}, [aged(2), aged(3)], [aged(1, relayed=True)], id="relayed"),
    ],
)
def test_a_deletion_needs_the_receipts_of_the_dropped_backups_and_of_those_that_displace_them(
    rules, read, unread
):
    plan = plan_retention([*read, *unread], RetentionPolicy(**rules), NOW)
    assert plan.evidence == tuple(backup.key for backup in read)


@pytest.mark.parametrize(
    ("fields", "locked_for"),
    [
        pytest.param({"pinned_until": FOREVER}, None, id="pin"),
        pytest.param({"unknown": ("ns/c/a.snap.held.json",)}, None, id="unrecognised object"),
        pytest.param({}, 2 * HOUR, id="lock"),
    ],
)
def test_a_held_backup_displaces_another_only_after_its_receipt_is_read(fields, locked_for):
    """Otherwise a forged backup with a hold would push a good one out."""
    newest, older = aged(1, **fields), aged(3)
    plan = plan_retention([newest, older], RetentionPolicy(max_count=1, locked_for=locked_for), NOW)
    assert plan.evidence == (newest.key, older.key)


def test_a_backup_under_a_shrunk_mark_displaces_another_only_after_its_receipt_is_read():
    newest, surplus, marked = aged(1), aged(2), aged(24, shrunk=True)
    plan = plan_retention([newest, surplus, marked], RetentionPolicy(keep_daily=2), NOW)
    assert plan.evidence == (newest.key, surplus.key, marked.key)


def test_the_backup_of_this_run_still_counts_as_the_newest_good_one_after_it_is_spared():
    """Before it deletes anything, a prune checks again that the newest counted backup is good."""
    unproven, newest, older = aged(1, proven=False), aged(2), aged(3)
    plan = spare_backup(
        plan_retention([unproven, newest, older], RetentionPolicy(max_count=1), NOW), newest.key
    )
    assert [decision.backup for decision in plan.kept if decision.counted] == [newest]


@pytest.mark.parametrize("suffix", ["", ".age"], ids=["plain", "encrypted"])
def test_the_copy_that_a_run_has_just_made_is_spared_by_the_key_of_its_original(suffix):
    original = aged(2).key
    plan = plan_retention(
        [aged(1), aged(2, key=original + suffix), aged(3)], RetentionPolicy(max_count=1), NOW
    )
    assert [decision.backup for decision in spare_backup(plan, original).dropped] == [aged(3)]
