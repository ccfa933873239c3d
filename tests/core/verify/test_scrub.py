"""Which stored backups a scrub selects for verification, within its budget."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.verify.scrub import ScrubPolicy, plan_scrub

NOW = datetime(2026, 12, 1, 2, tzinfo=UTC)
DAY = timedelta(days=1)


def backup(age: int, *read: int, size: int = 10, proven: bool = True, damaged: bool = False) -> StoredBackup:
    """Return a backup that is `age` days old, and was verified each of `read` days ago."""
    taken = NOW - age * DAY
    return StoredBackup(
        key=backup_key("default/prod", taken, f"{abs(age):08x}"),
        taken=taken,
        size=size,
        modified=taken,
        proven=proven,
        damaged=damaged,
        verified=tuple(NOW - days * DAY for days in read),
    )


MONTH, WEEK = ScrubPolicy(), ScrubPolicy(every_days=7)
#: The stored backups, the policy, the ages of the chosen and the postponed ones, and the overdue count.
PLANS: dict[str, tuple[tuple[StoredBackup, ...], ScrubPolicy, list[int], list[int], int]] = {
    "nothing is due": ((backup(3, 2), backup(28)), MONTH, [], [], 0),
    "of the unread ones, only the newest": ((backup(0), backup(1), backup(28)), MONTH, [0], [], 0),
    "the newest waits for an older one": ((backup(0), backup(29)), ScrubPolicy(max_bytes=19), [29], [0], 0),
    "the newest is the one that a restore would take": (
        (
            replace(backup(-9), modified=NOW),
            replace(backup(0), kind="pre-restore"),
            backup(1, proven=False),
            backup(2),
        ),
        MONTH,
        [2],
        [],
        0,
    ),
    "a misdated one, if there is no other": ((replace(backup(-9), modified=NOW),), MONTH, [-9], [], 0),
    "the newest is archived": ((replace(backup(0), archived=True),), MONTH, [], [], 0),
    "a day before its time is over": ((backup(29), backup(30), backup(31)), MONTH, [31, 30, 29], [], 0),
    "those longest unread first": ((backup(90, 10), backup(60, 20), backup(8)), WEEK, [60, 90, 8], [], 0),
    "the newest reading counts": ((backup(90, 60, 2),), WEEK, [], [], 0),
    "a reading in the future does not count": ((backup(90, -5),), MONTH, [90], [], 0),
    "within the budget": (
        (backup(9), backup(8), backup(7)),
        ScrubPolicy(every_days=7, max_bytes=20),
        [9, 8],
        [7],
        0,
    ),
    "one that is larger than the budget": (
        (backup(9, size=99), backup(8)),
        ScrubPolicy(every_days=7, max_bytes=20),
        [9],
        [8],
        1,
    ),
    "a small one does not pass a large one": (
        (backup(9), backup(8, size=99), backup(7)),
        ScrubPolicy(every_days=7, max_bytes=20),
        [9],
        [8, 7],
        1,
    ),
    "a lost one, each time, beside one that is larger than the budget": (
        (backup(9, size=99), replace(backup(2, size=0, proven=False), lost=True), backup(8)),
        ScrubPolicy(every_days=7, max_bytes=20),
        [2, 9],
        [8],
        1,
    ),
    "damaged ones get what the others leave of the budget": (
        (backup(60, proven=False, damaged=True), backup(50, proven=False, damaged=True), backup(40)),
        ScrubPolicy(max_bytes=20),
        [40, 60],
        [50],
        0,
    ),
    "a damaged one, though it is larger than the budget": (
        (backup(60, size=99, proven=False, damaged=True), backup(3, 2)),
        ScrubPolicy(max_bytes=20),
        [60],
        [],
        0,
    ),
    "a damaged one, though it is new": ((backup(1, proven=False, damaged=True),), MONTH, [1], [], 0),
    "a damaged one may be whole by now, an unproven one is not read": (
        (backup(40, proven=False, damaged=True), backup(50, proven=False)),
        MONTH,
        [40],
        [],
        0,
    ),
}


@pytest.mark.parametrize(("backups", "policy", "chosen", "postponed", "overdue"), PLANS.values(), ids=PLANS)
def test_a_scrub_reads_the_longest_unread_backups_first_and_postpones_those_over_budget(
    backups: tuple[StoredBackup, ...],
    policy: ScrubPolicy,
    chosen: list[int],
    postponed: list[int],
    overdue: int,
) -> None:
    """Damaged backups come after the other due ones. The order of the listing does not matter."""
    for listed in (backups, backups[::-1]):
        plan = plan_scrub(listed, policy, NOW)
        assert [(NOW - each.taken) // DAY for each in plan.chosen] == chosen
        assert [(NOW - each.taken) // DAY for each in plan.postponed] == postponed
        assert plan.overdue == overdue


def test_a_backup_is_due_for_a_scrub_if_its_listed_verification_is_not_confirmed() -> None:
    """The listing shows a recent verification, but that record may be forged."""
    forged = backup(90, 1)
    assert plan_scrub([forged], MONTH, NOW).chosen == ()
    assert plan_scrub([forged], MONTH, NOW, {forged.key: None}).chosen == (forged,)
    new = backup(1, 0)
    assert plan_scrub([new], MONTH, NOW, {new.key: None}).chosen == (new,)


@given(st.lists(st.integers(1, 50), min_size=1, max_size=12), st.integers(2, 20), st.integers(50, 200))
def test_daily_scrubs_with_enough_budget_read_every_backup_within_the_set_interval(
    sizes: list[int], every: int, budget: int
) -> None:
    stored = {backup(age, size=size): NOW - age * DAY for age, size in enumerate(sizes, 1)}
    budget = max(budget, sum(sizes))
    policy = ScrubPolicy(every_days=every, max_bytes=budget)
    for day in range(60):
        now = NOW + day * DAY
        plan = plan_scrub(stored, policy, now, {each.key: read for each, read in stored.items()})
        for each in plan.chosen:
            stored[each] = now
        assert day == 0 or all(now - read < every * DAY for read in stored.values())
