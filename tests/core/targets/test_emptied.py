"""When a target counts as emptied, and for how long."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.targets.emptied import Holdings, KnownHoldings, summarize_holdings, update_known_holdings


def day(number):
    """Return midnight of the day with this number."""
    return datetime(2026, 11, 1, tzinfo=UTC) + timedelta(days=number)


def known(newest, lost_at=None, folder="a"):
    """Return the remembered holdings of the primary target."""
    return (KnownHoldings(folder=folder, newest=day(newest), lost_at=lost_at and day(lost_at)),)


def seen(oldest, newest, folder="a", **more):
    """Return the holdings that a run reports, with the days of the oldest and the newest backup."""
    return Holdings(folder=folder, oldest=day(oldest), newest=day(newest), **more)


CASES = {
    "the first backup": ((), seen(10, 10, was_empty=True), False, known(10)),
    "one more": (known(9), seen(1, 10), True, known(10)),
    "no listing": (known(9), None, True, known(9)),
    "emptied": (known(9), seen(10, 10, was_empty=True), False, known(9, 10)),
    "emptied, and nothing to copy": (known(9), Holdings(folder="a", was_empty=True), False, known(9, 10)),
    "moved": (known(9), seen(10, 10, "b", was_empty=True), True, known(10, folder="b")),
    "emptied during an upgrade": (known(9), seen(10, 10, "ab", was_empty=True), False, known(9, 10)),
    "replaced by other runs' retention": (known(5), seen(8, 10), False, known(10)),
    "created, and filled by hand": (known(5), seen(8, 10), True, known(5, 10)),
    "filled by hand, and the rest discarded": (known(5), seen(8, 10, pruned=True), True, known(10)),
    "the last one discarded": (known(9), seen(10, 10, was_empty=True, discarded=day(9)), True, known(10)),
    "lost, then discarded": (known(7, 8), seen(10, 10, was_empty=True, discarded=day(9)), False, known(10)),
    "emptied once more": (
        known(9),
        seen(10, 10, was_empty=True, discarded=day(8)),
        False,
        known(9, 10),
    ),
    "still gone": (known(3, 4), seen(4, 10), False, known(3, 4)),
    "gone for a week": (known(2, 3), seen(3, 10), False, known(10)),
    "back": (known(3, 4), seen(3, 10), False, known(10)),
}


@pytest.mark.parametrize(("before", "found", "after_failure", "after"), CASES.values(), ids=CASES)
def test_an_emptied_target_is_remembered_until_its_backups_return_or_a_week_passes(
    before, found, after_failure, after
):
    """Each case is a run on day 10.

    A new or moved target, or backups replaced by retention, are not a loss.
    """
    assert update_known_holdings(before, "", found, day(10), after_failure=after_failure) == after


@pytest.mark.parametrize(("endpoint", "is_lost"), [("", True), ("https://new.test", False)])
def test_an_empty_bucket_of_the_same_name_at_another_endpoint_is_not_a_loss(endpoint, is_lost):
    """A target that held backups is found empty. That counts as a loss only if its endpoint is unchanged."""
    before = known(9, folder=summarize_holdings("s3://backups", "", "ns/c", (), was_empty=True).folder)
    found = summarize_holdings("s3://backups", endpoint, "ns/c", (), was_empty=True)
    after = update_known_holdings(before, "", found, day(10), after_failure=False)
    assert after == (known(9, 10, before[0].folder) if is_lost else ())
