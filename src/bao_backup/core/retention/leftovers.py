"""Tells the user how to delete the backups that no rule of a plan ever will."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.unmanaged import format_discard_command
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.plan import Plan


def describe_leftovers(plan: Plan, target_name: str | None) -> Iterator[str]:
    """Yield a hint with a `discard` command for each group of such backups. Pinned ones are left out.

    `target_name` names the plan's target, if the cluster has several.
    """
    now = plan.made or FOREVER
    leftovers = [kept for kept in plan.kept if kept.discard and not kept.backup.is_pinned(now)]
    ids = [kept.backup.id for kept in leftovers if kept.discard == (kept.backup.id,)]
    counts = Counter(kept.discard for kept in leftovers if kept.discard != (kept.backup.id,))
    if ids:
        # In another target, the same IDs may be those of good backups.
        counts[(*ids, "--target-name", target_name) if target_name else tuple(ids)] = len(ids)
    for arguments, count in counts.items():
        yield (
            f"no rule deletes {format_count(count, 'backup')}; "
            f"if you no longer need such backups, run {format_discard_command(arguments)}"
        )
