"""Tells the user how to delete the backups that no rule of a plan ever will."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from bao_backup.core.catalog.backups import FOREVER
from bao_backup.core.catalog.unmanaged import format_discard_command
from bao_backup.core.formatting import format_count
from bao_backup.core.retention.plan import Plan

#: When it is right to delete the backups that an option selects. A plan cannot tell which clusters exist.
_CONDITIONS = {
    "--cluster-id": "the cluster with this ID is gone for good, neither running nor restored",
    "--moved": "no other cluster made such backups and you no longer need them",
}


def describe_leftovers(plan: Plan) -> Iterator[str]:
    """Yield a hint with a `discard` command for each group of such backups. Pinned ones are left out."""
    now = plan.made or FOREVER
    counts = Counter(kept.discard for kept in plan.kept if kept.discard and not kept.backup.is_pinned(now))
    for arguments, count in counts.items():
        condition = _CONDITIONS.get(arguments[0], "you no longer need such backups")
        yield (
            f"no rule deletes {format_count(count, 'backup')}; "
            f"if {condition}, run {format_discard_command(arguments)}"
        )
