"""Quotes the values in commands that users paste into a shell. Any value may come from an attacker."""

import re
import shlex
from collections.abc import Iterable

#: Single quotes are not enough for these, because a message is edited after its command is built. It may be
#: shortened, which can remove a quote; its spaces are collapsed; it is split at semicolons; and options are
#: added after the program's name. The ampersands of a URL and a <placeholder> are ordinary.
_NEEDS_ESCAPES = re.compile(r"[`;|]|.<|<\(|>.|\$[({]|&(?!\w+=)|  |bao-backup ")
_SPECIAL_CHARACTER = re.compile(r"[^A-Za-z0-9_%+=:,./-]")


def quote(value: str) -> str:
    """Quote a value as one word of printable text. A value without special characters stays as it is.

    Control characters and shell syntax become escapes in `$'...'` (POSIX.1-2024, "Dollar-Single-Quotes").
    A shell without that form reads a different word, but runs nothing.
    """
    if value.isprintable() and not _NEEDS_ESCAPES.search(value):
        return shlex.quote(value)
    return f"$'{_SPECIAL_CHARACTER.sub(_octal_escapes, value)}'"


def join(words: Iterable[str]) -> str:
    """Quote each word, and join them with spaces."""
    return " ".join(map(quote, words))


def operands(*values: str) -> str:
    """Quote the arguments that end a command, after `--` if one of them looks like an option."""
    looks_like_option = any(value.startswith("-") for value in values)
    return join(("--", *values) if looks_like_option else values)


def _octal_escapes(match: re.Match[str]) -> str:
    return "".join(f"\\{byte:03o}" for byte in match[0].encode(errors="surrogatepass"))
