"""Cancels a run after a signal, or at its deadline."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from bao_backup.blocking import Call
from bao_backup.core.errors.base import BaoBackupError, DeadlineError, InterruptedRunError
from bao_backup.ports import Clock

T = TypeVar("T")

#: Seconds that a cancelled run has to clean up: more than the abort of an upload, less than `serve` waits.
GRACE = 15.0
#: Work that has not noticed Ctrl-C after so many seconds is blocked.
NOTICE_WITHIN = 2.0
#: A waiting run notices a cancellation after at most so many seconds.
LONGEST_NAP = 0.1


class Cancellation:
    """A request to end the run, and its deadline. Flows check it at each chunk and in each wait.

    Any thread may use it.

    Args:
        clock: for the deadline.
        seconds: how long the run may take from now on; None: no deadline.
    """

    def __init__(self, clock: Clock, seconds: float | None = None) -> None:
        self._clock = clock
        self._limit = seconds
        self._deadline = None if seconds is None else clock.monotonic() + seconds
        self._setting: str | None = ""
        self._asked = self._by_person = self._noticed = False
        self._why = ""
        self._closers: list[Callable[[], None]] = []
        self._pause_limit: float | None = None
        self._checked = time.monotonic()

    def cancel(self, why: str, *, by_person: bool = False) -> None:
        """Cancel the run. Safe in a signal handler. Only the first reason counts."""
        if not self._asked:
            self._why, self._by_person = why, by_person
            self._asked = True
        self.wake()

    def limit(self, seconds: float | None, setting: str | None = "") -> None:
        """Set the deadline to so many seconds from now, or with None to never.

        `setting` names its source, if no backup's. None: nobody can set it.
        """
        self._limit, self._setting = seconds, setting
        self._deadline = None if seconds is None else self._clock.monotonic() + seconds

    def limit_pauses(self, seconds: float) -> None:
        """Let `wait_for` give up work that makes no progress for so long. For runs without a deadline."""
        self._pause_limit = seconds

    def wake(self) -> None:
        """Call the functions of `closing`, which end blocked reads."""
        for close in tuple(self._closers):
            close()

    @property
    def remaining(self) -> float | None:
        """Seconds until the deadline, not below 0; None without one."""
        return None if self._deadline is None else max(0.0, self._deadline - self._clock.monotonic())

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Stop the deadline while a person is asked; a signal still cancels."""
        begun, deadline = self._clock.monotonic(), self._deadline
        self._deadline = None
        try:
            yield
        finally:
            if deadline is not None:
                self._deadline = deadline + self._clock.monotonic() - begun

    def error(self) -> BaoBackupError | None:
        """The reason why the run must end now. None if it may continue. To ask counts as progress."""
        self._checked = time.monotonic()
        return self.peek()

    def peek(self) -> BaoBackupError | None:
        """As `error`, for a thread that only waits for the work."""
        if self._asked:
            self._noticed |= threading.current_thread() is not threading.main_thread()
            return InterruptedRunError("finish the run", self._why)
        if self.remaining == 0.0:
            hint = f"raise {self._setting}, or find out what is slow" if self._setting else None
            if self._setting is None:
                hint = "check that the disks with the configuration and the Secrets are responding"
            return DeadlineError("finish the run", f"timed out after {self._limit:g} s", hint=hint)
        return None

    def raise_if_cancelled(self) -> None:
        """Raise InterruptedRunError or DeadlineError if the run must end."""
        error = self.error()
        if error is not None:
            raise error

    def wait_for(
        self, work: Callable[[], T], grace: float = GRACE, *, reads_only: bool = False, hasty: bool = False
    ) -> T:
        """Do the work in a thread, so that the run ends also while a system call or a library is blocked.

        Raises the work's error, or this run's if the work outlasts it by `grace` seconds. Work that only
        reads gets no grace after a signal. `hasty` work gets none after Ctrl-C if it is blocked.
        """
        returned: list[T] = []
        self._checked = time.monotonic()
        call, ended_at = Call(lambda: returned.append(work())), None
        try:
            while not call.has_ended():
                if (error := self.peek()) is not None:
                    ended_at = ended_at or time.monotonic()
                    is_blocked = hasty and self._by_person and not self._noticed
                    left = NOTICE_WITHIN if is_blocked else 0 if reads_only and self._asked else grace
                    if time.monotonic() >= ended_at + left:
                        raise error
                elif self._pause_limit and time.monotonic() - self._checked > self._pause_limit + grace:
                    self.cancel("the run made no progress")
                    why = f"the run made no progress for {self._pause_limit:g} s"
                    raise DeadlineError(
                        "finish the run", why, hint="check that the target is responding, then retry"
                    )
        except (KeyboardInterrupt, SystemExit):
            self.cancel("cancelled by the caller")
            call.has_ended(grace)
            raise
        call.raise_its_error()
        return returned[0]

    def wait(self, seconds: float) -> None:
        """Wait. Raises an error as soon as the run is cancelled or its deadline passes."""
        until = time.monotonic() + seconds
        self.raise_if_cancelled()
        # Sleep for short times, to notice a signal that arrives just before. An Event would not be safe: the
        # signal handler may interrupt the thread that holds its lock.
        while (left := until - time.monotonic()) > 0:
            time.sleep(min(left, LONGEST_NAP))
            self.raise_if_cancelled()

    @contextmanager
    def closing(self, close: Callable[[], None]) -> Iterator[None]:
        """Inside, a cancellation or the deadline also calls `close`, which must end a blocked read."""
        self._closers.append(close)
        remaining = self.remaining
        alarm = threading.Timer(remaining, self.wake) if remaining is not None else None
        if alarm is not None:
            alarm.daemon = True
            alarm.start()
        try:
            yield
        finally:
            self._closers.remove(close)
            if alarm is not None:
                alarm.cancel()
