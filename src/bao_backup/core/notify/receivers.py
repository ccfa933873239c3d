"""Parses the configured receivers, recognises pings, and selects the receivers for a cluster."""

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import NamedTuple

from bao_backup.core.assignments import UnclearLineError, parse_assignments
from bao_backup.core.notify.run_findings import FAILURE_CODE_BY_COMMAND

#: The name of the first unnamed receiver. The second is "default-2".
DEFAULT_RECEIVER = "default"
#: The name of the dead man's ping. "ping-scrub" is that of `scrub` from cron, and so on.
PING_RECEIVER = "ping"
#: The Secret of `serve` with one key for each receiver.
RECEIVERS_SECRET = "bao-backup-notify"  # noqa: S105 - its name

_NAMED_RECEIVER_PATTERN = re.compile(r"([A-Za-z0-9][A-Za-z0-9._-]{0,62})\s*=\s*(.*)")
#: How Healthchecks names a check: by its UUID, or by the project's ping key and a slug.
CHECK_ID_PATTERN = r"[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}|[\w-]{22}/[\w-]+"
#: The hosted service, or a check on any server. `/log` changes no check's state.
_HEALTHCHECKS_URL_PATTERN = re.compile(
    r"https?://([^/@]*@)?((www\.)?(hc-ping\.com|hchk\.io)\.?(:\d+)?/"
    rf"|[^?#]+/ping/({CHECK_ID_PATTERN})(?=[/?#]|$))"
    r"(?!([^?#]*/)?log/*([?#]|$))",
    re.IGNORECASE,
)
#: A push monitor of Uptime Kuma.
KUMA_URL_PATTERN = re.compile(r"https?://[^?#]+/api/push/[\w-]+/*([?#]|$)", re.IGNORECASE)


@dataclass(frozen=True)
class Receiver:
    """A configured receiver. Its name may be shown; its URL is secret."""

    name: str
    url: str = field(repr=False)


class Role(NamedTuple):
    """The type of a receiver, and what it is sent."""

    #: "webhook", "ping", or the service's name.
    kind: str
    #: For a dead man's ping, the command that it waits for. A ping gets no messages.
    watches: str = ""
    #: "daily" or "weekly", if it gets a summary.
    summary: str = ""

    def __str__(self) -> str:
        description = f"{self.kind} of {self.watches}" if self.watches else self.kind
        return f"{description} with a {self.summary} summary" if self.summary else description


def parse_receivers(lines: Iterable[str]) -> tuple[Receiver, ...]:
    """Parse lines of the form `NAME=URL` or `URL`. Blank lines and comments are skipped."""
    receivers = []
    unnamed_count = 0
    for line in map(str.strip, lines):
        if assigned := _parse_shell_assignments(line):
            receivers += assigned
            continue
        text = re.split(r"\s#(?:\s|$)", line)[0].rstrip()
        if match := _NAMED_RECEIVER_PATTERN.fullmatch(text):
            receivers.append(Receiver(match[1], match[2].strip("\"'")))
        elif text and not text.startswith("#"):
            unnamed_count += 1
            receivers.append(
                Receiver(
                    DEFAULT_RECEIVER if unnamed_count == 1 else f"{DEFAULT_RECEIVER}-{unnamed_count}",
                    text.strip("\"'"),
                )
            )
    return tuple(receivers)


def with_unique_names(receivers: Iterable[Receiver]) -> list[Receiver]:
    """Number the further receivers of one name, as "ops-2". A repeated receiver counts once."""
    distinct = dict.fromkeys(receivers)
    given = {receiver.name for receiver in distinct}
    named: dict[str, Receiver] = {}
    for receiver in distinct:
        name = receiver.name
        if name in named:
            numbered = (f"{receiver.name}-{number}" for number in count(2))
            name = next(free for free in numbered if free not in {*given, *named})
        named[name] = Receiver(name, receiver.url)
    return list(named.values())


def _parse_shell_assignments(line: str) -> list[Receiver]:
    """Parse a line in shell syntax, with `export`, a comment or a semicolon. Returns [] for other lines.

    A bare URL may contain any character, so it is not parsed this way.
    """
    with suppress(UnclearLineError):
        assignments = parse_assignments(line) if re.search(r"\s|;$", line) else []
        # Unless the later values are URLs too, the semicolon is part of the first URL.
        are_urls = all("://" in assignment.value for assignment in assignments[1:])
        if are_urls and all(
            _NAMED_RECEIVER_PATTERN.fullmatch(f"{assignment.name}=") for assignment in assignments
        ):
            return [Receiver(assignment.name, assignment.value) for assignment in assignments]
    return []


def watched_command(receiver: Receiver, command: str = "backup") -> str:
    """Return the command that this receiver monitors as a dead man's ping, or "" if it is not a ping.

    A ping is recognised by its URL or its name. The name also selects the command: "ping-scrub" monitors
    `scrub`. If the name contains no command, the argument `command` is returned.
    """
    name_parts = re.split(r"[-_.]", receiver.name.lower())
    # A signed webhook, or a service, may have such a name by chance.
    is_plain_http = receiver.url.lower().startswith(("http://", "https://")) and "#" not in receiver.url
    is_named_like_ping = name_parts[0] in {PING_RECEIVER, "healthchecks"} and is_plain_http
    if not (is_named_like_ping or is_ping_name(receiver.name) or is_ping_url(receiver.url)):
        return ""
    return next((word for word in name_parts if word in FAILURE_CODE_BY_COMMAND), command)


def is_ping_name(name: str) -> bool:
    """Whether the name is reserved for pings."""
    return name.partition("-")[0] == PING_RECEIVER


def is_ping_url(url: str) -> bool:
    """Whether any request to the URL counts as a heartbeat, so that failures must not be posted to it."""
    return bool(_HEALTHCHECKS_URL_PATTERN.match(url) or KUMA_URL_PATTERN.match(url))


def unknown_receivers(chosen: Iterable[str], available: Collection[str]) -> list[str]:
    """Return the receivers that a document chose, but that are not available for messages."""
    return [name for name in chosen if name not in available]


def select_receivers(chosen: Collection[str], available: Collection[str]) -> list[str]:
    """Return the receivers to notify: the chosen ones, or else the default ones, or else all.

    A document that chooses an unknown receiver therefore loses no notifications.
    """
    default = [name for name in available if name.partition("-")[0] == DEFAULT_RECEIVER]
    return [name for name in available if name in chosen] or default or list(available)
