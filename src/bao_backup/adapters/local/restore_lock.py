"""The operation lock of a restore command, in the database of the embedded manager on the same machine.

The lock is in the cluster's row, where the manager sees it. The command also holds a claim: a file lock in
the state directory that is released when the process exits. This lets the manager and later commands detect a
stale lock that a killed command left behind.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.local.clusters import ClusterRow, Clusters
from bao_backup.adapters.local.database import DATABASE, Access, Database
from bao_backup.adapters.local.events import EventRow, Events
from bao_backup.adapters.local.locks import manager_runs
from bao_backup.adapters.local.run_folder import RunFolder, cluster_folder_name, hold_claim
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.preflight import restore_holder, restore_holding
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, command_warnings
from bao_backup.core.resolve.run import addresses_of
from bao_backup.core.run.outcome import NOT_CHECKED, Result
from bao_backup.core.server.connection import parse_address

#: The maximum number of attempts to write a cluster's row, which the manager may write concurrently.
ATTEMPTS = 20


class RestoreTarget(NamedTuple):
    """The cluster that a restore overwrites."""

    namespace: str
    name: str
    #: URLs of its servers.
    addresses: tuple[str, ...]
    #: Whether to match clusters by name as well as by servers. True if a document describes the cluster.
    by_name: bool


def restore_claim(state: Path, uid: str) -> RunFolder:
    """Return the folder that a process claims while it restores this cluster."""
    return RunFolder(state / "restores" / cluster_folder_name(uid))


def is_abandoned(state: Path, uid: str, lock: OperationLock | None) -> bool:
    """Return whether the lock is held by a restore command whose process has exited."""
    return bool(restore_holding(lock)) and not restore_claim(state, uid).is_claimed()


class RestoreLocks:
    """The locks of the clusters that a restore overwrites. Several documents may describe the same servers.

    Args:
        state: the manager's state directory; without a database in it there is nothing to lock.
        target: the cluster that the restore overwrites.
    """

    def __init__(self, state: Path, overwritten: RestoreTarget) -> None:
        self._state = state
        self._overwritten = overwritten
        self._doing = f"restore {overwritten.namespace}/{overwritten.name}"
        #: The uids of the clusters whose locks were held.
        self._held: list[str] = []

    def check(self) -> int:
        """Check that the locks could be acquired now, and return how many there are.

        Raises ConfigurationError, which names the holder of a lock that is taken.
        """
        if not self._is_there():
            return 0
        with closing(Database(self._state / DATABASE, Access.READ)) as database:
            rows = self._rows(Clusters(database))
        for row in rows:
            if restore_claim(self._state, row.uid).is_claimed():
                raise self._already_restored(row.uid)
            self._check(row)
        return len(rows)

    def under_way(self) -> str:
        """Name the process that is restoring a matching cluster, such as "process 12"; empty if none.

        Raises ConfigurationError if the manager's database cannot be read.
        """
        if not self._is_there():
            return ""
        with closing(Database(self._state / DATABASE, Access.READ)) as database:
            rows = self._rows(Clusters(database))
        claims = (restore_claim(self._state, row.uid) for row in rows)
        claim = next((claim for claim in claims if claim.is_claimed()), None)
        if claim is None:
            return ""
        pid = claim.claimed_by()
        return f"process {pid}" if pid else "another process"

    @contextmanager
    def hold(self, now: datetime) -> Iterator[None]:
        """Hold the locks for the duration of the block. Raises ConfigurationError like `check`.

        They are released at the end. If that fails, they count as abandoned as soon as the claim is closed.
        """
        if not self._is_there():
            yield
            return
        with closing(Database(self._state / DATABASE, Access.WRITE)) as database:
            clusters = Clusters(database)
            claims: dict[str, int] = {}
            try:
                for row in self._rows(clusters):
                    self._take(clusters, row.uid, claims, now)
                self._held = list(claims)
                yield
            finally:
                for uid, claim in claims.items():
                    with suppress(BaoBackupError):  # without the claim it counts as abandoned
                        _release(clusters, uid)
                    os.close(claim)

    def record_warnings(self, result: Result) -> tuple[str, ...]:
        """Record the result's warnings in the status and events of the clusters that were locked.

        The manager notifies its receivers from there. A failure must not hide the restore's result, so it is
        returned as an additional warning.
        """
        if not self._held:
            return ()
        time = result.finished.isoformat(timespec="seconds")
        try:
            with closing(Database(self._state / DATABASE, Access.WRITE)) as database:
                for uid in self._held:
                    Clusters(database).save_restore_warnings(uid, command_warnings(result))
                    for text in result.warnings:
                        event = EventRow(time, RUN_WARNING, text, not text.startswith(NOT_CHECKED))
                        Events(database).add(uid, event)
        except BaoBackupError as error:
            if result.warnings:
                return (f"the manager was not notified of this restore's warnings: {error}",)
        return ()

    # --- a single lock --------------------------------------------------------------------------

    def _take(self, clusters: Clusters, uid: str, claims: dict[str, int], now: datetime) -> None:
        """Take the cluster's claim, add it to `claims`, and write the lock, retrying on conflicts."""
        claim = restore_claim(self._state, uid).claim()
        if claim is None:
            raise self._already_restored(uid)
        claims[uid] = claim
        hold_claim(claim)
        lock = OperationLock(
            operation="Restore",
            holder=_holder(),
            message=f"bao-backup restore, process {os.getpid()}",
            acquired_at=now,
            renewed_at=now,
        )
        for _ in range(ATTEMPTS):
            row = clusters.get(uid)
            if row is None:
                return
            self._check(row)
            if clusters.save_lock(uid, row.version, lock):
                return
        raise self._blocked("the manager keeps modifying its database", "try again")

    def _check(self, row: ClusterRow) -> None:
        """Raise ConfigurationError if a run or another program's lock blocks the restore.

        The caller has checked that no other restore has the claim, so a restore's lock in the row is stale.
        """
        active_run = self._run_under_way(row.uid)
        if active_run:
            hint = "wait for the run to finish (bao-backup status shows its progress), then restore again"
            raise self._blocked(f"the run {active_run} of {row.namespace}/{row.name} is in progress", hint)
        lock = row.lock
        if lock is not None and lock.holder == LOCK_HOLDER and manager_runs(self._state):
            hint = "wait for the run to finish (bao-backup status shows its progress), then restore again"
            raise self._blocked(f"the manager is starting or finishing the run {lock.message}", hint)
        document = _document(row)
        document_lock = document.status.operation_lock if document is not None else None
        if document_lock is not None and document_lock.holder != LOCK_HOLDER:
            why = f"{document_lock.holder} holds the operation lock of {row.namespace}/{row.name}"
            raise self._blocked(f"{why} for {document_lock.operation}", "wait until the lock is released")

    def _run_under_way(self, uid: str) -> str:
        """Return the name of a run of the cluster that has a live process; empty if there is none."""
        runs = (
            RunFolder(path) for path in sorted((self._state / "runs" / cluster_folder_name(uid)).glob("*"))
        )
        return next((run.path.name for run in runs if run.is_claimed()), "")

    def _already_restored(self, uid: str) -> ConfigurationError:
        pid = restore_claim(self._state, uid).claimed_by()
        process_note = f" (process {pid})" if pid else ""
        return self._blocked(
            f"another restore into this cluster is in progress{process_note}",
            "wait for that restore to finish",
        )

    def _blocked(self, why: str, hint: str) -> ConfigurationError:
        return ConfigurationError(self._doing, why, hint=hint)

    # --- the clusters --------------------------------------------------------------------------

    def _is_there(self) -> bool:
        file = self._state / DATABASE
        try:
            return file.is_file()
        except OSError as error:
            why = (error.strerror or "failed").lower()
            hint = "run this command as the manager's user, or choose another folder with --state"
            raise ConfigurationError(f"open the manager's state {file}", why, hint=hint) from error

    def _rows(self, clusters: Clusters) -> list[ClusterRow]:
        """Return the clusters that match the target by name, or share a server with it."""
        target = self._overwritten
        servers = {parse_address(address).place for address in target.addresses}
        return [
            row
            for row in clusters.present()
            if (target.by_name and (row.namespace, row.name) == (target.namespace, target.name))
            or servers & _servers(row)
        ]


def _release(clusters: Clusters, uid: str) -> None:
    for _ in range(ATTEMPTS):
        row = clusters.get(uid)
        if row is None or row.lock is None or row.lock.holder != _holder():
            return
        if clusters.save_lock(uid, row.version, None):
            return


def _holder() -> str:
    return restore_holder(f"cli-{os.getpid()}")


def _document(row: ClusterRow) -> OpenBaoCluster | None:
    """Parse the row's last valid document. Return None if there is none, or this version rejects it."""
    try:
        return parse_cluster(json.loads(row.document), strict=False)
    except ConfigurationError:
        return None


def _servers(row: ClusterRow) -> set[tuple[str, int, str]]:
    document = _document(row)
    connection = document.spec.connection if document is not None else None
    if connection is None:
        return set()
    return {parse_address(address).place for address in addresses_of(connection, row.namespace)}
