"""How a run is interrupted: at once, during any wait, and from a signal handler."""

from __future__ import annotations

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


def test_nothing_ends_a_run_that_nobody_asks_to_end() -> None:
    """Neither an error nor a remaining time."""
    stop = Cancellation(Time())
    assert (stop.error(), stop.remaining) == (None, None)
    stop.raise_if_cancelled()
    stop.wait(0.001)


def test_the_first_reason_stays() -> None:
    """A second signal is not why it ended."""
    stop = Cancellation(Time(), seconds=10)
    stop.cancel("ended by SIGTERM")
    stop.cancel("ended by SIGINT")
    with pytest.raises(InterruptedRunError) as caught:
        stop.raise_if_cancelled()
    assert caught.value.why == "ended by SIGTERM"


def test_the_deadline_is_reckoned_from_the_beginning() -> None:
    """The run must end exactly at that second."""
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


def test_the_time_that_a_person_takes_does_not_count() -> None:
    """However long it is, the remaining time stays the same; a signal still ends the run."""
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


def test_what_has_no_deadline_has_none_after_a_person_was_asked() -> None:
    """And continues."""
    clock = Time()
    stop = Cancellation(clock)
    with stop.deadline_paused():
        clock.pass_(5)
    assert (stop.remaining, stop.error()) == (None, None)


def test_a_wait_ends_with_the_deadline() -> None:
    """And reports it."""
    stop = Cancellation(SystemClock(), seconds=0.05)
    with pytest.raises(DeadlineError):
        stop.wait(60)


def test_a_wait_ends_when_another_thread_asks() -> None:
    """Long before its time."""
    stop = Cancellation(SystemClock())
    threading.Timer(0.05, stop.cancel, ["ended by SIGTERM"]).start()
    with pytest.raises(InterruptedRunError):
        stop.wait(60)


def test_no_wait_begins_when_the_run_must_end() -> None:
    """Each of them raises at once, however many there are."""
    stop = Cancellation(SystemClock())
    stop.cancel("ended by SIGTERM")
    for _ in range(3):
        with pytest.raises(InterruptedRunError):
            stop.wait(60)


def test_signals_that_come_while_it_waits_never_hang_it() -> None:
    """Many waits, each ended by a signal at another point, all in parallel."""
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


def test_what_blocks_is_closed_by_a_request_and_only_while_it_blocks() -> None:
    """The closer of a finished stream is not called any more."""
    stop = Cancellation(Time())
    closed: list[str] = []
    with stop.close_on_cancel(lambda: closed.append("first")):
        with stop.close_on_cancel(lambda: closed.append("second")):
            stop.cancel("ended by SIGTERM")
        assert closed == ["first", "second"]
        stop.interrupt_reads()
    stop.interrupt_reads()
    assert closed == ["first", "second", "first"]


def test_what_blocks_is_closed_at_the_deadline() -> None:
    """Without a request."""
    stop, closed = Cancellation(SystemClock(), seconds=0.05), threading.Event()
    with stop.close_on_cancel(closed.set):
        assert closed.wait(10)
    assert isinstance(stop.error(), DeadlineError)


def test_no_alarm_is_left_behind() -> None:
    """A thread that waits for a past deadline would keep the program from ending."""
    before = set(threading.enumerate())  # of other tests; they may end at any time
    stop = Cancellation(SystemClock(), seconds=3600)
    with stop.close_on_cancel(lambda: None):
        (alarm,) = (new for new in set(threading.enumerate()) - before if isinstance(new, threading.Timer))
    alarm.join(60)
    assert not alarm.is_alive()


@pytest.mark.parametrize("method", ["error", "raise_if_cancelled", "peek_error"])
def test_work_that_asks_makes_progress(monkeypatch, method):
    """A prune only asks for the error. A thread that waits for a blocked one must not keep the run alive."""
    stop, now, ended = Cancellation(Time()), [0.0], threading.Event()

    def work():
        for _ in range(4):
            now[0] += 40
            getattr(stop, method)()
        ended.wait(60 if method == "peek_error" else 0.3)  # the waiting thread looks meanwhile
        return "done"

    monkeypatch.setattr(cancellation, "time", SimpleNamespace(monotonic=lambda: now[0]))
    stop.set_stall_timeout(100)
    with pytest.raises(DeadlineError, match="no progress") if method == "peek_error" else nullcontext():
        assert stop.wait_for(work, 0) == "done"
    ended.set()
