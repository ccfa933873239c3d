"""Ends the wait for a call that may never return, as on a share that hangs.

No signal and no timer interrupts such a call. So it runs in a thread, which is left behind.
"""

from __future__ import annotations

import contextvars
import errno
import threading
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

#: The name of these threads. The process does not wait for them at its end.
THREAD = "task"
#: Seconds for one small file beside a run: its result, its ledger, its audit trail.
FILE_SECONDS = 10.0
_NAP = 0.1
#: Wraps work before it goes to its thread, for state that a library keeps for each thread.
HAND_OVER: contextvars.ContextVar[Callable[[Callable[[], object]], Callable[[], object]]] = (
    contextvars.ContextVar("hand over", default=lambda work: work)
)


class Call:
    """Work in a thread of its own, which begins at once."""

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
        """Wait at most so long for the end, and return whether it came."""
        if not self._ended.wait(seconds):
            return False
        self._thread.join()
        return True

    def raise_its_error(self) -> None:
        """Raise what the work raised, if anything."""
        if self._raised:
            raise self._raised.pop()


def within(seconds: float, work: Callable[[], T]) -> T:
    """Return what `work` returns. Raises its error, or TimeoutError, which is an OSError."""
    return OneAtATime().within(seconds, work)


class OneAtATime:
    """`within` for a thread that asks again and again: it leaves at most one thread behind."""

    def __init__(self) -> None:
        self._last: Call | None = None

    def within(self, seconds: float, work: Callable[[], T]) -> T:
        """As the function. Raises TimeoutError at once while an earlier call is blocked."""
        returned: list[T] = []
        if self._last is None or self._last.has_ended(0):
            self._last, until = Call(lambda: returned.append(work())), time.monotonic() + seconds
            while not (ended := self._last.has_ended()) and time.monotonic() < until:
                pass
            if ended:
                self._last.raise_its_error()
                return returned[0]
        raise TimeoutError(errno.ETIMEDOUT, f"no response within {seconds:g} s")
