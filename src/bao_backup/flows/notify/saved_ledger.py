"""Loads and saves the notification ledger.

Messages are still sent while the ledger's store is failing, because that failure may itself need reporting.
"""

from collections.abc import Callable

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.health.fleet import Roster
from bao_backup.core.notify.ledger import (
    JobNotes,
    Ledger,
    Notes,
    Outages,
    Summaries,
    decode_ledger,
    decode_notes,
    encode_ledger,
)
from bao_backup.ports.notifier import LedgerStore


class MemoryLedgerStore:
    """An in-memory `LedgerStore`."""

    def __init__(self) -> None:
        self._content = b""

    def load(self) -> bytes:
        return self._content

    def save(self, content: bytes) -> None:
        self._content = content


class SavedLedger:
    """Keeps the ledger and its notes in memory, and saves them only if they have changed.

    Attributes:
        entries: the ledger.
        roster: the clusters that the manager backs up.
        summaries: when each receiver got its last summary.
        outages: since when each failing receiver has been failing.
        job: the saved state of a cron job. None for a manager.
        store_error: why the store failed at the last `sync`, or None.
    """

    def __init__(self, store: LedgerStore, warn: Callable[[BaoBackupError], None]) -> None:
        self.entries: Ledger = {}
        self.roster: Roster = {}
        self.summaries: Summaries = {}
        self.outages: Outages = {}
        self.job: JobNotes | None = None
        self.store_error: BaoBackupError | None = None
        self._store = store
        self._warn = warn
        self._saved: tuple[Ledger, Notes] | None = None

    @property
    def loaded(self) -> bool:
        """Whether the stored ledger was read."""
        return self._saved is not None

    def sync(self) -> None:
        """Load the ledger if that has not succeeded yet, then save what has changed."""
        try:
            if self._saved is None:
                self._load()
            notes = Notes(clusters=self.roster, summaries=self.summaries, outages=self.outages, job=self.job)
            if (current := (self.entries, notes)) != self._saved:
                self._store.save(encode_ledger(*current))
                self._saved = current
        except BaoBackupError as error:
            if self.store_error is None:
                self._warn(error)
            self.store_error = error
        else:
            self.store_error = None

    def _load(self) -> None:
        """Load the stored state, and merge it with what has accumulated in memory."""
        stored, notes = self._decode(self._store.load())
        self._saved = (stored, notes)
        names = stored.keys() | self.entries.keys()
        self.entries = {name: stored.get(name, {}) | self.entries.get(name, {}) for name in names}
        self.roster = notes.clusters | self.roster
        self.summaries = notes.summaries | self.summaries
        self.outages = self.outages | notes.outages
        self.job = self.job or notes.job

    def _decode(self, content: bytes) -> tuple[Ledger, Notes]:
        """Decode the stored state. Unreadable content causes a warning, and counts as empty."""
        try:
            return decode_ledger(content), decode_notes(content)
        except BaoBackupError as error:
            self._warn(error)
            return {}, Notes()
