"""Uploads a stream while verifying it: one thread reads and verifies, one uploads, and the caller waits.

The caller handles signals immediately. The two threads run in parallel, since their slow parts (TLS,
decompression, hashing, requests) release the GIL. The source is never read inside the store's call: it may
itself call the store, whose library may not be re-entrant.
"""

import threading
from collections.abc import Callable, Generator, Iterator

from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.snapshot.contents import Contents
from bao_backup.core.storage.objects import Stored
from bao_backup.core.storage.rate_limit import RateLimit
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext
from bao_backup.flows.transfer.chunk_queue import CANCEL_POLL_INTERVAL, ChunkQueue
from bao_backup.ports import Clock, Store

#: How long a store may take to abort an upload when the run must end, in seconds.
ABORT_GRACE_SECONDS = 10.0

#: Includes the first attempt.
MAX_UPLOAD_ATTEMPTS = 3

#: Yields chunks, and finally their verified `Contents`.
VerifiedStream = Generator[bytes | Contents]
#: Waits until this number of bytes may be sent.
Throttle = Callable[[int], None]


def create_throttle(
    rate: int, part_size: int, clock: Clock, wait: Callable[[float], None]
) -> Throttle | None:
    """Return a throttle for an average of `rate` bytes per second, or None if `rate` is 0 (unlimited).

    A burst after idling is limited to one second's worth of bytes, and to one part. `wait` raises when the
    run is cancelled, as `Cancellation.wait` does. Concurrent uploads may share the throttle.
    """
    if not rate:
        return None
    rate_limit = RateLimit(rate, min(rate, part_size))
    lock = threading.Lock()

    def throttle(size: int) -> None:
        with lock:
            delay = rate_limit.reserve(size, clock.monotonic())
        if delay:
            wait(delay)

    return throttle


class _Transfer:
    """The state shared by the thread that reads a snapshot and the thread that uploads it."""

    def __init__(self, store: Store, key: str, chunks: VerifiedStream, limit: Throttle | None) -> None:
        self._store = store
        self._key = key
        self._limit = limit
        self._source = chunks
        self._queue = ChunkQueue()
        self.contents: Contents | None = None
        self.stored: Stored | None = None
        self.error: BaseException | None = None

    def read_source(self) -> None:
        """Feed the source into the queue. The upload can only complete if the source ends normally."""
        try:
            for chunk in self._source:
                if not isinstance(chunk, bytes):
                    self.contents = chunk
                elif not self._queue.put(chunk):
                    return
            if self.contents is None:
                raise InternalError("upload", "the chunks ended without verified contents")
        except BaseException as error:  # noqa: BLE001 - the upload raises it, and so aborts itself
            self._queue.end(error)
        else:
            self._queue.end()
        finally:
            self._source.close()

    def upload(self) -> None:
        """Upload the queued chunks, and record the outcome in `stored` or `error`."""
        try:
            self.stored = self._store.put(self._key, self._throttled_chunks())
        except BaseException as error:  # noqa: BLE001 - handed to the waiting thread, which raises it
            self.error = error
        finally:
            self._queue.stop_accepting()

    def _throttled_chunks(self) -> Iterator[bytes]:
        """Yield the queued chunks, no faster than the bandwidth limit."""
        for chunk in self._queue.chunks():
            if self._limit is not None:
                self._limit(len(chunk))
            yield chunk


def transfer(
    store: Store,
    key: str,
    chunks: VerifiedStream,
    cancellation: Cancellation,
    grace: float = ABORT_GRACE_SECONDS,
    limit: Throttle | None = None,
) -> tuple[Stored, Contents]:
    """Upload the chunks to `key`, and return the stored object and the snapshot's verified contents.

    One thread reads `chunks` and another uploads them, at the bandwidth that `limit` allows. After a failure,
    the upload is aborted before the error is raised.

    The source notices a cancellation at its next chunk. The store has `grace` seconds to abort the upload;
    after that, the cancellation is raised without waiting for it.
    """
    work = _Transfer(store, key, chunks, limit)
    reader = _start_thread(work.read_source, "prove")
    uploader = _start_thread(work.upload, "upload")
    while uploader.is_alive():
        uploader.join(CANCEL_POLL_INTERVAL)
        error = cancellation.peek_error()
        if error is not None:
            cancellation.interrupt_reads()
            grace -= CANCEL_POLL_INTERVAL
            if grace < 0:
                # The store does not respond. Nothing is visible, since the upload is incomplete. A later run
                # removes it.
                raise error
    while reader.is_alive():  # the upload failed: do not wait for the source
        cancellation.interrupt_reads()
        reader.join(CANCEL_POLL_INTERVAL)
    if work.error is not None:
        raise work.error
    assert work.stored is not None and work.contents is not None  # noqa: S101, PT018 - a normal end has both
    return work.stored, work.contents


def transfer_with_restarts(
    store: Store,
    key: str,
    read: Callable[[], VerifiedStream],
    context: RunContext,
    limit: Throttle | None = None,
) -> tuple[Stored, Contents]:
    """Upload like `transfer`, restarting with a fresh `read()` after a restartable storage error."""
    for attempt in range(1, MAX_UPLOAD_ATTEMPTS):
        try:
            return transfer(store, key, read(), context.cancellation, limit=limit)
        except StorageError as error:
            if not error.restartable:
                raise
            context.cancellation.raise_if_cancelled()
            context.reporter.report(f"attempt {attempt} failed ({error.why}); retrying")
    return transfer(store, key, read(), context.cancellation, limit=limit)


def _start_thread(work: Callable[[], None], name: str) -> threading.Thread:
    thread = threading.Thread(target=work, name=name, daemon=True)
    thread.start()
    return thread
