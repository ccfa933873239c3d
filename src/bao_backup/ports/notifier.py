"""The ports of notifications: a receiver, and the place that remembers what was sent."""

from __future__ import annotations

from typing import Protocol

from bao_backup.core.notify.message import Message


class Notifier(Protocol):
    """One receiver. Creating it sends nothing."""

    def send(self, message: Message) -> None:
        """Deliver the message, and return once the receiver has accepted it.

        It makes one attempt, within a time limit, and follows no redirect. No text of the message becomes a
        mention, markup or a header.

        Raises NotificationError. Neither the error, nor its cause, nor any log has a part of the URL.
        """
        ...


class LedgerStore(Protocol):
    """Keeps the ledger across restarts. Both methods raise BaoBackupError."""

    def load(self) -> bytes:
        """What was last saved. Empty if nothing was."""
        ...

    def save(self, content: bytes) -> None:
        """Replace the content, as a whole or not at all."""
        ...
