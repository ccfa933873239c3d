"""Tells the user how to review the backups that no rule of a plan will ever delete."""

from collections import Counter
from collections.abc import Iterator

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.unmanaged import format_discard_preview
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.plan import Plan


def describe_leftovers(plan: Plan, target_name: str | None) -> Iterator[str]:
    """Yield a hint for each group of such backups in the plan's target. Pinned ones are left out."""
    now = plan.made or FOREVER
    counts = Counter(kept.discard for kept in plan.kept if kept.discard and not kept.backup.is_pinned(now))
    for arguments, count in counts.items():
        yield (
            f"no rule deletes {format_count(count, 'backup')}; "
            f"to review all such backups, run {format_discard_preview(arguments, target_name)}"
        )
