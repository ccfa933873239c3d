"""The `cluster` table of the manager's state database: documents, status and counters."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Any, NamedTuple

import msgspec

from bao_backup.adapters.local.database import Database, to_json
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import BackupStatus, OperationLock, RunWarnings
from bao_backup.core.reconcile.restore.warnings import is_restore_work

_COLUMNS = (
    "uid, namespace, name, state, document, generation, status, lock, version, succeeded, failed, dropped"
)


class ClusterState(StrEnum):
    """Whether a cluster has a document."""

    CONFIGURED = "configured"
    #: Its document was removed, but a run may still be in progress.
    LEAVING = "leaving"
    #: Its document was removed and its runs have finished. The row is kept in case it is added again.
    GONE = "gone"


class ClusterRow(NamedTuple):
    """A cluster in the manager's database."""

    uid: str
    namespace: str
    name: str
    state: ClusterState
    #: The last valid document, as JSON. "{}" if there never was one.
    document: str
    generation: int
    status: BackupStatus
    lock: OperationLock | None
    version: int
    #: Runs that succeeded and failed, and backups that retention dropped: counted once each.
    succeeded: int
    failed: int
    dropped: int


class ClusterTable:
    """Reads and writes the `cluster` table."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def put_document(self, uid: str, namespace: str, name: str, document: str) -> None:
        """Write the last valid document. A changed document increases the generation."""
        with self._database.transaction():
            self._database.execute(
                "INSERT INTO cluster (uid, namespace, name, state, document, generation, status, version)"
                " VALUES (?, ?, ?, 'configured', ?, 1, '{}', 1) ON CONFLICT (uid) DO UPDATE SET"
                " document = excluded.document, generation = generation + 1"
                " WHERE document != excluded.document",
                (uid, namespace, name, document),
            )

    def set_configured(self, configured: Iterable[str]) -> None:
        """Mark the clusters with these uids as configured.

        Each previously configured cluster that is not among them is marked as leaving, and its pending
        requests are deleted.
        """
        configured_uids = set(configured)
        rows = self._database.fetch_all("SELECT uid, state FROM cluster")
        added = [uid for uid, state in rows if uid in configured_uids and state != ClusterState.CONFIGURED]
        removed = [
            uid for uid, state in rows if uid not in configured_uids and state == ClusterState.CONFIGURED
        ]
        if not added and not removed:
            return
        with self._database.transaction():
            for uid in added:
                self._set_state(uid, ClusterState.CONFIGURED)
            for uid in removed:
                self._set_state(uid, ClusterState.LEAVING)
                self._database.execute("DELETE FROM request WHERE uid = ? AND cleared = 0", (uid,))

    def set_gone(self, uid: str) -> None:
        """Mark a removed cluster as gone, once its runs have finished."""
        with self._database.transaction():
            self._set_state(uid, ClusterState.GONE)

    def _set_state(self, uid: str, state: ClusterState) -> None:
        self._database.execute("UPDATE cluster SET state = ? WHERE uid = ?", (state.value, uid))

    def get(self, uid: str) -> ClusterRow | None:
        """Return the cluster, or None if it is unknown."""
        rows = self._database.fetch_all(f"SELECT {_COLUMNS} FROM cluster WHERE uid = ?", (uid,))  # noqa: S608 - no value is in it
        return _parse_row(rows[0]) if rows else None

    def list_present(self) -> list[ClusterRow]:
        """Return the clusters that are configured or leaving, sorted by namespace and name."""
        rows = self._database.fetch_all(
            f"SELECT {_COLUMNS} FROM cluster WHERE state != 'gone' ORDER BY namespace, name"  # noqa: S608 - no value is in it
        )
        return [_parse_row(row) for row in rows]

    def versions(self) -> dict[str, int]:
        """Return the status version of each configured cluster, by uid."""
        return dict(self._database.fetch_all("SELECT uid, version FROM cluster WHERE state = 'configured'"))

    def leaving_uids(self) -> set[str]:
        """Return the uids of the clusters whose document was removed, but that are not gone yet."""
        return {uid for (uid,) in self._database.fetch_all("SELECT uid FROM cluster WHERE state = 'leaving'")}

    def locked_uids(self, holder: str | None = None) -> set[str]:
        """Return the uids of the clusters whose operation lock is held, optionally by a given holder."""
        rows = self._database.fetch_all(
            "SELECT uid FROM cluster WHERE lock IS NOT NULL"
            " AND (?1 IS NULL OR json_extract(lock, '$.holder') = ?1)",
            (holder,),
        )
        return {uid for (uid,) in rows}

    def save(self, uid: str, version: int, status: BackupStatus, lock: OperationLock | None) -> bool:
        """Write status and lock if `version` is current. Return whether they were written.

        A request that this status accepts is linked to its run, for commands that wait for it.
        """
        with self._database.transaction():
            changed = self._database.execute(
                "UPDATE cluster SET status = ?, lock = ?, version = version + 1"
                " WHERE uid = ? AND version = ?",
                (to_json(status), to_json(lock), uid, version),
            ).rowcount
            attempt = status.attempt
            if changed and status.accepted_trigger and attempt and attempt.trigger is not Trigger.SCHEDULED:
                request_id = status.accepted_trigger.rpartition("-")[2]
                self._database.execute(
                    "UPDATE request SET run = ? WHERE uid = ? AND id = ? AND run IS NULL",
                    (attempt.name, uid, request_id),
                )
            if changed and attempt and attempt.after:  # move the request on to the fallback's run
                self._database.execute(
                    "UPDATE request SET run = ? WHERE uid = ? AND run = ? AND result IS NULL",
                    (attempt.name, uid, attempt.after),
                )
        return changed == 1

    def save_lock(self, uid: str, version: int, lock: OperationLock | None) -> bool:
        """Like `save`, but leave the status untouched: a manager of another release may have written it."""
        with self._database.transaction():
            changed = self._database.execute(
                "UPDATE cluster SET lock = ?, version = version + 1 WHERE uid = ? AND version = ?",
                (to_json(lock), uid, version),
            ).rowcount
        return changed == 1

    def save_restore_warnings(self, uid: str, warnings: RunWarnings) -> None:
        """Replace the previous restore's entry in `runWarnings`, and leave all other fields untouched."""
        with self._database.transaction():
            for (text,) in self._database.fetch_all("SELECT status FROM cluster WHERE uid = ?", (uid,)):
                status = msgspec.json.decode(text)
                kept = [run for run in status.get("runWarnings", ()) if not is_restore_work(run["work"])]
                status["runWarnings"] = [*kept, warnings] if warnings.warnings else kept
                self._database.execute(
                    "UPDATE cluster SET status = ?, version = version + 1 WHERE uid = ?",
                    (msgspec.json.encode(status).decode(), uid),
                )


def _parse_row(row: tuple[Any, ...]) -> ClusterRow:
    fields = dict(zip(ClusterRow._fields, row, strict=True))
    fields["state"] = ClusterState(fields["state"])
    fields["status"] = msgspec.json.decode(fields["status"], type=BackupStatus)
    if fields["lock"] is not None:
        fields["lock"] = msgspec.json.decode(fields["lock"], type=OperationLock)
    return ClusterRow(**fields)
