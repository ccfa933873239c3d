"""The ports of notifications: a receiver, and the place that remembers what was sent."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.notify.message import Message
from bao_backup.core.notify.receivers import Role, is_ping_name


class Notifier(Protocol):
    """One receiver. Creating it sends nothing."""

    role: Role

    def send(self, message: Message) -> None:
        """Deliver the message, and return once the receiver has accepted it.

        It makes one attempt, within a time limit, and follows no redirect. No text of the message becomes a
        mention, markup or a header.

        Raises NotificationError. Neither the error, nor its cause, nor any log has a part of the URL.
        """
        ...


#: Name -> the receiver, or why it cannot be used.
Notifiers = Mapping[str, Notifier | BaoBackupError]


def without_pings(notifiers: Notifiers) -> Notifiers:
    """The receivers that take messages, or will once they can be used."""
    return {
        name: each
        for name, each in notifiers.items()
        if not (is_ping_name(name) if isinstance(each, BaoBackupError) else each.role.watches)
    }


class LedgerStore(Protocol):
    """Keeps the ledger across restarts. Both methods raise BaoBackupError."""

    def load(self) -> bytes:
        """What was last saved. Empty if nothing was."""
        ...

    def save(self, content: bytes) -> None:
        """Replace the content, as a whole or not at all."""
        ...
