"""Collects the warnings of one command, whichever layer reports them, so that its result has them all."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

#: A message or a reporter's line that begins with this is a warning.
WARNING_PREFIX = "warning: "
#: The warnings so far. The dict serves as an ordered set.
_COLLECTED_WARNINGS: ContextVar[dict[str, None] | None] = ContextVar("collected warnings", default=None)
_TARGET = ContextVar("the secondary target that messages are about", default="")
_EARLIER_WARNINGS: ContextVar[tuple[str, ...]] = ContextVar("warnings from before the command", default=())


@contextmanager
def with_earlier_warnings(warnings: Iterable[str]) -> Iterator[None]:
    """Within this context, make `collecting_warnings` start with these warnings.

    They were printed before the command began, but belong in its result too.
    """
    token = _EARLIER_WARNINGS.set(tuple(warnings))
    try:
        yield
    finally:
        _EARLIER_WARNINGS.reset(token)


@contextmanager
def collecting_warnings() -> Iterator[None]:
    """Within this context, collect all warnings, and print each only once."""
    token = _COLLECTED_WARNINGS.set(dict.fromkeys(_EARLIER_WARNINGS.get()))
    try:
        yield
    finally:
        _COLLECTED_WARNINGS.reset(token)


@contextmanager
def warnings_for_target(target: str) -> Iterator[None]:
    """Within this context, prefix warnings with the secondary target's name. "" means the primary target."""
    token = _TARGET.set(target)
    try:
        yield
    finally:
        _TARGET.reset(token)


def current_target() -> str:
    """Return the name that `warnings_for_target` has set."""
    return _TARGET.get()


def _with_target(warning: str) -> str:
    target = current_target()
    return f"the target {target}: {warning}" if target else warning


def filter_message(message: str) -> str | None:
    """Return the message to print, or None for a repeated warning. New warnings are collected."""
    collected = _COLLECTED_WARNINGS.get()
    if collected is None or not message.startswith(WARNING_PREFIX):
        return message
    warning = _with_target(message.removeprefix(WARNING_PREFIX))
    if warning in collected:
        return None
    collected[warning] = None
    return WARNING_PREFIX + warning


def is_collecting_warnings() -> bool:
    """Whether the command collects its warnings."""
    return _COLLECTED_WARNINGS.get() is not None


def collected_warnings(priority: Iterable[str] = ()) -> tuple[str, ...]:
    """Return the warnings in `priority`, followed by those collected so far, without duplicates.

    The order matters because a result that is too long keeps only its first warnings.
    """
    prefixed = [_with_target(warning) for warning in priority]
    collected = (_COLLECTED_WARNINGS.get() or {}).copy()
    return tuple(dict.fromkeys((*prefixed, *collected)))
