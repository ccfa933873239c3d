"""Prefetching keeps the order and its limits, and leaves the store to a caller that handles a failure."""

import threading
import time
from types import SimpleNamespace

import pytest

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import DeadlineError, InterruptedRunError
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageThrottledError
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.storage import prefetch as prefetching
from bao_backup.flows.storage.prefetch import MAX_CALLS, MAX_PREFETCHED_BYTES, MAX_PREFETCHED_ITEMS, prefetch


class Fetcher:
    """Returns each number after a short wait, or raises its error. It records what is in flight."""

    def __init__(self, errors=None):
        self.errors = errors or {}
        self.cancellation = Cancellation(SystemClock())
        self.in_flight = set()
        #: For each number that was started: how many were in flight then, itself included.
        self.started = {}

    def __call__(self, number):
        self.in_flight.add(number)
        self.started[number] = len(self.in_flight)
        time.sleep(0.002 * (1 + number % 5))
        self.in_flight.remove(number)
        if number in self.errors:
            raise self.errors[number]("read it", "not now")
        return number

    def over(self, count, size=lambda _number: 0):
        return prefetch(self, range(count), self.cancellation, size)


def test_prefetch_yields_in_order_and_keeps_to_its_limits_for_a_slow_consumer():
    fetcher = Fetcher()
    results = []
    for number, call in fetcher.over(120):
        results.append(call.result())
        time.sleep(0.002)
        assert len(fetcher.started) <= number + MAX_PREFETCHED_ITEMS
    assert results == list(range(120))
    assert max(fetcher.started.values()) <= MAX_CALLS


def test_prefetch_reaches_its_concurrency():
    together = threading.Barrier(MAX_CALLS, timeout=30)

    def fetch(number):
        return together.wait() if number >= 2 * MAX_CALLS else None

    calls = prefetch(fetch, range(3 * MAX_CALLS), Cancellation(SystemClock()))
    assert [call.exception() for _, call in calls] == [None] * 3 * MAX_CALLS


@pytest.mark.parametrize(("share", "held"), [(0.3, 3), (0.5, 2), (1, 1), (40, 1)])
def test_prefetch_holds_no_more_items_than_fit_into_its_bytes(share, held):
    fetcher = Fetcher()
    for number, _ in fetcher.over(20, lambda _number: int(share * MAX_PREFETCHED_BYTES)):
        time.sleep(0.01)
        assert len(fetcher.started) <= number + held


def test_a_consumer_that_stops_at_the_first_item_costs_one_request():
    fetcher = Fetcher()
    next(fetcher.over(100))
    assert list(fetcher.started) == [0]


@pytest.mark.parametrize("kind", [StorageThrottledError, ObjectNotFoundError])
def test_nothing_is_in_flight_while_the_consumer_handles_a_failure(kind):
    fetcher = Fetcher(dict.fromkeys((20, 21, 45), kind))
    failed = []
    for number, call in fetcher.over(60):
        if call.exception():
            started = len(fetcher.started)
            time.sleep(0.01)
            failed.append(
                (number, type(call.exception()), len(fetcher.in_flight), len(fetcher.started) - started)
            )
    assert failed == [(20, kind, 0, 0), (21, kind, 0, 0), (45, kind, 0, 0)]


@pytest.mark.parametrize(("kind", "is_serial"), [(StorageThrottledError, True), (ObjectNotFoundError, False)])
def test_only_transient_failures_lower_the_concurrency(kind, is_serial):
    fetcher = Fetcher(dict.fromkeys((20, 21, 22), kind))
    assert len(list(fetcher.over(100))) == 100
    assert (max(fetcher.started[number] for number in range(60, 100)) == 1) is is_serial


def test_a_cancellation_ends_the_wait_for_a_request_that_hangs():
    cancellation, released = Cancellation(SystemClock()), threading.Event()

    def hang(_number):
        cancellation.cancel("Ctrl-C")
        released.wait()

    with pytest.raises(InterruptedRunError):
        list(prefetch(hang, range(5), cancellation))
    released.set()


@pytest.mark.parametrize("answer", ["none", "failure", "too large"])
def test_only_a_successful_call_keeps_a_run_from_stalling(answer):
    cancellation, released = Cancellation(SystemClock()), threading.Event()
    cancellation.set_stall_timeout(0.5)

    def fetch(_number):
        released.wait(None if answer == "none" else 0.05)
        if answer == "failure":
            raise StorageThrottledError("read it", "not now")

    size = MAX_PREFETCHED_BYTES + 1 if answer == "too large" else 0
    with pytest.raises(DeadlineError, match="no progress"):
        cancellation.wait_for(lambda: list(prefetch(fetch, range(600), cancellation, lambda _: size)), 0)
    released.set()


@pytest.mark.parametrize(("seconds", "most"), [(0.01, range(9, 17)), (2, range(3, 9)), (8, range(1, 4))])
def test_the_slower_the_line_the_fewer_bytes_are_in_flight(monkeypatch, seconds, most):
    """The line carries a MiB in `seconds`, on a clock that moves as each call is consumed."""
    now, started, in_flight = [0.0], set(), []
    monkeypatch.setattr(prefetching, "time", SimpleNamespace(monotonic=lambda: now[0]))

    def fetch(number):
        started.add(number)
        if number == 0:
            now[0] += seconds

    for number, _ in prefetch(fetch, range(60), Cancellation(SystemClock()), lambda _: 1 << 20):
        time.sleep(0.005)
        in_flight.append(len(started) - number)
        now[0] += seconds
    assert max(in_flight) in most


@pytest.mark.parametrize(("seconds", "mib"), [(0.01, 4), (1.25, 4), (2.5, 2), (5, 1), (50, 1)])
def test_a_quick_first_call_allows_up_to_four_times_its_bytes(monkeypatch, seconds, mib):
    monkeypatch.setattr(prefetching, "time", SimpleNamespace(monotonic=lambda: seconds))
    line = prefetching._Line(MAX_PREFETCHED_BYTES)
    line.record(1 << 20, started=0)
    assert line.max_bytes == mib << 20
