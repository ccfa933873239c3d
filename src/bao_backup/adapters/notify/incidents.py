"""Incidents for paging services: each finding opens its own, which closes when the finding ends."""

from __future__ import annotations

from collections.abc import Callable
from hashlib import sha256

import msgspec
from msgspec.structs import replace

from bao_backup.core.errors.configuration import NotificationError
from bao_backup.core.notify.message import Message, MessageKind, Notice

#: After this many failed events, the service counts as down. One rejected event does not block the others.
_MAX_FAILURES = 3


class Incidents:
    """Sends one event for each finding of a message, with `send(message, key)`."""

    def __init__(self, name: str, send: Callable[[Message, str], None]) -> None:
        self._name = name
        self._send = send
        #: The notices already delivered from a partly failed message, which its retry skips.
        self._delivered: dict[str, Notice] = {}

    def send(self, message: Message) -> None:
        """Send an event for each notice. A test message opens an incident and closes it again.

        Raises the first NotificationError.
        """
        if message.kind is not MessageKind.FINDINGS:
            key = self._incident_key(message.id)
            self._send(message, key)
            self._send(replace(message, kind=MessageKind.FINDINGS, open_count=0), key)
            return
        errors: list[NotificationError] = []
        for notice in message.notices:
            key = self._incident_key(notice.cluster, notice.code, notice.subject)
            if self._delivered.get(key) != notice and len(errors) < _MAX_FAILURES:
                self._delivered.pop(key, None)
                try:
                    self._send(replace(message, notices=(notice,), open_count=int(not notice.has_ended)), key)
                except NotificationError as error:
                    errors.append(error)
                else:
                    self._delivered[key] = notice
        if errors:
            raise errors[0]
        self._delivered.clear()

    def _incident_key(self, *parts: str) -> str:
        """Return an incident key that is stable across processes and releases.

        It includes the receiver's name, which distinguishes installations.
        """
        return f"bao-backup-{sha256(msgspec.json.encode([self._name, *parts])).hexdigest()[:32]}"
