"""Makes a line safe for a receiver. What it then shows can be copied: no character becomes another."""

from __future__ import annotations

import re

from bao_backup.core.errors.base import one_line

#: No escape stops a mention in every chat service, but a space does. Schedules and mail addresses stay whole.
_MENTION = re.compile(
    r"(?<![A-Za-z0-9])@(?!(?:yearly|annually|monthly|weekly|daily|midnight|hourly|every)(?![\w-]))(?=[^\s@])"
    r"|@(?=everyone|here|room)|(?<=<)[!#](?=\w)"
)
#: Only what can take effect: an asterisk after a space ends no emphasis, so a schedule needs no escape.
_MARKDOWN = re.compile(r"[\\`<>\[\]]|(?<=\S)[*~]|(?<![^\W_])_|_(?![^\W_])|(?<=\|)\||^#")


def as_text(line: str) -> str:
    """The line for a receiver of plain text."""
    return _MENTION.sub(r"\g<0> ", one_line(line))


def as_markdown(line: str) -> str:
    """The line for a receiver that renders Markdown."""
    return _MARKDOWN.sub(r"\\\g<0>", as_text(line))
