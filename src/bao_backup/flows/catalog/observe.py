"""Reads what a target's listing says about the health of a cluster, for `health` and `serve`."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from bao_backup.core.attestations.statement import PublicKey
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.health.targets import ObservedTarget
from bao_backup.flows.catalog.find import find_newest
from bao_backup.flows.retention.holds import describe_fork, describe_loss
from bao_backup.ports import Store


def observe_target(
    store: Store, backups: Sequence[StoredBackup], trusted: Sequence[PublicKey], now: datetime
) -> ObservedTarget:
    """Find the newest good one of the listed `backups`, and the holds. Raises like `find_newest`."""
    newest, rejections = find_newest(store, backups, trusted, now)
    fork = describe_fork(store, backups)
    loss = describe_loss(store, backups)
    return ObservedTarget(backups, newest, rejections, fork=fork, loss=loss, signed=bool(trusted))
