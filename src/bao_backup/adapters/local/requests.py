"""Requests for manual runs, and their results, in the manager's database."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import NamedTuple

from bao_backup.adapters.local.clusters import ClusterState
from bao_backup.adapters.local.database import Database
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.request import request_for, trigger_of_request
from bao_backup.core.run.result import decode_result

#: The number of completed requests that are kept for each cluster.
KEPT_REQUESTS = 100


class RequestRow(NamedTuple):
    """A request."""

    #: The run that it led to; empty while it waits.
    run: str
    #: The result of that run; None while there is none.
    result: Result | None


class TriggerRequests:
    """The table of requests. A request's value ends with "request-" and a number that is never used again.

    The column `asked` has the class before the time. A column of its own would need a migration, after which
    the previous release could not open the file.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    def ask(self, uid: str, trigger: Trigger = Trigger.MANUAL) -> str:
        """Request a manual run; returns the request's value, or "" if the cluster has no document now."""
        with self._database.transaction():
            asked = request_for(trigger, datetime.now(UTC).isoformat())
            row = self._database.change(
                "INSERT INTO request (uid, asked) SELECT uid, ? FROM cluster WHERE uid = ? AND state = ?",
                (asked, uid, ClusterState.CONFIGURED.value),
            )
            if not row.rowcount:
                return ""
            self._database.change(
                "DELETE FROM request WHERE uid = ?1 AND result IS NOT NULL AND id <= (SELECT id FROM request"
                " WHERE uid = ?1 ORDER BY id DESC LIMIT 1 OFFSET ?2)",
                (uid, KEPT_REQUESTS),
            )
        return request_for(trigger, f"request-{row.lastrowid}")

    def oldest(self, uid: str) -> str:
        """The value of the request that has waited longest. Empty if there is none."""
        query = "SELECT id, asked FROM request WHERE uid = ? AND cleared = 0 ORDER BY id LIMIT 1"
        rows = self._database.rows(query, (uid,))
        return request_for(trigger_of_request(rows[0][1]), f"request-{rows[0][0]}") if rows else ""

    def waiting(self) -> set[str]:
        """The uids of the clusters with an open request."""
        return {uid for (uid,) in self._database.rows("SELECT DISTINCT uid FROM request WHERE cleared = 0")}

    def clear(self, uid: str, value: str) -> None:
        """Mark a request as accepted."""
        with self._database.transaction():
            number = value.rpartition("-")[2]
            self._database.change("UPDATE request SET cleared = 1 WHERE uid = ? AND id = ?", (uid, number))

    def get(self, uid: str, value: str) -> RequestRow | None:
        """The request; None when it was dropped, because its cluster has no document any more."""
        number = value.rpartition("-")[2]
        rows = self._database.rows("SELECT run, result FROM request WHERE uid = ? AND id = ?", (uid, number))
        if not rows:
            return None
        run, result = rows[0]
        return RequestRow(run or "", decode_result(result.encode()) if result else None)
