"""Collects the warnings of one command, whichever layer reports them, so that its result has them all."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

#: A message or a reporter's line that begins with this is a warning.
WARNING = "warning: "
#: The warnings so far. The dict serves as an ordered set.
_COLLECTED: ContextVar[dict[str, None] | None] = ContextVar("collected warnings", default=None)
_ABOUT = ContextVar("the target that warnings are about", default="")
_EARLIER: ContextVar[tuple[str, ...]] = ContextVar("warnings from before the command", default=())


@contextmanager
def printed_already(warnings: Iterable[str]) -> Iterator[None]:
    """Within this context, start each collection with these warnings, which are already printed."""
    token = _EARLIER.set(tuple(warnings))
    try:
        yield
    finally:
        _EARLIER.reset(token)


@contextmanager
def collecting_warnings() -> Iterator[None]:
    """Within this context, collect all warnings, and print each only once."""
    token = _COLLECTED.set(dict.fromkeys(_EARLIER.get()))
    try:
        yield
    finally:
        _COLLECTED.reset(token)


@contextmanager
def warnings_about(target: str) -> Iterator[None]:
    """Within this context, prefix warnings with the secondary target's name. "" means the primary target."""
    token = _ABOUT.set(f"the target {target}: " if target else "")
    try:
        yield
    finally:
        _ABOUT.reset(token)


def line_to_print(message: str) -> str | None:
    """Return the message to print, or None for a repeated warning. New warnings are collected."""
    collected = _COLLECTED.get()
    if collected is None or not message.startswith(WARNING):
        return message
    warning = _ABOUT.get() + message.removeprefix(WARNING)
    if warning in collected:
        return None
    collected[warning] = None
    return WARNING + warning


def is_collecting() -> bool:
    """Whether the command collects its warnings."""
    return _COLLECTED.get() is not None


def collected_warnings(first: Iterable[str] = ()) -> tuple[str, ...]:
    """Return the warnings so far, with `priority` first: a long result keeps only its first warnings."""
    prefixed = [_ABOUT.get() + warning for warning in first]
    collected = (_COLLECTED.get() or {}).copy()
    return tuple(dict.fromkeys((*prefixed, *collected)))
