"""The `run` table of the manager's database: open runs and the history."""

from datetime import datetime
from typing import NamedTuple

from bao_backup.adapters.local.database import Database, to_json
from bao_backup.core.run.outcome import Result


class RunRow(NamedTuple):
    """An open run: one whose result is not in the status yet."""

    uid: str
    name: str
    created_at: datetime
    #: The run's deadline in seconds. The manager kills a run that exceeds it.
    deadline: float
    #: Whether its process was started.
    started: bool


class RunTable:
    """Reads and writes the `run` table."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, uid: str, name: str, created_at: datetime, deadline: float) -> RunRow | None:
        """Add the run unless it exists. Return its row, or None if it is already in the history."""
        with self._database.transaction():
            self._database.execute(
                "INSERT OR IGNORE INTO run (uid, name, begun, deadline, started) VALUES (?, ?, ?, ?, 0)",
                (uid, name, created_at.isoformat(), deadline),
            )
        return next((row for row in self.list_open(uid) if row.name == name), None)

    def mark_started(self, uid: str, name: str) -> None:
        """Record that the run's process was started."""
        with self._database.transaction():
            self._database.execute("UPDATE run SET started = 1 WHERE uid = ? AND name = ?", (uid, name))

    def list_open(self, cluster_uid: str | None = None) -> list[RunRow]:
        """Return the runs whose result is not in the status yet, for one cluster or for all."""
        rows = self._database.fetch_all(
            "SELECT uid, name, begun, deadline, started FROM run"
            " WHERE forgotten = 0 AND (uid = ?1 OR ?1 IS NULL) ORDER BY begun, name",
            (cluster_uid,),
        )
        return [
            RunRow(uid, name, datetime.fromisoformat(begun), deadline, bool(started))
            for uid, name, begun, deadline, started in rows
        ]

    def list_names(self) -> list[tuple[str, str]]:
        """Return the cluster uid and name of every run in the database."""
        return self._database.fetch_all("SELECT uid, name FROM run")

    def move_to_history(
        self, uid: str, name: str, result: Result, history_limit: int, *, update_counters: bool = True
    ) -> list[str]:
        """Move a run whose result is in the status to the history. Return the names of the evicted runs.

        Args:
            uid: the cluster's uid.
            name: the run's name.
            result: the run's result. It is also stored in the request that triggered the run.
            history_limit: how many runs the history keeps.
            update_counters: whether the run counts in the metrics. Tasks such as checks do not.
        """
        dropped = result.retention.dropped_count if result.retention else 0
        result_json = to_json(result)
        with self._database.transaction():
            changed = self._database.execute(
                "UPDATE run SET forgotten = 1, result = ? WHERE uid = ? AND name = ? AND forgotten = 0",
                (result_json, uid, name),
            ).rowcount
            if changed and update_counters:
                self._database.execute(
                    "UPDATE cluster SET succeeded = succeeded + ?, failed = failed + ?, dropped = dropped + ?"
                    " WHERE uid = ?",
                    (int(result.succeeded), int(not result.succeeded), dropped, uid),
                )
                self._database.execute(
                    "UPDATE request SET result = ? WHERE uid = ? AND run = ?", (result_json, uid, name)
                )
            evicted = self._database.fetch_all(
                "SELECT name FROM run WHERE uid = ? AND forgotten = 1 ORDER BY begun DESC, name DESC"
                " LIMIT -1 OFFSET ?",
                (uid, history_limit),
            )
            for (evicted_name,) in evicted:
                self._database.execute("DELETE FROM run WHERE uid = ? AND name = ?", (uid, evicted_name))
        return [evicted_name for (evicted_name,) in evicted]
