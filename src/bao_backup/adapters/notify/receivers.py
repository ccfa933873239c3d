"""Reads the receivers from options, a file or a Secret's folder, and creates their notifiers.

With a paging service, each finding opens its own incident, which closes when the finding ends.
"""

import re
import socket
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from hashlib import sha256
from pathlib import Path
from uuid import uuid4

import msgspec
from msgspec.structs import replace

from bao_backup.adapters.notify.http import KumaPush, Ping, Webhook
from bao_backup.adapters.notify.services import AppriseService
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError, NotificationError
from bao_backup.core.notify.message import Message, MessageKind, Notice
from bao_backup.core.notify.receivers import (
    KUMA_URL_PATTERN,
    Receiver,
    Role,
    is_ping_name,
    is_ping_url,
    parse_receivers,
    watched_command,
)
from bao_backup.core.notify.summary import PERIODS
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, TimeoutCaller
from bao_backup.host.paths import may_exist
from bao_backup.ports.notifier import Notifier
from bao_backup.user_input import MAX_LIST_BYTES, read_text, unreadable_file_error

#: How long one attempt may take, in seconds.
TIMEOUT = 10.0
#: The name under which an unreadable receivers file is reported. No receiver can have it.
RECEIVERS_FILE_NAME = "(file)"
_MAX_HUNG_ATTEMPTS = 4
_URL_PATTERN = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://\S+")
_HTTP_URL_PATTERN = re.compile(r"https?://", re.IGNORECASE)
#: The native webhook URLs of chat services. They accept only their own JSON, so they need apprise.
_CHAT_WEBHOOK_PATTERN = re.compile(
    r"https://(hooks\.slack\.com/|discord(app)?\.com/api/|chat\.googleapis\.com/"
    r"|[^/?#]+\.(logic\.azure|powerplatform)\.com(:443)?/[^#]*workflows/[^#]*$)"
)
#: URLs that bypass apprise: a signed webhook, `#json`, a host without a domain, and ntfy's own options.
_BUILTIN_WEBHOOK_PATTERN = re.compile(
    r"[^#]*#|https?://(?![^/?]*\.[a-z])|https?://ntfy\.sh/.*[?&](auth|tpl|template)=", re.IGNORECASE
)
_KUMA_KIND = "Uptime Kuma ping"

#: After this many failed events, the service counts as down. One rejected event does not block the others.
_MAX_FAILURES = 3


def open_notifier(
    receiver: Receiver, timeout: float = TIMEOUT, command: str = "backup", page: str = ""
) -> Notifier:
    """Create the notifier for a receiver's URL, without sending anything. Raises ConfigurationError.

    `command` is the command that a ping monitors, unless the receiver's name specifies one. `page` is the
    address of the status page, which messages link to.
    """
    doing = f"read the receiver {receiver.name}"
    if not (_URL_PATTERN.fullmatch(receiver.url) and receiver.url.isprintable()):
        why = "expected one URL without spaces, such as https://HOST/PATH"
        hint = "give URL or NAME=URL, with the URL's scheme; to read receivers from a file, use --notify-file"
        raise ConfigurationError(doing, why, hint=hint)
    if "\ufffd" in receiver.url:  # the decoder's replacement for invalid bytes
        raise ConfigurationError(doing, "the URL is not UTF-8 text", hint="save the file as UTF-8")
    url, separator, summary = receiver.url.partition("#summary=")
    if separator and summary not in PERIODS:
        raise ConfigurationError(
            doing, "expected #summary=daily or #summary=weekly at the end of the URL", hint="correct the URL"
        )
    receiver = Receiver(receiver.name, url)
    call_with_timeout = _TimeLimiter(receiver.name, timeout).call
    service = _open_apprise_service(receiver, timeout)
    watches = "" if service else watched_command(receiver, command)
    send: Callable[[Message], None]
    if service and service.uses_incident_keys:
        kind = service.kind
        send = Incidents(receiver.name, partial(call_with_timeout, service.send)).send
    elif service:
        kind = service.kind
        send = partial(call_with_timeout, service.send)
    elif KUMA_URL_PATTERN.match(url):
        kind = _KUMA_KIND
        send = partial(call_with_timeout, KumaPush(receiver, timeout).send)
    elif watches:
        kind = "ping"
        send = partial(call_with_timeout, Ping(receiver, timeout).send)
    else:
        kind = "webhook"
        send = partial(call_with_timeout, Webhook(receiver, timeout).send)
    if summary and (watches or (service and service.uses_incident_keys)):
        why = "ping and paging services do not support summaries"
        hint = "request the summary on a chat, mail or webhook receiver"
        raise ConfigurationError(doing, why, hint=hint)
    return _ConfiguredNotifier(Role(kind, watches, summary), send, page)


def _open_apprise_service(receiver: Receiver, timeout: float) -> AppriseService | None:
    """Return the apprise service for the receiver's URL, or None for a built-in webhook or ping."""
    url = receiver.url
    if is_ping_name(receiver.name) or is_ping_url(url):
        return None
    if (_CHAT_WEBHOOK_PATTERN.match(url) and not url.endswith("#json")) or not _HTTP_URL_PATTERN.match(url):
        return AppriseService(receiver, timeout)
    with suppress(ConfigurationError):  # apprise does not know it, or is not installed
        return None if _BUILTIN_WEBHOOK_PATTERN.match(url) else AppriseService(receiver, timeout)
    return None


