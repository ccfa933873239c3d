"""Cancels a run after a signal, or at its deadline."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bao_backup.core.errors.base import BaoBackupError, DeadlineError, InterruptedRunError
from bao_backup.host.blocking import BackgroundCall
from bao_backup.ports import Clock

#: Seconds that a cancelled run has to clean up. This is long enough to abort an upload, and shorter than the
#: time for which `serve` waits for the run.
GRACE_SECONDS = 15.0
#: Work that has not noticed Ctrl-C after this many seconds is considered blocked.
BLOCKED_AFTER_SECONDS = 2.0
#: A waiting run notices a cancellation after at most this many seconds.
MAX_SLEEP_SECONDS = 0.1


class Cancellation:
    """The cancellation token of a run, with its deadline. Flows check it at each chunk and in each wait.

    Any thread may use it.

    Args:
        clock: for the deadline.
        seconds: how long the run may take from now on; None: no deadline.
    """

    def __init__(self, clock: Clock, seconds: float | None = None) -> None:
        self._clock = clock
        self._timeout = seconds
        self._deadline = None if seconds is None else clock.monotonic() + seconds
        self._timeout_setting: str | None = ""
        self._cancelled = False
        self._by_user = False
        self._worker_noticed = False
        self._why = ""
        self._closers: list[Callable[[], None]] = []
        self._stall_timeout: float | None = None
        self._last_progress = time.monotonic()

    def cancel(self, why: str, *, by_user: bool = False) -> None:
        """Cancel the run. Safe in a signal handler. Only the first reason counts."""
        if not self._cancelled:
            self._why = why
            self._by_user = by_user
            self._cancelled = True
        self.interrupt_reads()

    def set_timeout(self, seconds: float | None, setting: str | None = "") -> None:
        """Set the deadline to `seconds` from now. None removes it.

        `setting` is the option or field that the timeout error advises to raise. "" selects the default hint,
        which is for backups. None means that the timeout is not configurable.
        """
        self._timeout = seconds
        self._timeout_setting = setting
        self._deadline = None if seconds is None else self._clock.monotonic() + seconds

    def set_stall_timeout(self, seconds: float) -> None:
        """Make `wait_for` abort work that makes no progress for `seconds`. For runs without a deadline."""
        self._stall_timeout = seconds

    def interrupt_reads(self) -> None:
        """Interrupt blocked reads by calling the callbacks registered with `close_on_cancel`."""
        for close in tuple(self._closers):
            close()

    @property
    def remaining(self) -> float | None:
        """Seconds until the deadline, not below 0; None without one."""
        return None if self._deadline is None else max(0.0, self._deadline - self._clock.monotonic())

    @contextmanager
    def deadline_paused(self) -> Iterator[None]:
        """Suspend the deadline while the user is prompted. A signal still cancels the run."""
        paused_at = self._clock.monotonic()
        deadline = self._deadline
        self._deadline = None
        try:
            yield
        finally:
            if deadline is not None:
                self._deadline = deadline + self._clock.monotonic() - paused_at

    @contextmanager
    def stall_timeout_paused(self) -> Iterator[None]:
        """Suspend the stall timeout while the run waits for its user, and not for a store."""
        stall_timeout, self._stall_timeout = self._stall_timeout, None
        try:
            yield
        finally:
            self.record_progress()
            self._stall_timeout = stall_timeout

    def error(self) -> BaoBackupError | None:
        """Return the error that must end the run, or None to continue. Each call counts as progress."""
        self.record_progress()
        return self.peek_error()

    def record_progress(self) -> None:
        """Reset the stall timer."""
        self._last_progress = time.monotonic()

    def peek_error(self) -> BaoBackupError | None:
        """Return the error of a cancelled or timed-out run, or None if the run may continue.

        This is for a thread that only waits for the work. Unlike `error`, it does not reset the stall timer.
        """
        if self._cancelled:
            self._worker_noticed |= threading.current_thread() is not threading.main_thread()
            return InterruptedRunError("finish the run", self._why)
        if self.remaining == 0.0:
            hint = (
                f"raise {self._timeout_setting}, or find out what is slow" if self._timeout_setting else None
            )
            if self._timeout_setting is None:
                hint = "check that the disks with the configuration and the Secrets are responding"
            return DeadlineError("finish the run", f"timed out after {self._timeout:g} s", hint=hint)
        return None

    def raise_if_cancelled(self) -> None:
        """Raise InterruptedRunError or DeadlineError if the run must end. Each call counts as progress."""
        self.record_progress()
        self.check_while_waiting()

    def check_while_waiting(self) -> None:
        """Raise like `raise_if_cancelled`, in a loop that waits for a store. Waiting is not progress."""
        error = self.peek_error()
        if error is not None:
            raise error

    def wait_for[T](
        self,
        work: Callable[[], T],
        grace: float = GRACE_SECONDS,
        *,
        read_only: bool = False,
        abandon_if_blocked: bool = False,
    ) -> T:
        """Run `work` in a thread, so that the run can end even while a system call or a library blocks.

        Raises the work's error, or the cancellation error if the work is still running `grace` seconds after
        the cancellation. `read_only` work gets no grace after a signal. With `abandon_if_blocked`, work that
        has not noticed Ctrl-C gets only `BLOCKED_AFTER_SECONDS`.
        """
        results: list[T] = []
        self.record_progress()
        call = BackgroundCall(lambda: results.append(work()))
        cancelled_at = None
        try:
            while not call.wait():
                if (error := self.peek_error()) is not None:
                    cancelled_at = cancelled_at or time.monotonic()
                    if abandon_if_blocked and self._by_user and not self._worker_noticed:
                        effective_grace = BLOCKED_AFTER_SECONDS
                    elif read_only and self._cancelled:
                        effective_grace = 0
                    else:
                        effective_grace = grace
                    if time.monotonic() >= cancelled_at + effective_grace:
                        raise error
                elif (
                    limit := self._stall_timeout
                ) and time.monotonic() - self._last_progress > limit + grace:
                    self.cancel("the run made no progress")
                    why = f"the run made no progress for {limit:g} s"
                    raise DeadlineError(
                        "finish the run", why, hint="check that the target is responding, then retry"
                    )
        except KeyboardInterrupt, SystemExit:
            self.cancel("cancelled by the caller")
            call.wait(grace)
            raise
        call.raise_if_failed()
        return results[0]

    def wait(self, seconds: float) -> None:
        """Sleep for `seconds`. Raises as soon as the run is cancelled or its deadline passes."""
        until = time.monotonic() + seconds
        self.raise_if_cancelled()
        # Sleep for short times, to notice a signal that arrives just before. An Event would not be safe: the
        # signal handler may interrupt the thread that holds its lock.
        while (remaining := until - time.monotonic()) > 0:
            time.sleep(min(remaining, MAX_SLEEP_SECONDS))
            self.raise_if_cancelled()

    @contextmanager
    def close_on_cancel(self, close: Callable[[], None]) -> Iterator[None]:
        """Within this context, call `close` to unblock a read when the run is cancelled or times out."""
        self._closers.append(close)
        remaining = self.remaining
        alarm = threading.Timer(remaining, self.interrupt_reads) if remaining is not None else None
        if alarm is not None:
            alarm.daemon = True
            alarm.start()
        try:
            yield
        finally:
            self._closers.remove(close)
            if alarm is not None:
                alarm.cancel()
