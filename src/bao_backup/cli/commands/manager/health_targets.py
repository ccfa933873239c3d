"""Asks all targets of the clusters that have several, for `health --max-age`."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from bao_backup.blocking import Call
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.target import SelectedBackups, select_backups
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.documents.secondary import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.storage import StorageUnreachableError
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.target import SeenTarget, findings_across
from bao_backup.flows.catalog.find import find_newest


def ask_all_targets(
    source: ClusterSelection,
    clusters: Mapping[str, SelectedBackups],
    max_age: timedelta,
    now: datetime,
    seconds: float,
) -> dict[str, tuple[StoredBackup | None, tuple[Finding, ...]]]:
    """The newest backup and the findings of each cluster with secondary targets. Raises as `findings_across`.

    All targets are asked at once, and one that needs more than `seconds` counts as silent.
    """
    several = {name: each.spec.secondary_targets for name, each in clusters.items() if each.spec}
    several = {name: secondaries for name, secondaries in several.items() if secondaries}
    answers: dict[tuple[str, str], SeenTarget] = {}

    def ask(cluster: str, target: str) -> None:
        there = select_backups(replace(source, cluster=cluster, target_name=target), tiers=True)
        backups = there.backups()
        answers[cluster, target] = SeenTarget(backups, *find_newest(there.store, backups, there.trusted, now))

    until = time.monotonic() + seconds
    calls = {
        (cluster, target): Call(partial(ask, cluster, target))
        for cluster, secondaries in several.items()
        for target in (PRIMARY, *(each.name for each in secondaries))
    }
    seen: dict[str, dict[str, SeenTarget | BaoBackupError]] = {name: {} for name in several}
    for (cluster, target), call in calls.items():
        try:
            if not call.has_ended(max(until - time.monotonic(), 0)):
                why, hint = f"no answer within {seconds:g} s", "check the store, or raise --timeout"
                seen[cluster][target] = StorageUnreachableError(f"list the target {target}", why, hint=hint)
                continue
            call.raise_its_error()
            seen[cluster][target] = answers[cluster, target]
        except BaoBackupError as error:
            seen[cluster][target] = error
    return {name: findings_across(seen[name], several[name], max_age, now) for name in several}
