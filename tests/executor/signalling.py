"""Signals at moments that nothing else reveals."""

from __future__ import annotations

import inspect
import os
import signal
from datetime import datetime

from tests.harness.process import wait_until

from bao_backup.adapters.system import SystemClock


def signal_run(number: signal.Signals = signal.SIGTERM) -> None:
    """Send the signal to this process, and wait until its run knows: only the main thread handles signals."""
    stop = inspect.getclosurevars(signal.getsignal(number)).nonlocals["cancellation"]
    os.kill(os.getpid(), number)
    wait_until("the signal's handler", lambda: stop.error() is not None, seconds=10)


class SignallingClock(SystemClock):
    """The system's clock; at the second question the process gets the signal."""

    def __init__(self, number: signal.Signals) -> None:
        self._number = number
        self._calls = 0

    def now(self) -> datetime:
        """Aware, in UTC."""
        self._calls += 1
        if self._calls == 2:
            signal_run(self._number)
        return super().now()
