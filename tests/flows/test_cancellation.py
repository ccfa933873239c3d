"""Cancelling a run: by request, by deadline, during a wait, and from a signal handler."""

import signal
import threading
import time
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from tests.flows.site import Time

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import DeadlineError, InterruptedRunError
from bao_backup.flows import cancellation
from bao_backup.flows.cancellation import Cancellation


def test_without_cancellation_or_deadline_there_is_no_error_and_no_time_limit() -> None:
    stop = Cancellation(Time())
    assert (stop.error(), stop.remaining) == (None, None)
    stop.raise_if_cancelled()
    stop.wait(0.001)


def test_a_run_that_is_cancelled_twice_reports_the_first_reason() -> None:
    stop = Cancellation(Time(), seconds=10)
    stop.cancel("ended by SIGTERM")
    stop.cancel("ended by SIGINT")
    with pytest.raises(InterruptedRunError) as caught:
        stop.raise_if_cancelled()
    assert caught.value.why == "ended by SIGTERM"


def test_a_deadline_of_ten_seconds_expires_exactly_ten_seconds_after_the_start() -> None:
    clock = Time()
    stop = Cancellation(clock, seconds=10)
    clock.pass_(9.5)
    assert stop.remaining == 0.5
    stop.raise_if_cancelled()
    clock.pass_(0.5)
    with pytest.raises(DeadlineError) as caught:
        stop.raise_if_cancelled()
    assert caught.value.why == "timed out after 10 s"
    clock.pass_(100)
    assert stop.remaining == 0


def test_a_paused_deadline_keeps_its_remaining_time_but_still_allows_cancelling() -> None:
    """The deadline is paused while a user answers a prompt, however long that takes."""
    clock = Time()
    stop = Cancellation(clock, seconds=10)
    clock.pass_(4)
    with stop.deadline_paused():
        clock.pass_(3600)
        stop.raise_if_cancelled()
        during = stop.remaining
    assert (during, stop.remaining) == (None, 6)
    clock.pass_(6)
    assert stop.remaining == 0
    with stop.deadline_paused():
        stop.cancel("ended by SIGTERM")
        assert isinstance(stop.error(), InterruptedRunError)


def test_pausing_a_run_without_a_deadline_leaves_it_without_deadline_or_error() -> None:
    clock = Time()
    stop = Cancellation(clock)
    with stop.deadline_paused():
        clock.pass_(5)
    assert (stop.remaining, stop.error()) == (None, None)


def test_a_wait_beyond_the_deadline_is_cut_short_by_a_deadline_error() -> None:
    stop, begun = Cancellation(SystemClock(), seconds=0.05), time.monotonic()
    with pytest.raises(DeadlineError):
        stop.wait(60)
    assert time.monotonic() - begun < 30


def test_a_wait_raises_an_interruption_when_another_thread_cancels_the_run() -> None:
    stop = Cancellation(SystemClock())
    threading.Timer(0.05, stop.cancel, ["ended by SIGTERM"]).start()
    with pytest.raises(InterruptedRunError):
        stop.wait(60)


def test_repeated_waits_after_a_cancellation_each_raise_an_interruption() -> None:
    stop = Cancellation(SystemClock())
    stop.cancel("ended by SIGTERM")
    for _ in range(3):
        with pytest.raises(InterruptedRunError):
            stop.wait(60)


def test_cancelling_from_a_signal_handler_interrupts_a_wait_without_hanging() -> None:
    """The signal arrives at a slightly different moment in each of 50 waits."""
    begun = time.monotonic()
    for number in range(50):
        stop = Cancellation(SystemClock())
        before = signal.signal(signal.SIGALRM, lambda *_, stop=stop: stop.cancel("ended by SIGALRM"))
        try:
            signal.setitimer(signal.ITIMER_REAL, 1e-5 + number * 3e-7)
            with pytest.raises(InterruptedRunError):
                stop.wait(600)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, before)
    assert time.monotonic() - begun < 60


def test_cancelling_closes_open_streams_and_skips_those_that_have_finished() -> None:
    stop = Cancellation(Time())
    closed: list[str] = []
    with stop.close_on_cancel(lambda: closed.append("first")):
        with stop.close_on_cancel(lambda: closed.append("second")):
            stop.cancel("ended by SIGTERM")
        assert closed == ["first", "second"]
        stop.interrupt_reads()
    stop.interrupt_reads()
    assert closed == ["first", "second", "first"]


def test_the_deadline_closes_a_blocked_stream_without_an_explicit_cancellation() -> None:
    stop, closed = Cancellation(SystemClock(), seconds=0.05), threading.Event()
    with stop.close_on_cancel(closed.set):
        assert closed.wait(10)
    assert isinstance(stop.error(), DeadlineError)


def test_the_deadline_timer_thread_exits_when_the_close_on_cancel_block_ends() -> None:
    """Otherwise each stream would leave a thread behind until the deadline."""
    before = set(threading.enumerate())  # threads of other tests, which may exit at any time
    stop = Cancellation(SystemClock(), seconds=3600)
    with stop.close_on_cancel(lambda: None):
        (alarm,) = (new for new in set(threading.enumerate()) - before if isinstance(new, threading.Timer))
    alarm.join(60)
    assert not alarm.is_alive()


@pytest.mark.parametrize("method", ["error", "raise_if_cancelled", "peek_error"])
def test_checking_for_cancellation_resets_the_stall_timeout_but_peeking_does_not(monkeypatch, method):
    """For a prune, checking for the error is the only sign of progress.

    A thread that waits for a blocked thread uses `peek_error`, so that it does not keep the run alive.
    """
    stop, now, ended = Cancellation(Time()), [0.0], threading.Event()

    def work():
        for _ in range(4):
            now[0] += 40
            getattr(stop, method)()
        ended.wait(60 if method == "peek_error" else 0.3)  # lets the waiting thread check for a stall
        return "done"

    monkeypatch.setattr(cancellation, "time", SimpleNamespace(monotonic=lambda: now[0]))
    stop.set_stall_timeout(100)
    with pytest.raises(DeadlineError, match="no progress") if method == "peek_error" else nullcontext():
        assert stop.wait_for(work, 0) == "done"
    ended.set()


def test_the_wait_for_a_user_does_not_count_towards_the_stall_timeout(monkeypatch):
    stop, now = Cancellation(Time()), [0.0]

    def work():
        with stop.stall_timeout_paused():
            now[0] += 1000
            threading.Event().wait(0.3)  # lets the waiting thread check for a stall
        threading.Event().wait(0.3)
        return "done"

    monkeypatch.setattr(cancellation, "time", SimpleNamespace(monotonic=lambda: now[0]))
    stop.set_stall_timeout(100)
    assert stop.wait_for(work, 0) == "done"
