"""Reads the receivers from options, a file or a Secret's folder, and opens each."""

from __future__ import annotations

import re
import socket
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

from bao_backup.adapters.notify.http import Ping, Webhook
from bao_backup.adapters.notify.services import AppriseService
from bao_backup.core.decoding import decode_text
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.message import Kind, Message
from bao_backup.core.notify.receivers import Receiver, Role, is_ping_name, parse_receivers, watched_command
from bao_backup.ports.notifier import Notifier

#: How long one attempt may take, in seconds.
TIMEOUT = 10.0
#: Stands for the receivers of a file that cannot be read. No receiver can have this name.
FILE = "(file)"
_MOST_HANGING = 4
_URL = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://\S+")
_HTTP = re.compile(r"https?://", re.IGNORECASE)
#: Webhooks as chat services hand them out. They take only their own JSON.
_CHAT = re.compile(r"https://(hooks\.slack\.com/|discord(app)?\.com/api/|chat\.googleapis\.com/)")


def open_notifier(receiver: Receiver, seconds: float = TIMEOUT, command: str = "backup") -> Notifier:
    """The notifier for this URL. Sends nothing. `command`: see `Receivers`. Raises ConfigurationError."""
    if not (_URL.fullmatch(receiver.url) and receiver.url.isprintable()):
        why, hint = "expected one URL without spaces", "write NAME=URL; name a file with --notify-file"
        raise ConfigurationError(f"read the receiver {receiver.name}", why, hint=hint)
    name, chat = receiver.name, _CHAT.match(receiver.url)
    if (watches := watched_command(receiver, command)) and (is_ping_name(name) or not chat):
        return _Limited(name, Role("ping", watches), Ping(receiver, seconds).send, seconds)
    if _HTTP.match(receiver.url) and not chat:
        return _Limited(name, Role("webhook"), Webhook(receiver, seconds).send, seconds)
    return _Limited(name, Role("service"), AppriseService(receiver).send, seconds)


def send_test(notifier: Notifier) -> None:
    """Send a trial message. Raises NotificationError."""
    source = f"bao-backup on {socket.gethostname()}"
    notifier.send(Message(id=f"msg_{uuid4().hex}", kind=Kind.TEST, time=datetime.now(UTC), source=source))


class Receivers:
    """The receivers of an installation.

    Args:
        lines: `NAME=URL` or `URL` each.
        path: a file with such lines, or a folder with a file NAME for each URL.
        optional: whether `path` may be missing.
        command: what a ping among `lines` waits for, unless its name says.
    """

    def __init__(
        self,
        lines: Sequence[str] = (),
        path: Path | None = None,
        *,
        optional: bool = False,
        command: str = "backup",
    ) -> None:
        self._lines, self._path, self._optional = tuple(lines), path, optional
        self._commands = dict.fromkeys(parse_receivers(lines), command)
        self._of_path: list[str] = []
        self._opened: dict[Receiver, Notifier | BaoBackupError] = {}

    def read(self) -> dict[str, Notifier | BaoBackupError]:
        """Each receiver as it is now, or what is wrong with it. An unreadable file keeps its receivers."""
        problems: dict[str, Notifier | BaoBackupError] = {}
        try:
            self._of_path = self._read_path()
        except ConfigurationError as error:
            problems[FILE] = error
        receivers = dict.fromkeys(parse_receivers((*self._lines, *self._of_path)))
        self._opened = {each: self._opened.get(each) or self._open(each) for each in receivers}
        for name, count in Counter(each.name for each in receivers).items():
            if count > 1:
                why = f"{count} receivers have this name"
                problems[name] = ConfigurationError(f"read the receiver {name}", why, hint="rename one")
        return {each.name: opened for each, opened in self._opened.items()} | problems

    def _open(self, receiver: Receiver) -> Notifier | BaoBackupError:
        try:
            return open_notifier(receiver, command=self._commands.get(receiver, "backup"))
        except ConfigurationError as error:
            return error

    def _read_path(self) -> list[str]:
        path = self._path
        try:
            if path is None or (self._optional and not path.exists()):
                return []
            if path.is_dir():
                files = sorted(each for each in path.iterdir() if not each.name.startswith("."))
                lines = [f"{each.name}={' '.join(_text_of(each).split())}" for each in files]
            else:
                lines = _text_of(path).splitlines()
        except OSError as error:
            why = (error.strerror or "failed").lower()
        else:
            if self._optional or parse_receivers(lines):
                return lines
            why = "there is none"
        shown = "--notify-file" if ":/" in str(path) else path  # somebody gave it a URL
        raise ConfigurationError(f"read the receivers in {shown}", why, hint="check the file, or the Secret")


def _text_of(file: Path) -> str:
    return decode_text(file.read_bytes(), "replace")


class _Limited:
    """Gives up an attempt after its time. A socket's timeout does not: it begins again with each byte."""

    def __init__(self, name: str, role: Role, send: Callable[[Message], None], seconds: float) -> None:
        self.role, self._doing, self._send, self._seconds = role, f"notify {name}", send, seconds
        self._attempts = threading.Semaphore(_MOST_HANGING)

    def send(self, message: Message) -> None:
        outcome: list[str | NotificationError | None] = []

        def attempt() -> None:
            try:
                self._send(message)
                outcome.append(None)
            except NotificationError as error:
                outcome.append(error)
            except Exception as error:  # noqa: BLE001 - a thread would print it, with the URL
                outcome.append(InternalError.unforeseen(self._doing, error).why)
            finally:
                self._attempts.release()

        if self._attempts.acquire(blocking=False):
            thread = threading.Thread(target=attempt, name="notify", daemon=True)
            thread.start()
            thread.join(self._seconds)
        ended = outcome[0] if outcome else "no answer in time"
        if ended is not None:
            raise NotificationError(self._doing, ended) if isinstance(ended, str) else ended
