"""Passes chunks between threads, so that reading, verifying, hashing and uploading overlap.

`ChunkQueue` is the bounded queue that `read_ahead` and `BackgroundDigest` are built on.
"""

import hashlib
import threading
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing, contextmanager

from bao_backup.core.errors.base import InternalError
from bao_backup.core.snapshot.inventory import OnKey
from bao_backup.core.snapshot.reader import ArchiveReader
from bao_backup.flows.cancellation import Cancellation
from bao_backup.host.blocking import BackgroundCall

#: How often a waiting thread checks for a cancellation, in seconds.
CANCEL_POLL_INTERVAL = 0.25
#: The capacity of a queue, in chunks of at most 1 MiB. Two keep both threads busy, and more only take memory.
MAX_QUEUED_CHUNKS = 2


def _no_op() -> None:
    """Do nothing."""


class ChunkQueue:
    """A bounded queue of chunks between a producer thread and a consumer thread."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._queued: deque[bytes] = deque()
        self._ended = False
        self._error: BaseException | None = None
        self._is_accepting = True

    def put(self, chunk: bytes) -> bool:
        """Add a chunk, blocking while the queue is full. Return False if the consumer has stopped."""
        with self._changed:
            self._changed.wait_for(lambda: len(self._queued) < MAX_QUEUED_CHUNKS or not self._is_accepting)
            self._queued.append(chunk)
            self._changed.notify_all()
            return self._is_accepting

    def end(self, error: BaseException | None = None) -> None:
        """Signal the end of the stream. With an error, the consumer gets it instead of the queued chunks."""
        with self._changed:
            self._ended = True
            self._error = error
            self._changed.notify_all()

    def stop_accepting(self) -> None:
        """Accept no more chunks, so that the producer stops."""
        with self._changed:
            self._is_accepting = False
            self._changed.notify_all()

    def chunks(self, check: Callable[[], None] = _no_op) -> Generator[bytes]:
        """Yield chunks until the stream ends. Raises the error that was passed to `end`.

        `check` is called periodically while waiting, and can raise to abort the wait.
        """
        while True:
            with self._changed:
                while not self._changed.wait_for(lambda: self._queued or self._ended, CANCEL_POLL_INTERVAL):
                    check()
                if self._error is not None:
                    raise self._error
                if not self._queued:
                    return
                chunk = self._queued.popleft()
                self._changed.notify_all()
            yield chunk


def read_ahead(source: Iterable[bytes], cancellation: Cancellation) -> Generator[bytes]:
    """Yield the chunks of `source`, while a background thread reads the next ones.

    Errors of `source` are raised in the caller's thread. A cancellation takes effect even while the source is
    blocked waiting for data.
    """
    queue = ChunkQueue()

    def read() -> Generator[bytes]:
        yield from source  # passes `close` on, if the source has one

    def run() -> None:
        try:
            with closing(read()) as chunks:
                for chunk in chunks:
                    if not queue.put(chunk):
                        return
        except BaseException as error:  # noqa: BLE001 - raised in the consuming thread
            queue.end(error)
        else:
            queue.end()

    reading = BackgroundCall(run)
    try:
        yield from queue.chunks(cancellation.check_while_waiting)
    finally:
        queue.stop_accepting()
        reading.wait(CANCEL_POLL_INTERVAL)


class BackgroundDigest:
    """Computes a SHA-256 in its own thread. `update` blocks only if the queue is full. Must be closed."""

    def __init__(self) -> None:
        self._queue = ChunkQueue()
        self._result = ""
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="digest", daemon=True)
        self._thread.start()

    def update(self, chunk: bytes, /) -> None:
        """Add the next bytes. Raises InternalError if the thread has ended."""
        if not self._queue.put(chunk):
            raise InternalError("hash the snapshot", "its thread has ended") from self._error

    def hexdigest(self) -> str:
        """End the stream, and return its digest. Raises InternalError if the thread has failed."""
        self.close()
        if not self._result:
            raise InternalError("hash the snapshot", "its thread has failed") from self._error
        return self._result

    def close(self) -> None:
        """Wait for the thread to hash the few queued chunks and exit."""
        self._queue.end()
        self._thread.join()

    def _run(self) -> None:
        try:
            digest = hashlib.sha256()
            for chunk in self._queue.chunks():
                digest.update(chunk)
            self._result = digest.hexdigest()
        except BaseException as error:  # noqa: BLE001 - raised in the thread that uses the digest
            self._error = error
        finally:
            self._queue.stop_accepting()


@contextmanager
def threaded_reader(*, on_key: OnKey | None = None, with_inventory: bool = True) -> Iterator[ArchiveReader]:
    """Return a reader that hashes the whole object in a second thread, while it hashes the members."""
    with closing(BackgroundDigest()) as digest:
        yield ArchiveReader(on_key=on_key, with_inventory=with_inventory, digest=digest)