def send_test(notifier: Notifier) -> str:
    """Send a test message. Returns "" if sent, or else why it was skipped. Raises NotificationError."""
    if notifier.role.kind == _KUMA_KIND:
        return "no test message was sent: any push would change the monitor's state"
    source = f"bao-backup on {socket.gethostname()}"
    notifier.send(
        Message(id=f"msg_{uuid4().hex}", kind=MessageKind.TEST, time=datetime.now(UTC), source=source)
    )
    return ""


class Receivers:
    """The receivers of an installation.

    Args:
        lines: `NAME=URL` or `URL` each.
        path: a file with such lines, or a folder with a file NAME for each URL.
        optional: whether `path` may be missing, as long as it has had no receiver.
        command: the command that a ping in `lines` monitors, unless its name specifies one.
        page: the address of the status page, which messages link to.
    """

    def __init__(
        self,
        lines: Sequence[str] = (),
        path: Path | None = None,
        *,
        optional: bool = False,
        command: str = "backup",
        page: str = "",
    ) -> None:
        self._page = page
        self._lines = tuple(lines)
        self._path = path
        self._optional = optional
        self._commands = dict.fromkeys(parse_receivers(lines), command)
        self._path_lines: list[str] = []
        self._disk = TimeoutCaller()
        self._notifiers: dict[Receiver, Notifier | BaoBackupError] = {}

    def read(self) -> dict[str, Notifier | BaoBackupError]:
        """Reload the receivers, and return each one's notifier or configuration error by name.

        If the file cannot be read, its previous receivers are kept.
        """
        problems: dict[str, Notifier | BaoBackupError] = {}
        try:
            self._path_lines = self.read_lines()
        except ConfigurationError as error:
            problems[RECEIVERS_FILE_NAME] = error
        receivers = dict.fromkeys(parse_receivers((*self._lines, *self._path_lines)))
        self._notifiers = {
            receiver: self._notifiers.get(receiver) or self._open(receiver) for receiver in receivers
        }
        for name, count in Counter(receiver.name for receiver in receivers).items():
            if count > 1:
                why = f"{count} receivers have this name"
                problems[name] = ConfigurationError(
                    f"read the receiver {name}", why, hint="give each receiver a unique name"
                )
        return {receiver.name: notifier for receiver, notifier in self._notifiers.items()} | problems

    @property
    def default_folder_in_use(self) -> Path | None:
        """The optional path, if the last `read` found receivers in it."""
        return self._path if self._optional and self._path_lines else None

    def _open(self, receiver: Receiver) -> Notifier | BaoBackupError:
        try:
            return open_notifier(receiver, command=self._commands.get(receiver, "backup"), page=self._page)
        except ConfigurationError as error:
            return error

    def read_lines(self) -> list[str]:
        """Return the receiver lines in the file or folder. Raises ConfigurationError."""
        path = self._path
        # Once the path has had receivers, losing them is an error. Its disk may have failed, and the previous
        # receivers must be notified of that.
        optional = self._optional and not parse_receivers(self._path_lines)
        doing = f"read the receivers in {path}"
        hint = "check --notify-file, or the Secret"
        read_file = partial(read_text, doing=doing, limit=MAX_LIST_BYTES, hint=hint)
        if path is None:
            return []

        def read() -> list[str]:
            if optional and not may_exist(path):
                return []
            if not path.is_dir():
                return read_file(path).splitlines()
            files = sorted(file for file in path.iterdir() if not file.name.startswith("."))
            return [f"{file.name}={' '.join(read_file(file).split())}" for file in files]

        try:
            lines = self._disk.call(SMALL_FILE_TIMEOUT, read)
        except OSError as error:
            if isinstance(error, TimeoutError):  # checking whether the path exists would hang too
                raise ConfigurationError(doing, str(error.strerror), hint=hint) from None
            raise unreadable_file_error(path, doing, error, hint=hint) from None
        if optional or parse_receivers(lines):
            return lines
        raise ConfigurationError(doing, "no receivers were found", hint=hint)


@dataclass
class _ConfiguredNotifier:
    role: Role
    deliver: Callable[[Message], None]
    page: str

    def send(self, message: Message) -> None:
        self.deliver(replace(message, page=self.page))


class _TimeLimiter:
    """Limits the total time of an attempt. A socket timeout cannot, because each byte resets it."""

    def __init__(self, name: str, timeout: float) -> None:
        self._doing = f"notify {name}"
        self._timeout = timeout
        self._attempts = threading.Semaphore(_MAX_HUNG_ATTEMPTS)

    def call(self, send: Callable[..., None], *arguments: object) -> None:
        """Run `send` in a thread. Raises NotificationError if it fails or times out."""
        outcome: list[str | NotificationError | None] = []

        def attempt() -> None:
            try:
                send(*arguments)
                outcome.append(None)
            except NotificationError as error:
                outcome.append(error)
            except Exception as error:  # noqa: BLE001 - a thread would print it, with the URL
                outcome.append(InternalError.from_exception(self._doing, error).why)
            finally:
                self._attempts.release()

        if self._attempts.acquire(blocking=False):
            thread = threading.Thread(target=attempt, name="notify", daemon=True)
            thread.start()
            thread.join(self._timeout)
        failure = outcome[0] if outcome else "the request timed out"
        if isinstance(failure, str):
            raise NotificationError(self._doing, failure)
        if failure is not None:
            raise failure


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
