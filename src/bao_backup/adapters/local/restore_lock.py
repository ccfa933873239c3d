"""The operation lock of a restore command, in the database of the embedded manager on the same machine.

The lock is in the cluster's row, where the manager sees it. The command also holds a claim: a file lock in
the state directory that is released when the process exits. This lets the manager and later commands detect a
stale lock that a killed command left behind.
"""

import json
import os
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.local.clusters import ClusterRow, ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Access, Database
from bao_backup.adapters.local.events import EventRow, EventTable
from bao_backup.adapters.local.locks import is_manager_running
from bao_backup.adapters.local.run_folder import RunFolder, adopt_claim, cluster_folder_name
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.preflight import restore_lock_holder, restore_name_from_lock
from bao_backup.core.reconcile.restore.warnings import RUN_WARNING, command_warnings
from bao_backup.core.resolve.run import connection_addresses
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX, Result
from bao_backup.core.server.connection import parse_address
from bao_backup.host.paths import is_file, list_folder

#: The maximum number of attempts to write a cluster's row, which the manager may write concurrently.
MAX_WRITE_ATTEMPTS = 20


class RestoreTarget(NamedTuple):
    """The cluster that a restore overwrites."""

    namespace: str
    name: str
    #: URLs of its servers.
    addresses: tuple[str, ...]
    #: Whether to match clusters by name as well as by servers. True if a document describes the cluster.
    match_by_name: bool


def restore_claim(state: Path, uid: str) -> RunFolder:
    """Return the folder that a process claims while it restores this cluster."""
    return RunFolder(state / "restores" / cluster_folder_name(uid))


def is_lock_abandoned(state: Path, uid: str, lock: OperationLock | None) -> bool:
    """Return whether the lock is held by a restore command whose process has exited."""
    return bool(restore_name_from_lock(lock)) and not restore_claim(state, uid).is_claimed()


