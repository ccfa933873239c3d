"""Requests for manual runs, and their results, in the manager's database."""

import os
from contextlib import ExitStack
from datetime import UTC, datetime
from typing import NamedTuple

from bao_backup.adapters.local.clusters import ClusterState
from bao_backup.adapters.local.database import Database
from bao_backup.adapters.local.run_folder import RunFolder
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.observed import Gate
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.request import GATE_SUFFIX, build_request, is_gate_request, trigger_for_request
from bao_backup.core.run.result import decode_result

#: The number of completed requests that are kept for each cluster.
MAX_COMPLETED_REQUESTS = 100


class RequestRow(NamedTuple):
    """The progress of a request."""

    #: The name of its run; empty while the request is pending.
    run: str
    #: The result of that run; None while there is none.
    result: Result | None


class TriggerRequests:
    """Reads and writes the `request` table.

    A request's value ends with "request-" and an id that is never reused.

    The column `asked` holds the backup class, followed by the time. A separate column would need a migration,
    after which the previous release could not open the file. A gate also marks its request in that column,
    and holds a claim (a file lock) that is released when its process exits.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._gates_folder = database.file.parent / "gates"

    def submit(self, uid: str, trigger: Trigger = Trigger.MANUAL, gate: ExitStack | None = None) -> str:
        """Request a manual run. Return the request's value, or "" if the cluster is not configured.

        With `gate`, the request is withdrawn when that stack is closed or this process exits.
        """
        with self._database.transaction():
            asked = build_request(trigger, datetime.now(UTC).isoformat()) + (GATE_SUFFIX if gate else "")
            cursor = self._database.execute(
                "INSERT INTO request (uid, asked) SELECT uid, ? FROM cluster WHERE uid = ? AND state = ?",
                (asked, uid, ClusterState.CONFIGURED.value),
            )
            if not cursor.rowcount:
                return ""
            if gate:
                self._claim_gate(str(cursor.lastrowid), gate)
            self._database.execute(
                "DELETE FROM request WHERE uid = ?1 AND (result IS NOT NULL OR cleared AND run IS NULL)"
                " AND id <= (SELECT id FROM request WHERE uid = ?1 ORDER BY id DESC LIMIT 1 OFFSET ?2)",
                (uid, MAX_COMPLETED_REQUESTS),
            )
        return build_request(trigger, f"request-{cursor.lastrowid}")

    def _claim_gate(self, request_id: str, gate: ExitStack) -> None:
        """Hold a file lock (a claim) that shows that the request's gate is waiting, until `gate` is closed.

        Also removes the claims of gates that have exited. Call it inside the transaction that inserts the
        request, so that it cannot remove a claim that another gate has created but not yet locked.
        """
        for existing in map(RunFolder, self._gates_folder.glob("*")):
            if _is_unclaimed(existing):
                existing.remove()
        folder = RunFolder(self._gates_folder / request_id)
        if (claim := folder.claim()) is None:
            raise InternalError(f"lock {folder.path}", "another process holds the lock")
        gate.callback(os.close, claim)
        gate.callback(folder.remove)

    def gate_state(self, uid: str, value: str) -> Gate:
        """Return `Gate.ENDED` if the request has a gate that has ended, else `Gate.WAITS`."""
        request_id = value.rpartition("-")[2]
        rows = self._database.fetch_all(
            "SELECT id, asked FROM request WHERE uid = ? AND id = ?", (uid, request_id)
        )
        return Gate.ENDED if rows and self._has_gate_ended(*rows[0]) else Gate.WAITS

    def list_abandoned(self) -> set[tuple[str, int, str]]:
        """Return the cluster uid, id and run name (or "") of each open request whose gate has ended."""
        rows = self._database.fetch_all(
            "SELECT uid, id, run, asked FROM request"
            " WHERE result IS NULL AND (cleared = 0 OR run IS NOT NULL)"
        )
        return {
            (uid, request_id, run or "")
            for uid, request_id, run, asked in rows
            if self._has_gate_ended(request_id, asked)
        }

    def _has_gate_ended(self, request_id: int, asked: str) -> bool:
        return is_gate_request(asked) and _is_unclaimed(RunFolder(self._gates_folder / str(request_id)))

    def oldest_pending(self, uid: str) -> str:
        """Return the value of the cluster's oldest pending request; empty if there is none."""
        query = "SELECT id, asked FROM request WHERE uid = ? AND cleared = 0 ORDER BY id LIMIT 1"
        rows = self._database.fetch_all(query, (uid,))
        if not rows:
            return ""
        request_id, asked = rows[0]
        return build_request(trigger_for_request(asked), f"request-{request_id}")

    def pending_uids(self) -> set[str]:
        """Return the uids of the clusters with a pending request."""
        return {
            uid for (uid,) in self._database.fetch_all("SELECT DISTINCT uid FROM request WHERE cleared = 0")
        }

    def clear(self, uid: str, value: str) -> None:
        """Mark a request as no longer pending, because it was accepted or withdrawn."""
        with self._database.transaction():
            request_id = value.rpartition("-")[2]
            self._database.execute(
                "UPDATE request SET cleared = 1 WHERE uid = ? AND id = ?", (uid, request_id)
            )

    def get(self, uid: str, value: str) -> RequestRow | None:
        """Return the request, or None if it was deleted because its cluster's document was removed."""
        request_id = value.rpartition("-")[2]
        rows = self._database.fetch_all(
            "SELECT run, result FROM request WHERE uid = ? AND id = ?", (uid, request_id)
        )
        if not rows:
            return None
        run, result = rows[0]
        return RequestRow(run or "", decode_result(result.encode()) if result else None)


def _is_unclaimed(gate: RunFolder) -> bool:
    """Return whether the gate's process has exited.

    Another user's claim cannot be tested, and counts as held.
    """
    try:
        return not gate.is_claimed()
    except OSError, ConfigurationError:
        return False
