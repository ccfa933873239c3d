"""The ports for notifications: a receiver, and the store that records what was sent."""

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

        Raises NotificationError. Neither the error, nor its cause, nor any log contains part of the URL.
        """
        ...


#: Name -> the receiver, or why it cannot be used.
Notifiers = Mapping[str, Notifier | BaoBackupError]


def without_pings(notifiers: Notifiers) -> Notifiers:
    """Return the receivers that take messages, including those that are currently unusable."""
    return {name: notifier for name, notifier in notifiers.items() if not _is_ping(name, notifier)}


def _is_ping(name: str, notifier: Notifier | BaoBackupError) -> bool:
    if isinstance(notifier, BaoBackupError):
        return is_ping_name(name)
    return bool(notifier.role.watches)


class LedgerStore(Protocol):
    """Keeps the ledger across restarts. Both methods raise BaoBackupError."""

    def load(self) -> bytes:
        """Return the saved content, or b"" if there is none."""
        ...

    def save(self, content: bytes) -> None:
        """Replace the content atomically."""
        ...