class RestoreLocks:
    """The locks of the clusters that a restore overwrites. Several documents may describe the same servers.

    Args:
        state: the manager's state directory; without a database in it there is nothing to lock.
        target: the cluster that the restore overwrites.
    """

    def __init__(self, state: Path, target: RestoreTarget) -> None:
        self._state = state
        self._target = target
        self._doing = f"restore {target.namespace}/{target.name}"
        #: The uids of the clusters whose locks were held.
        self._locked_uids: list[str] = []

    def check(self) -> int:
        """Check that the locks could be acquired now, and return how many there are.

        Raises ConfigurationError, which names the holder of a lock that is taken.
        """
        rows = self._read_matching_clusters()
        for row in rows:
            if restore_claim(self._state, row.uid).is_claimed():
                raise self._concurrent_restore_error(row.uid)
            self._check_lockable(row)
        return len(rows)

    def describe_active_restore(self) -> str:
        """Name the process that is restoring a matching cluster, such as "process 12"; empty if none.

        Raises ConfigurationError if the manager's database cannot be read.
        """
        rows = self._read_matching_clusters()
        claims = (restore_claim(self._state, row.uid) for row in rows)
        claim = next((claim for claim in claims if claim.is_claimed()), None)
        if claim is None:
            return ""
        pid = claim.holder_pid()
        return f"process {pid}" if pid else "another process"

    @contextmanager
    def hold(self, now: datetime) -> Iterator[None]:
        """Hold the operation locks of all matching clusters for the duration of the block.

        Raises ConfigurationError like `check`. If a lock cannot be removed from the database afterwards, it
        counts as abandoned, because this process no longer holds the cluster's claim (a file lock).
        """
        if not self._database_exists():
            yield
            return
        with closing(Database(self._state / DATABASE_FILE, Access.WRITE)) as database:
            clusters = ClusterTable(database)
            claims: dict[str, int] = {}
            try:
                for row in self._matching_clusters(clusters):
                    self._acquire(clusters, row.uid, claims, now)
                self._locked_uids = list(claims)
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
        if not self._locked_uids:
            return ()
        time = result.finished.isoformat(timespec="seconds")
        try:
            with closing(Database(self._state / DATABASE_FILE, Access.WRITE)) as database:
                for uid in self._locked_uids:
                    ClusterTable(database).save_restore_warnings(uid, command_warnings(result))
                    for text in result.warnings:
                        event = EventRow(time, RUN_WARNING, text, not text.startswith(NOT_CHECKED_PREFIX))
                        EventTable(database).add(uid, event)
        except BaoBackupError as error:
            if result.warnings:
                return (f"the manager was not notified of this restore's warnings: {error}",)
        return ()

    # --- a single lock --------------------------------------------------------------------------

    def _acquire(self, clusters: ClusterTable, uid: str, claims: dict[str, int], now: datetime) -> None:
        """Take the cluster's claim (a file lock), then write its operation lock, retrying on conflicts.

        The claim's file descriptor is added to `claims`, so that the caller can close it even if this method
        raises.
        """
        claim = restore_claim(self._state, uid).claim()
        if claim is None:
            raise self._concurrent_restore_error(uid)
        claims[uid] = claim
        adopt_claim(claim)
        lock = OperationLock(
            operation="Restore",
            holder=_holder_name(),
            message=f"bao-backup restore, process {os.getpid()}",
            acquired_at=now,
            renewed_at=now,
        )
        for _ in range(MAX_WRITE_ATTEMPTS):
            row = clusters.get(uid)
            if row is None:
                return
            self._check_lockable(row)
            if clusters.save_lock(uid, row.version, lock):
                return
        raise self._blocked_error("the manager keeps modifying its database", "try again")

    def _check_lockable(self, row: ClusterRow) -> None:
        """Raise ConfigurationError if a run or another program's lock blocks the restore.

        The caller has checked that no other restore has the claim, so a restore's lock in the row is stale.
        """
        active_run = self._find_active_run(row.uid)
        if active_run:
            hint = "wait for the run to finish (bao-backup status shows its progress), then restore again"
            raise self._blocked_error(
                f"the run {active_run} of {row.namespace}/{row.name} is in progress", hint
            )
        lock = row.lock
        if lock is not None and lock.holder == LOCK_HOLDER and is_manager_running(self._state):
            hint = "wait for the run to finish (bao-backup status shows its progress), then restore again"
            raise self._blocked_error(f"the manager is starting or finishing the run {lock.message}", hint)
        document = _parse_document(row)
        document_lock = document.status.operation_lock if document is not None else None
        if document_lock is not None and document_lock.holder != LOCK_HOLDER:
            why = f"{document_lock.holder} holds the operation lock of {row.namespace}/{row.name}"
            raise self._blocked_error(
                f"{why} for {document_lock.operation}", "wait until the lock is released"
            )

    def _find_active_run(self, uid: str) -> str:
        """Return the name of a run of the cluster that has a live process; empty if there is none."""
        runs = map(RunFolder, list_folder(self._state / "runs" / cluster_folder_name(uid)))
        return next((run.path.name for run in runs if run.is_claimed()), "")

    def _concurrent_restore_error(self, uid: str) -> ConfigurationError:
        pid = restore_claim(self._state, uid).holder_pid()
        process_note = f" (process {pid})" if pid else ""
        return self._blocked_error(
            f"another restore into this cluster is in progress{process_note}",
            "wait for that restore to finish",
        )

    def _blocked_error(self, why: str, hint: str) -> ConfigurationError:
        return ConfigurationError(self._doing, why, hint=hint)

    # --- the clusters --------------------------------------------------------------------------

    def _database_exists(self) -> bool:
        hint = "run this command as the manager's user, or choose another folder with --state"
        return is_file(self._state / DATABASE_FILE, hint=hint)

    def _read_matching_clusters(self) -> list[ClusterRow]:
        if not self._database_exists():
            return []
        with closing(Database(self._state / DATABASE_FILE, Access.READ)) as database:
            return self._matching_clusters(ClusterTable(database))

    def _matching_clusters(self, clusters: ClusterTable) -> list[ClusterRow]:
        """Return the clusters that match the target by name, or share a server with it."""
        target = self._target
        servers = {parse_address(address).canonical for address in target.addresses}
        return [
            row
            for row in clusters.list_present()
            if (target.match_by_name and (row.namespace, row.name) == (target.namespace, target.name))
            or servers & _server_endpoints(row)
        ]


def _release(clusters: ClusterTable, uid: str) -> None:
    for _ in range(MAX_WRITE_ATTEMPTS):
        row = clusters.get(uid)
        if row is None or row.lock is None or row.lock.holder != _holder_name():
            return
        if clusters.save_lock(uid, row.version, None):
            return


def _holder_name() -> str:
    return restore_lock_holder(f"cli-{os.getpid()}")


def _parse_document(row: ClusterRow) -> OpenBaoCluster | None:
    """Parse the row's last valid document. Return None if there is none, or this version rejects it."""
    try:
        return parse_cluster(json.loads(row.document), strict=False)
    except ConfigurationError:
        return None


def _server_endpoints(row: ClusterRow) -> set[tuple[str, int, str]]:
    document = _parse_document(row)
    connection = document.spec.connection if document is not None else None
    if connection is None:
        return set()
    return {parse_address(address).canonical for address in connection_addresses(connection, row.namespace)}
