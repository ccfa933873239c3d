"""Lays out an error: one line for scripts and logs, a line for each part at a terminal."""

from __future__ import annotations

import sys

from bao_backup.core.errors.base import CANNOT, BaoBackupError

_CAUSE = "Cause: "
_HINT = "Hint:  "


def errors_go_to_terminal() -> bool:
    """Whether standard error is a terminal."""
    return sys.stderr is not None and not sys.stderr.closed and sys.stderr.isatty()


def format_error(error: BaoBackupError, *, terminal: bool, with_hint: bool = True) -> str:
    """The text of an error of this process."""
    if not terminal:
        return f"bao-backup: {error.reason}: {error.message if with_hint else error.summary}"
    return _lines(error.reason, error.headline, error.causes, error.hint if with_hint else "")


def format_run_error(reason: str, message: str, *, terminal: bool) -> str:
    """The text of an error that a manager's run reported. A status has only its reason and its message."""
    if not terminal:
        return f"bao-backup: {reason}: {message}"
    headline, _, rest = message.partition(": ")
    if not (headline.startswith(CANNOT) and rest):
        headline, rest = "the run failed", message
    cause, _, hint = rest.partition("; ")
    return _lines(reason, headline, (cause,), hint)


def _lines(reason: str, headline: str, causes: tuple[str, ...], hint: str) -> str:
    # No wrapping and no final full stop: hints end in commands that people paste.
    lines = [f"Error: {headline} ({reason})", _CAUSE + f"\n{' ' * len(_CAUSE)}".join(causes)]
    if hint:
        lines.append(_HINT + hint)
    return "\n".join(lines)
