"""Requests for manual runs, and their results, in the manager's database."""

from __future__ import annotations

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
from bao_backup.core.run.request import WITH_GATE, has_gate, request_for, trigger_of_request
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
    the previous release could not open the file. A gate marks its request there, too, and holds a claim that
    ends with its process.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._gates = database.file.parent / "gates"

    def ask(self, uid: str, trigger: Trigger = Trigger.MANUAL, gate: ExitStack | None = None) -> str:
        """Request a manual run; returns the request's value, or "" if the cluster has no document now.

        With `gate`, the request ends when that is closed, or when this process ends.
        """
        with self._database.transaction():
            asked = request_for(trigger, datetime.now(UTC).isoformat()) + (WITH_GATE if gate else "")
            row = self._database.change(
                "INSERT INTO request (uid, asked) SELECT uid, ? FROM cluster WHERE uid = ? AND state = ?",
                (asked, uid, ClusterState.CONFIGURED.value),
            )
            if not row.rowcount:
                return ""
            if gate:
                self._claim(str(row.lastrowid), gate)
            self._database.change(
                "DELETE FROM request WHERE uid = ?1 AND (result IS NOT NULL OR cleared AND run IS NULL)"
                " AND id <= (SELECT id FROM request WHERE uid = ?1 ORDER BY id DESC LIMIT 1 OFFSET ?2)",
                (uid, KEPT_REQUESTS),
            )
        return request_for(trigger, f"request-{row.lastrowid}")

    def _claim(self, number: str, gate: ExitStack) -> None:
        """Call it inside the transaction: then no other gate is about to take its claim."""
        for left in map(RunFolder, self._gates.glob("*")):
            if _is_free(left):
                left.remove()
        folder = RunFolder(self._gates / number)
        if (claim := folder.claim()) is None:
            raise InternalError(f"lock {folder.path}", "another process holds the lock")
        gate.callback(os.close, claim)
        gate.callback(folder.remove)

    def gate_of(self, uid: str, value: str) -> Gate:
        """Whether the gate of this request has ended."""
        number = value.rpartition("-")[2]
        rows = self._database.rows("SELECT id, asked FROM request WHERE uid = ? AND id = ?", (uid, number))
        return Gate.ENDED if rows and self._has_ended(*rows[0]) else Gate.WAITS

    def abandoned(self) -> set[tuple[str, int, str]]:
        """The cluster, number and run (empty: none yet) of each open request whose gate has ended."""
        rows = self._database.rows(
            "SELECT uid, id, run, asked FROM request"
            " WHERE result IS NULL AND (cleared = 0 OR run IS NOT NULL)"
        )
        return {
            (uid, number, run or "") for uid, number, run, asked in rows if self._has_ended(number, asked)
        }

    def _has_ended(self, number: int, asked: str) -> bool:
        return has_gate(asked) and _is_free(RunFolder(self._gates / str(number)))

    def oldest(self, uid: str) -> str:
        """The value of the request that has waited longest. Empty if there is none."""
        query = "SELECT id, asked FROM request WHERE uid = ? AND cleared = 0 ORDER BY id LIMIT 1"
        rows = self._database.rows(query, (uid,))
        return request_for(trigger_of_request(rows[0][1]), f"request-{rows[0][0]}") if rows else ""

    def waiting(self) -> set[str]:
        """The uids of the clusters with an open request."""
        return {uid for (uid,) in self._database.rows("SELECT DISTINCT uid FROM request WHERE cleared = 0")}

    def clear(self, uid: str, value: str) -> None:
        """Mark a request as accepted, or as ended."""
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


def _is_free(gate: RunFolder) -> bool:
    """Whether its process has ended. The claim of another user cannot be tested, and counts as held."""
    try:
        return not gate.is_claimed()
    except (OSError, ConfigurationError):
        return False
