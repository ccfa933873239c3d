"""Decides whether a backup run leaves its deletions to a later run.

Before any deletion, the receipts of the kept backups are read. With hundreds of them, that is too much for a
single deletion. Waiting only keeps more, so it may rest on names alone.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.retention import classes_of, plan_retention
from bao_backup.core.catalog.retention_policy import RetentionPolicy

#: A run reads this many receipts even for a single deletion.
ALWAYS_READ = 200
#: Beyond that, one deletion is worth this many receipts.
READS_PER_DELETION = 50
#: Fewer backups wait than were taken in this time. With a run a day, none does.
LONGEST_WAIT = timedelta(days=1)


def count_waiting(backups: Sequence[StoredBackup], policy: RetentionPolicy, now: datetime) -> int:
    """The number of backups whose deletion can wait. 0: the policy must be applied now.

    A backup beyond `max_age` never waits: somebody may have promised that such data is gone.
    """
    if len(backups) <= ALWAYS_READ:
        return 0
    plan, classes = plan_retention(backups, policy, now), classes_of(policy)
    dropped = [decision.backup for decision in plan.dropped]
    ages = {kind: each.max_age for kind, each in classes.items() if each and each.max_age is not None}
    if any(backup.kind in ages and now - backup.taken > ages[backup.kind] for backup in dropped):
        return 0
    reads = sum(decision.justifies for decision in plan.kept)
    recent = sum(decision.counted and now - decision.backup.taken < LONGEST_WAIT for decision in plan.kept)
    waits = reads > ALWAYS_READ and len(dropped) < min(reads // READS_PER_DELETION, recent)
    return len(dropped) if waits else 0
