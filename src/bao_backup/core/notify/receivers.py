"""Receivers as the installer writes them, and which of them hear of a cluster."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

#: The name of receivers that were given none. The second is "default-2".
DEFAULT = "default"
#: The name of the dead man's ping. "ping-scrub" is that of `scrub` from cron, and so on.
PING = "ping"
#: The Secret of `serve` with one key for each receiver.
SECRET = "bao-backup-notify"  # noqa: S105 - its name

_NAMED = re.compile(r"([A-Za-z0-9][A-Za-z0-9._-]{0,62})\s*=\s*(.*)")


@dataclass(frozen=True)
class Receiver:
    """A name that may be shown, and a URL that may not."""

    name: str
    url: str = field(repr=False)


def parse_receivers(lines: Iterable[str]) -> tuple[Receiver, ...]:
    """The receivers of lines in the form `NAME=URL` or `URL`. Empty lines and comments are skipped."""
    receivers, unnamed = [], 0
    for line in map(str.strip, lines):
        if named := _NAMED.fullmatch(line):
            receivers.append(Receiver(named[1], named[2].strip("\"'")))
        elif line and not line.startswith("#"):
            unnamed += 1
            receivers.append(Receiver(DEFAULT if unnamed == 1 else f"{DEFAULT}-{unnamed}", line.strip("\"'")))
    return tuple(receivers)


def is_ping(name: str) -> bool:
    """Whether the receiver of this name is a dead man's ping, and gets no messages."""
    return name.partition("-")[0] == PING


def unknown_receivers(chosen: Iterable[str], names: Collection[str]) -> list[str]:
    """The names that a document chose, and that cannot be told."""
    return [name for name in chosen if name not in names or is_ping(name)]


def receivers_for(chosen: Collection[str], names: Collection[str]) -> list[str]:
    """Who is told: the chosen ones, else the default ones, else all. A wrong choice silences nothing."""
    told = [name for name in names if not is_ping(name)]
    default = [name for name in told if name.partition("-")[0] == DEFAULT]
    return [name for name in told if name in chosen] or default or told
