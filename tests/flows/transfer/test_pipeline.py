"""The transfer pipeline: one thread verifies the chunks, and another uploads them."""

import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest
from tests.fakes.store import Fault, FaultyStore, MemoryStore

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import InternalError, InterruptedRunError
from bao_backup.core.errors.storage import StorageFullError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.core.snapshot.contents import Contents, Inventory, SnapshotMeta
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.settings import MIB
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.transfer.chunk_queue import MAX_QUEUED_CHUNKS
from bao_backup.flows.transfer.pipeline import VerifiedStream, create_throttle, transfer

KEY = "folder/a.snap"
CHUNKS = [bytes([number]) * 1000 for number in range(50)]
PROOF = Contents(
    size=50_000,
    sha256="",
    meta=SnapshotMeta(id="", index=1, term=1, version=1, size=1),
    members={},
    inventory=Inventory(entries=0, size=0),
)


def proven(*, ends: BaseException | Contents | None = PROOF) -> VerifiedStream:
    """Yield all chunks, and then yield or raise `ends`. With `None`, the stream ends without a proof."""
    yield from CHUNKS
    if isinstance(ends, BaseException):
        raise ends
    if ends is not None:
        yield ends


class OneAtATime(MemoryStore):
    """A store that, like obstore, refuses a re-entrant call from the thread that is running `put`."""

    def __init__(self) -> None:
        super().__init__()
        self._inside = threading.local()

    def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
        self._inside.busy = True
        try:
            return super().put(key, chunks)
        finally:
            self._inside.busy = False

    def list(self, prefix: str, *, after: str = "") -> Iterator[Stored]:
        if getattr(self._inside, "busy", False):
            raise AssertionError("the store was entered twice")
        return super().list(prefix, after=after)


def test_a_transfer_stores_all_chunks_in_order_and_returns_the_verified_contents() -> None:
    store = MemoryStore()
    stored, contents = transfer(store, KEY, proven(), Cancellation(SystemClock()))
    assert (stored.size, contents) == (50_000, PROOF)
    assert b"".join(store.get(KEY)) == b"".join(CHUNKS)


def test_a_source_can_call_the_store_while_its_chunks_are_being_uploaded() -> None:
    """The source is read outside the store's `put` call, because obstore refuses re-entrant calls."""
    store = OneAtATime()

    def listing_source() -> VerifiedStream:
        yield from CHUNKS
        assert list(store.list("")) == []
        yield PROOF

    transfer(store, KEY, listing_source(), Cancellation(SystemClock()))
    assert store.head(KEY).size == 50_000


def test_a_source_error_aborts_the_upload_and_is_raised_unchanged() -> None:
    store, error = MemoryStore(), ArchiveError("read", "it is not gzip")
    with pytest.raises(ArchiveError) as raised:
        transfer(store, KEY, proven(ends=error), Cancellation(SystemClock()))
    assert raised.value is error
    assert list(store.list("")) == []


def test_a_stream_that_ends_without_its_verification_result_fails_and_stores_nothing() -> None:
    store = MemoryStore()
    with pytest.raises(InternalError):
        transfer(store, KEY, proven(ends=None), Cancellation(SystemClock()))
    assert list(store.list("")) == []


def test_a_failing_upload_wakes_and_closes_a_source_that_is_blocked_on_a_read() -> None:
    failing = FaultyStore(
        MemoryStore(), [Fault("put", StorageFullError("upload", "no space left"), after=5000)]
    )
    stop, woken, closed = Cancellation(SystemClock()), threading.Event(), threading.Event()

    def waiting() -> VerifiedStream:
        try:
            yield from CHUNKS[:5]
            assert woken.wait(10)
            yield CHUNKS[5]
            yield PROOF
        finally:
            closed.set()

    with stop.close_on_cancel(woken.set), pytest.raises(StorageFullError):
        transfer(failing, KEY, waiting(), stop)
    assert woken.is_set()
    assert closed.is_set()


def test_the_source_reads_a_bounded_distance_ahead_of_a_slow_upload_and_can_be_cancelled() -> None:
    read: list[int] = []
    stop = Cancellation(SystemClock())

    class Slow(MemoryStore):
        def put(self, key: str, chunks: Iterator[bytes]) -> Stored:
            next(chunks)
            while len(read) < MAX_QUEUED_CHUNKS + 2:
                threading.Event().wait(0.01)
            threading.Event().wait(0.05)
            assert len(read) == MAX_QUEUED_CHUNKS + 2
            stop.cancel("ended by SIGTERM")
            return super().put(key, chunks)

    def counted() -> VerifiedStream:
        for number, chunk in enumerate(CHUNKS):
            stop.raise_if_cancelled()
            read.append(number)
            yield chunk
        yield PROOF

    with pytest.raises(InterruptedRunError):
        transfer(Slow(), KEY, counted(), stop)


# --- bandwidth limit ---------------------------------------------------------------------------


class HandClock:
    """A clock that advances only through `wait`."""

    def __init__(self) -> None:
        self.passed = 0.0
        self.waits = 0

    def now(self) -> datetime:
        return datetime(2026, 11, 22, tzinfo=UTC) + timedelta(seconds=self.passed)

    def monotonic(self) -> float:
        return self.passed

    def wait(self, seconds: float) -> None:
        self.passed += seconds
        self.waits += 1


@pytest.mark.parametrize(("rate", "seconds"), [(1000, 49), (10_000, 4), (50_000, 0), (0, 0)])
def test_a_throttled_upload_takes_the_time_that_its_bandwidth_limit_implies(
    rate: int, seconds: float
) -> None:
    """The upload has 50,000 bytes. The first second's allowance is sent at once, and 0 means no limit."""
    clock, store = HandClock(), MemoryStore()
    limit = create_throttle(rate, 10 * MIB, clock, clock.wait)
    transfer(store, KEY, proven(), Cancellation(SystemClock()), limit=limit)
    assert clock.passed == pytest.approx(seconds)
    assert b"".join(store.get(KEY)) == b"".join(CHUNKS)


def test_the_initial_burst_of_a_throttled_upload_is_capped_at_one_part() -> None:
    """The cap applies if one second's allowance is larger than a part of the multipart upload."""
    clock = HandClock()
    limit = create_throttle(10_000, 2000, clock, clock.wait)
    transfer(MemoryStore(), KEY, proven(), Cancellation(SystemClock()), limit=limit)
    assert clock.passed == pytest.approx(4.8)


def test_cancelling_a_throttled_upload_stores_nothing_and_closes_the_source() -> None:
    """At 1,000 bytes a second, the upload would take most of a minute."""
    store, stop, clock = MemoryStore(), Cancellation(SystemClock()), SystemClock()
    waiting = threading.Event()

    def wait(seconds: float) -> None:
        waiting.set()
        stop.wait(seconds)

    def cancel_when_waiting() -> None:
        waiting.wait(10)
        stop.cancel("ended by SIGTERM")

    canceller = threading.Thread(target=cancel_when_waiting)
    canceller.start()
    source = proven()
    with pytest.raises(InterruptedRunError):
        transfer(store, KEY, source, stop, limit=create_throttle(1000, 10 * MIB, clock, wait))
    canceller.join()
    assert list(store.list("")) == []
    assert list(source) == [], "the source was closed"
