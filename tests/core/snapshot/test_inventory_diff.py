"""The differences between two inventories, and which of them count as data loss."""

import pytest

from bao_backup.core.snapshot.contents import Area, Inventory
from bao_backup.core.snapshot.inventory_diff import area_changes, lost_areas

SECRETS = "logical/0b3c9a1e-0000-4000-8000-000000000001"


def inventory(complete: bool = True, **entries: int) -> Inventory:
    """Return an inventory with this many 10-byte entries in each area. `secrets` stands for a mount."""
    areas = tuple(
        Area(name=SECRETS if name == "secrets" else name.replace("_", "/"), entries=count, size=10 * count)
        for name, count in entries.items()
    )
    return Inventory(entries=sum(entries.values()), size=0, areas=areas, complete=complete)


def test_area_changes_lists_changed_added_and_removed_areas_but_not_equal_ones() -> None:
    changes = area_changes(inventory(secrets=5, core=3, sys=1), inventory(secrets=7, core=3, auth=2))
    assert [(change.name, change.lost) for change in changes] == [("auth", -2), (SECRETS, -2), ("sys", 1)]
    assert (changes[1].size_before, changes[1].size_after) == (50, 70)


@pytest.mark.parametrize(
    ("before", "after", "lost"),
    [
        (inventory(secrets=100), inventory(secrets=50), False),
        (inventory(secrets=100), inventory(secrets=49), True),
        (inventory(secrets=10), inventory(core=9), True),
        (inventory(secrets=9), inventory(), False),
        (inventory(sys_policy=40), inventory(sys_policy=2), True),
        (inventory(sys_expire_id=9000, sys_token_id=500), inventory(sys_expire_id=3), False),
        (inventory(secrets=100), inventory(complete=False, secrets=1), False),
    ],
    ids=["half", "more than half", "a mount that is gone", "a few entries", "policies", "leases", "unknown"],
)
def test_losing_over_half_of_a_mount_or_of_the_policies_counts_as_a_loss(
    before: Inventory, after: Inventory, lost: bool
) -> None:
    """Two inventories are compared with a threshold of 50 percent. One of 100 percent reports no loss.

    Tokens and leases expire by themselves, and do not count. Neither do a few entries or an incomplete
    inventory.
    """
    assert bool(lost_areas(before, after, 50)) is lost
    assert not lost_areas(before, after, 100)
