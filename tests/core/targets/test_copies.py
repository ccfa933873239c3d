"""Which backups are copied to a target with a retention policy while a hold is in place."""

from datetime import UTC, datetime, timedelta

import pytest

from bao_backup.core.catalog.backups import FOREVER, StoredBackup
from bao_backup.core.catalog.names import backup_key
from bao_backup.core.catalog.selection import Selection
from bao_backup.core.retention.plan import plan_retention
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.targets.copies import missing_copies, wanted_copies

#: A Monday. The source has one backup for each day from 0 to 20.
FIRST = datetime(2026, 11, 2, tzinfo=UTC)
NOW = FIRST + timedelta(days=20, hours=1)
TWO = {"max_count": 2}
SHRUNK, FORKED = {15: {"shrunk": True}}, {15: {"forked": True}}


def backups(days, states):
    """Return a good backup for each of these days, newest first. `states` has extra fields for some days."""
    slots = {day: FIRST + timedelta(days=day) for day in sorted(days, reverse=True)}
    return [
        StoredBackup(
            key=backup_key("a/b", slot, "00000001"),
            taken=slot,
            size=1,
            modified=slot,
            proven=True,
            **states.get(day, {}),
        )
        for day, slot in slots.items()
    ]


#: The destination's rules, the source's marks, the destination's days and marks, and the days to copy.
CASES = {
    "a loss in both": (TWO, SHRUNK, [13, 14, 15, 18, 19], SHRUNK, [20]),
    "a fork in both": (TWO, FORKED, range(13, 20), FORKED, [20]),
    "accepted in the source": (TWO, {}, [13, 14, 15, 18, 19], SHRUNK, [20]),
    "a new target": (TWO, SHRUNK, [], {}, [13, 14, 15, 19, 20]),
    "a target that was down": (TWO, SHRUNK, [4, 5], {}, [13, 14, 15, 19, 20]),
    "both sides of a fork": (TWO, FORKED, [4, 5], {}, range(13, 21)),
    "two losses": (TWO, SHRUNK | {8: {"shrunk": True}}, [], {}, [6, 7, 8, 13, 14, 15, 19, 20]),
    "a loss somewhere in a gap": (TWO, {}, [9, 10, 15], SHRUNK, [11, 12, 13, 14, 19, 20]),
    "a pin": (TWO, SHRUNK | {3: {"pinned_until": FOREVER}}, [], {}, [3, 13, 14, 15, 19, 20]),
    "a lock": (TWO | {"locked_for": timedelta(days=30)}, SHRUNK, [], {}, [13, 14, 15, 19, 20]),
    "an age": ({"max_age": timedelta(days=3)}, SHRUNK, [], {}, [12, 13, 14, 15, 18, 19, 20]),
    "a short age": ({"max_age": timedelta(hours=2)}, SHRUNK, [], {}, [14, 15, 20]),
    "a keep rule": ({"keep_weekly": 2}, SHRUNK, [], {}, [13, 14, 15, 20]),
    "no rule": ({}, SHRUNK, [], {}, range(21)),
}


@pytest.mark.parametrize(("rules", "marks", "days", "own_marks", "copied"), CASES.values(), ids=CASES)
def test_during_a_hold_only_retained_backups_and_those_around_the_mark_are_copied(
    rules, marks, days, own_marks, copied
):
    """A hold is a `shrunk` or `forked` mark, which suspends deletion.

    The destination's own rules decide what is retained. Without rules, every backup is copied. Retention then
    keeps all the new copies, and the next run has nothing to copy.
    """
    policy, originals = RetentionPolicy(**rules), backups(range(21), marks)

    def to_copy(copies):
        wanted = wanted_copies(originals, copies, Selection(), policy, NOW)
        return sorted((backup.taken - FIRST).days for backup in missing_copies(wanted, copies))

    assert to_copy(backups(days, own_marks)) == list(copied)
    plan = plan_retention(backups({*days, *copied}, marks | own_marks), policy, NOW)
    kept = [decision.backup for decision in plan.kept]
    assert set(copied) <= {(backup.taken - FIRST).days for backup in kept}
    assert to_copy(kept) == []
