"""Timeouts for calls that may block forever, such as those on a hung network share.

No signal or timer interrupts such a call, so it runs in a daemon thread that is abandoned on timeout.
"""

from __future__ import annotations

import contextvars
import errno
import threading
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

#: The name of these threads. The process does not wait for them when it exits.
THREAD = "task"
#: The timeout in seconds for one of a run's small files: its result, ledger or audit trail.
FILE_SECONDS = 10.0
_NAP = 0.1
#: Wraps work before it is passed to its thread, to carry over a library's thread-local state.
HAND_OVER: contextvars.ContextVar[Callable[[Callable[[], object]], Callable[[], object]]] = (
    contextvars.ContextVar("hand over", default=lambda work: work)
)


class Call:
    """A function call that runs in its own daemon thread, starting immediately."""

    def __init__(self, work: Callable[[], object]) -> None:
        self._raised: list[BaseException] = []
        self._thread = threading.Thread(
            target=contextvars.copy_context().run,
            args=(self._run, HAND_OVER.get()(work)),
            name=THREAD,
            daemon=True,
        )
        self._ended = threading.Event()
        self._thread.start()

    def _run(self, work: Callable[[], object]) -> None:
        try:
            work()
        except BaseException as error:  # noqa: BLE001 - the waiting thread raises it
            self._raised.append(error)
        finally:
            self._ended.set()

    def has_ended(self, seconds: float = _NAP) -> bool:
        """Wait up to `seconds` for the call to finish, and return whether it did."""
        if not self._ended.wait(seconds):
            return False
        self._thread.join()
        return True

    def raise_its_error(self) -> None:
        """Re-raise the call's exception, if there was one."""
        if self._raised:
            raise self._raised.pop()


def within(seconds: float, work: Callable[[], T]) -> T:
    """Return the result of `work`, or raise its error. Raises TimeoutError, an OSError, after `seconds`."""
    return OneAtATime().within(seconds, work)


class OneAtATime:
    """A `call_with_timeout` for repeated calls, which leaves at most one blocked thread behind."""

    def __init__(self) -> None:
        self._last: Call | None = None

    def within(self, seconds: float, work: Callable[[], T]) -> T:
        """Like `call_with_timeout`, but time out immediately while an earlier call is still blocked."""
        results: list[T] = []
        if self._last is None or self._last.has_ended(0):
            self._last = Call(lambda: results.append(work()))
            deadline = time.monotonic() + seconds
            finished = self._last.has_ended()
            while not finished and time.monotonic() < deadline:
                finished = self._last.has_ended()
            if finished:
                self._last.raise_its_error()
                return results[0]
        raise TimeoutError(errno.ETIMEDOUT, f"no response within {seconds:g} s")
