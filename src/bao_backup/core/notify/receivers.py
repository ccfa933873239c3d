"""Receivers as the installer writes them, and which of them hear of a cluster."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from bao_backup.core.assignments import UnclearLineError, read_assignments
from bao_backup.core.notify.run_findings import FAILURES

#: The name of receivers that were given none. The second is "default-2".
DEFAULT = "default"
#: The name of the dead man's ping. "ping-scrub" is that of `scrub` from cron, and so on.
PING = "ping"
#: The Secret of `serve` with one key for each receiver.
SECRET = "bao-backup-notify"  # noqa: S105 - its name

_NAMED = re.compile(r"([A-Za-z0-9][A-Za-z0-9._-]{0,62})\s*=\s*(.*)")
#: How Healthchecks names a check: by its UUID, or by the project's ping key and a slug.
CHECK_ID = r"[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}|[\w-]{22}/[\w-]+"
#: The hosted service, or a check on any server. `/log` changes no check's state.
_HEALTHCHECKS = re.compile(
    r"https?://([^/@]*@)?((www\.)?(hc-ping\.com|hchk\.io)\.?(:\d+)?/"
    rf"|[^?#]+/ping/({CHECK_ID})(?=[/?#]|$))"
    r"(?!([^?#]*/)?log/*([?#]|$))",
    re.IGNORECASE,
)
#: A push monitor of Uptime Kuma.
KUMA = re.compile(r"https?://[^?#]+/api/push/[\w-]+/*([?#]|$)", re.IGNORECASE)


@dataclass(frozen=True)
class Receiver:
    """A name that may be shown, and a URL that may not."""

    name: str
    url: str = field(repr=False)


class Role(NamedTuple):
    """What a receiver is."""

    #: "webhook", "ping", or the service's name.
    kind: str
    #: For a dead man's ping, the command that it waits for. A ping gets no messages.
    watches: str = ""
    #: "daily" or "weekly", if it gets a summary.
    summary: str = ""

    def __str__(self) -> str:
        words = f"{self.kind} of {self.watches}" if self.watches else self.kind
        return f"{words} with a {self.summary} summary" if self.summary else words


def parse_receivers(lines: Iterable[str]) -> tuple[Receiver, ...]:
    """The receivers of lines in the form `NAME=URL` or `URL`. Empty lines and comments are skipped."""
    receivers, unnamed = [], 0
    for line in map(str.strip, lines):
        if assigned := _as_in_a_shell(line):
            receivers += assigned
            continue
        text = re.split(r"\s#(?:\s|$)", line)[0].rstrip()
        if named := _NAMED.fullmatch(text):
            receivers.append(Receiver(named[1], named[2].strip("\"'")))
        elif text and not text.startswith("#"):
            unnamed += 1
            receivers.append(Receiver(DEFAULT if unnamed == 1 else f"{DEFAULT}-{unnamed}", text.strip("\"'")))
    return tuple(receivers)


def _as_in_a_shell(line: str) -> list[Receiver]:
    """The receivers of a line with `export`, a comment or a semicolon. A bare URL may have any character."""
    with suppress(UnclearLineError):
        found = read_assignments(line) if re.search(r"\s|;$", line) else []
        are_urls = all("://" in each.value for each in found[1:])  # else the semicolon is in the first
        if are_urls and all(_NAMED.fullmatch(f"{each.name}=") for each in found):
            return [Receiver(each.name, each.value) for each in found]
    return []


def watched_command(receiver: Receiver, command: str = "backup") -> str:
    """The command whose dead man's ping this receiver is. Empty if it takes messages.

    The URL's form tells, or else the name. `command` is for a ping whose name has none.
    """
    words = re.split(r"[-_.]", receiver.name.lower())
    # A signed webhook, or a service, may have such a name by chance.
    plain = receiver.url.lower().startswith(("http://", "https://")) and "#" not in receiver.url
    named = words[0] in {PING, "healthchecks"} and plain
    if not (named or is_ping_name(receiver.name) or is_ping_url(receiver.url)):
        return ""
    return next((word for word in words if word in FAILURES), command)


def is_ping_name(name: str) -> bool:
    """Whether only a ping may have this name."""
    return name.partition("-")[0] == PING


def is_ping_url(url: str) -> bool:
    """Whether any request to the URL counts as a sign of life, so that a failure must not be posted to it."""
    return bool(_HEALTHCHECKS.match(url) or KUMA.match(url))


def unknown_receivers(chosen: Iterable[str], names: Collection[str]) -> list[str]:
    """The names that a document chose, and that are not among those that take messages."""
    return [name for name in chosen if name not in names]


def receivers_for(chosen: Collection[str], names: Collection[str]) -> list[str]:
    """Who is told: the chosen ones, else the default ones, else all. A wrong choice silences nothing."""
    default = [name for name in names if name.partition("-")[0] == DEFAULT]
    return [name for name in names if name in chosen] or default or list(names)
