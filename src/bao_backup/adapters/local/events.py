"""The events of each cluster, in the manager's database."""

from typing import NamedTuple

from bao_backup.adapters.local.database import Database

#: How many events are kept for each cluster.
MAX_EVENTS = 200


class EventRow(NamedTuple):
    """A row of the `event` table."""

    time: str
    reason: str
    message: str
    warning: bool


class EventTable:
    """Reads and writes the `event` table."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, uid: str, event: EventRow) -> None:
        """Add an event, and delete the cluster's oldest ones beyond `MAX_EVENTS`."""
        with self._database.transaction():
            self._database.execute(
                "INSERT INTO event (uid, time, reason, message, warning) VALUES (?, ?, ?, ?, ?)",
                (uid, event.time, event.reason, event.message, int(event.warning)),
            )
            self._database.execute(
                "DELETE FROM event WHERE uid = ?1 AND id <= (SELECT id FROM event WHERE uid = ?1"
                " ORDER BY id DESC LIMIT 1 OFFSET ?2)",
                (uid, MAX_EVENTS),
            )

    def newest(self, uid: str, limit: int) -> list[EventRow]:
        """Return the cluster's last `limit` events, oldest first."""
        rows = self._database.fetch_all(
            "SELECT time, reason, message, warning FROM event WHERE uid = ? ORDER BY id DESC LIMIT ?",
            (uid, limit),
        )
        return [
            EventRow(time, reason, message, bool(warning)) for time, reason, message, warning in rows[::-1]
        ]
