"""Decides which backups a target should get copies of. `copy` makes them, and `health` expects them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime

from msgspec.structs import replace

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.names import plain_key
from bao_backup.core.catalog.retention import plan_retention
from bao_backup.core.catalog.retention_policy import RetentionPolicy


def missing_copies(
    backups: Iterable[StoredBackup], copies: Iterable[StoredBackup]
) -> tuple[StoredBackup, ...]:
    """The good backups that have no good copy, the newest first."""
    there = {plain_key(copy.key) for copy in copies if copy.proven}
    return tuple(backup for backup in backups if backup.good and plain_key(backup.key) not in there)


def kept_there(
    wanted: Sequence[StoredBackup], copies: Sequence[StoredBackup], policy: RetentionPolicy, now: datetime
) -> tuple[StoredBackup, ...]:
    """The backups without those that the second target's policy would delete at once."""
    late = missing_copies(wanted, copies)
    keys = {backup.key for backup in late}
    replaced = set(map(plain_key, keys))
    # A lock would only delay the deletion of a copy that nobody wants.
    rules = replace(policy, locked_for=None)
    planned = plan_retention(
        [*late, *(copy for copy in copies if plain_key(copy.key) not in replaced)], rules, now
    )
    dropped = keys & {decision.backup.key for decision in planned.dropped}
    return tuple(backup for backup in wanted if backup.key not in dropped)
