"""Sends signals to the test's own process at exact points of a run."""

import inspect
import os
import signal
from datetime import datetime

from tests.harness.process import wait_until

from bao_backup.adapters.system import SystemClock


def signal_run(number: signal.Signals = signal.SIGTERM) -> None:
    """Send a signal to this process, and wait until the run is cancelled.

    Only the main thread handles signals, so the handler may run with a delay.
    """
    stop = inspect.getclosurevars(signal.getsignal(number)).nonlocals["cancellation"]
    os.kill(os.getpid(), number)
    wait_until("the signal's handler", lambda: stop.error() is not None, seconds=10)


class SignallingClock(SystemClock):
    """A system clock that signals this process on the second call of `now`."""

    def __init__(self, number: signal.Signals) -> None:
        self._number = number
        self._calls = 0

    def now(self) -> datetime:
        """Return the current time in UTC, after sending the signal if this is the second call."""
        self._calls += 1
        if self._calls == 2:
            signal_run(self._number)
        return super().now()
