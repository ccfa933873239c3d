"""Pins, marks and unrecognised objects keep backups that the policy would drop."""

import pytest
from msgspec.structs import replace
from tests.core.retention.stored import DAY, HOUR, NOW, SECOND, aged

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.names import attestation_key
from bao_backup.core.retention.leftovers import describe_leftovers
from bao_backup.core.retention.plan import plan_retention
from bao_backup.core.retention.policy import RetentionPolicy


def dropped(*backups):
    """Return the backups that `maxCount: 1` drops, oldest first."""
    plan = plan_retention(backups, RetentionPolicy(max_count=1), NOW)
    return [decision.backup for decision in plan.dropped]


@pytest.mark.parametrize(("until", "is_kept"), [(FOREVER, True), (NOW + SECOND, True), (NOW, False)])
def test_a_pin_keeps_its_backup_until_it_expires(until, is_kept):
    pinned = aged(2, pinned_until=until)
    assert dropped(aged(1), pinned) == ([] if is_kept else [pinned])


def test_an_unrecognised_object_keeps_only_the_backup_that_it_belongs_to():
    held = aged(2, unknown=(f"{aged(2).key}.legal-hold.json",))
    assert dropped(aged(1), held, aged(3)) == [aged(3)]


@pytest.mark.parametrize("mark", ["shrunk", "forked"])
@pytest.mark.parametrize(("hours", "holds"), [(0, True), (-1, False)])
def test_a_mark_holds_older_backups_unless_its_backup_is_dated_in_the_future(mark, hours, holds):
    assert dropped(aged(hours, **{mark: True}), aged(1), aged(2)) == ([] if holds else [aged(2)])


def test_a_shrunk_mark_on_a_retried_slot_also_holds_the_later_slots_before_the_mark():
    """The retry took its snapshot after them, so they may still have the lost data."""
    retried = aged(5, shrunk=True)
    attestations = (
        attestation_key(retried.key, "shrunk", NOW - 3 * HOUR),
        attestation_key(retried.key, "verified", NOW),
    )
    assert dropped(aged(1), aged(2), aged(4), replace(retried, attestations=attestations)) == [aged(2)]


def test_a_shrunk_mark_on_a_retried_slot_holds_a_later_slot_that_was_copied_after_the_mark():
    retried = aged(5, shrunk=True)
    attestations = (attestation_key(retried.key, "shrunk", NOW - 3 * HOUR),)
    assert dropped(aged(1), aged(4, modified=NOW), replace(retried, attestations=attestations)) == []


def test_a_plan_records_the_time_at_which_it_judged_pins_and_locks():
    """A prune checks them again against that time."""
    assert plan_retention([aged(1)], RetentionPolicy(max_count=1), NOW).made == NOW


@pytest.mark.parametrize(
    ("until", "is_suggested"), [(None, True), (NOW - DAY, True), (NOW + DAY, False), (FOREVER, False)]
)
def test_a_safety_backup_is_suggested_for_review_unless_it_is_pinned(until, is_suggested):
    backups = [aged(1), aged(100, kind="pre-restore", pinned_until=until)]
    hints = describe_leftovers(plan_retention(backups, RetentionPolicy(max_count=1), NOW), None)
    commands = [hint[hint.index("bao-backup") :] for hint in hints]
    assert commands == (["bao-backup discard --good --dry-run --class pre-restore"] if is_suggested else [])
