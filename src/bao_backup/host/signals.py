"""Handles Ctrl-C even while a library is busy.

Python runs signal handlers only between its own instructions. While the main thread is inside a call of
the storage library, which may retry for minutes, no handler runs. But Python writes each signal's number
into a file descriptor immediately, and another thread reads it there.
"""

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from queue import Empty, SimpleQueue
from types import FrameType
from typing import NoReturn

#: Seconds within which the main thread must acknowledge the interrupt.
ACKNOWLEDGE_TIMEOUT = 1.0
INTERRUPTED_MESSAGE = "bao-backup: Interrupted: cannot finish the run: ended by SIGINT; run it again\n"


class _InterruptState:
    """Whether the main thread has acknowledged SIGINT.

    Signal handlers may only use this queue's `put`: the interrupted thread itself could hold an Event's lock.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Forget earlier interrupts."""
        self.is_expected = False
        self._acknowledged = False
        self._wakeup: SimpleQueue[None] = SimpleQueue()

    def acknowledge_interrupt(self) -> None:
        """Record the interrupt, and wake the waiting thread."""
        self._acknowledged = True
        self._wakeup.put(None)

    def wait(self, seconds: float) -> bool:
        """Wait at most `seconds` for the acknowledgement, and return whether it came."""
        if not self._acknowledged:
            with suppress(Empty):
                self._wakeup.get(timeout=seconds)
        return self._acknowledged


_interrupt_state = _InterruptState()


def acknowledge_interrupt() -> None:
    """Record that the main thread has seen SIGINT and will handle it. Every SIGINT handler calls this."""
    _interrupt_state.acknowledge_interrupt()


@contextmanager
def handling_interrupts() -> Iterator[None]:
    """Within this context, SIGINT raises KeyboardInterrupt, or exits if the main thread is blocked.

    This is safe: commands leave no partial results, even when they are killed.
    """
    _interrupt_state.reset()
    read_fd, write_fd = os.pipe()
    os.set_blocking(write_fd, False)
    previous_handler = signal.signal(signal.SIGINT, _raise_interrupt)
    previous_wakeup_fd = signal.set_wakeup_fd(write_fd, warn_on_full_buffer=False)
    watcher = threading.Thread(target=_watch_signals, args=(read_fd,), name="interrupts", daemon=True)
    watcher.start()
    try:
        yield
    finally:
        acknowledge_interrupt()
        signal.set_wakeup_fd(previous_wakeup_fd)
        signal.signal(signal.SIGINT, previous_handler)
        os.close(write_fd)
        watcher.join()
        os.close(read_fd)


@contextmanager
def until_interrupted() -> Iterator[None]:
    """Within this context, SIGINT is the command's normal end, even if the main thread is blocked."""
    _interrupt_state.is_expected = True
    try:
        with suppress(KeyboardInterrupt):
            yield
    finally:
        _interrupt_state.is_expected = False


def _raise_interrupt(_number: int, _frame: FrameType | None) -> NoReturn:
    acknowledge_interrupt()
    raise KeyboardInterrupt


def _watch_signals(read_fd: int) -> None:
    """Exit the process if a SIGINT is not acknowledged in time. Runs until the wakeup pipe is closed."""
    while numbers := os.read(read_fd, 64):
        if signal.SIGINT in numbers and not _interrupt_state.wait(ACKNOWLEDGE_TIMEOUT):
            if _interrupt_state.is_expected:
                os._exit(0)
            os.write(2, INTERRUPTED_MESSAGE.encode())
            os._exit(7)
