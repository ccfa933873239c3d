"""Decides whether a successful run covered the damage that an earlier run found, for cron and managers."""

from __future__ import annotations

from bao_backup.core.errors.drill import DAMAGE_REASONS
from bao_backup.core.errors.storage import ObjectNotFoundError
from bao_backup.core.run.outcome import Result

#: The failure reasons whose cause is visible in a listing.
DAMAGED_OR_LOST_REASONS = DAMAGE_REASONS | {ObjectNotFoundError.reason}


def may_have_missed_damage(result: Result, *, emptied: bool) -> bool:
    """Whether the run may have passed only because it did not read the damaged backup.

    Args:
        result: the result of a successful run.
        emptied: whether it read a primary target that has lost its earlier backups, as an unmounted disk
            has. A secondary target is refilled by the next copy, so its scrub counts.
    """
    return emptied or result.left_out > 0
