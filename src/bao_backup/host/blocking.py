"""Timeouts for calls that may block forever, such as those on a hung network share.

No signal or timer interrupts such a call, so it runs in a daemon thread that is abandoned on timeout.
"""

import contextvars
import errno
import threading
import time
from collections.abc import Callable

#: The name of these threads. The process does not wait for them when it exits.
THREAD_NAME = "task"
#: The timeout in seconds for one of a run's small files: its result, ledger or audit trail.
SMALL_FILE_TIMEOUT = 10.0
_POLL_INTERVAL = 0.1
#: Wraps work before it is passed to its thread, to carry over a library's thread-local state.
THREAD_WRAPPER: contextvars.ContextVar[Callable[[Callable[[], object]], Callable[[], object]]] = (
    contextvars.ContextVar("hand over", default=lambda work: work)
)


class BackgroundCall:
    """A function call that runs in its own daemon thread, starting immediately."""

    def __init__(self, work: Callable[[], object]) -> None:
        self._raised: list[BaseException] = []
        self._thread = threading.Thread(
            target=contextvars.copy_context().run,
            args=(self._run, THREAD_WRAPPER.get()(work)),
            name=THREAD_NAME,
            daemon=True,
        )
        self._finished = threading.Event()
        self._thread.start()

    def _run(self, work: Callable[[], object]) -> None:
        try:
            work()
        except BaseException as error:  # noqa: BLE001 - the waiting thread raises it
            self._raised.append(error)
        finally:
            self._finished.set()

    def wait(self, seconds: float = _POLL_INTERVAL) -> bool:
        """Wait up to `seconds` for the call to finish, and return whether it did."""
        if not self._finished.wait(seconds):
            return False
        self._thread.join()
        return True

    def raise_if_failed(self) -> None:
        """Re-raise the call's exception, if there was one."""
        if self._raised:
            raise self._raised.pop()


def call_with_timeout[T](seconds: float, work: Callable[[], T]) -> T:
    """Return the result of `work`, or raise its error. Raises TimeoutError, an OSError, after `seconds`."""
    return TimeoutCaller().call(seconds, work)


class TimeoutCaller:
    """A `call_with_timeout` for repeated calls, which leaves at most one blocked thread behind."""

    def __init__(self) -> None:
        self._last_call: BackgroundCall | None = None

    def call[T](self, seconds: float, work: Callable[[], T]) -> T:
        """Like `call_with_timeout`, but time out immediately while an earlier call is still blocked."""
        results: list[T] = []
        if self._last_call is None or self._last_call.wait(0):
            self._last_call = BackgroundCall(lambda: results.append(work()))
            deadline = time.monotonic() + seconds
            finished = self._last_call.wait()
            while not finished and time.monotonic() < deadline:
                finished = self._last_call.wait()
            if finished:
                self._last_call.raise_if_failed()
                return results[0]
        raise TimeoutError(errno.ETIMEDOUT, f"no response within {seconds:g} s")
