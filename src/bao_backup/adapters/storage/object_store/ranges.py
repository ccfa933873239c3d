"""Reads a large object in concurrent ranges, since clouds limit the speed of each connection.

obstore's `get_ranges` does not fit: it cannot require an ETag, and returns all ranges at once.
"""

import time
from collections import deque
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future
from contextlib import closing
from functools import partial

from bao_backup.adapters.storage.object_store.chunks import uploads
from bao_backup.core.storage.settings import MIB
from bao_backup.host.futures import start_in_background

RANGE_BYTES = 3 * MIB
#: The most ranges that the process holds in memory, or is waiting for.
MAX_RANGES = 9
#: Ranges may share a slow line. Those in flight must arrive within the shortest timeout of a request.
MAX_SECONDS_AHEAD = 4.0

#: The reads that share `MAX_RANGES`. A restore reads two backups side by side.
_running: set[RangedRead] = set()


class RangedRead:
    """One attempt to read the rest of an object.

    Args:
        read_range: returns the chunks from a start to an end, or raises StorageError.
        start: the first byte to read.
        size: the size of the object.
    """

    def __init__(self, read_range: Callable[[int, int], deque[bytes]], start: int, size: int) -> None:
        self._read_range = read_range
        self._start = self._offset = start
        self._size = size
        self._started = time.monotonic()

    def chunks(self, stream: Generator[bytes]) -> Iterator[bytes]:
        """Yield the chunks of `stream`, the response for the whole rest, and change to ranges when possible.

        The stream goes on until a second connection has delivered a byte. So nothing is lost or delayed if
        the store has no ranges, or allows only one connection.
        """
        probe: Future[deque[bytes]] | None = None
        with closing(stream):
            for chunk in stream:
                yield chunk
                self._offset += len(chunk)
                if probe is None and self._ranges_ahead() > 1:
                    probe = self._request(self._start, 1)
                if probe and probe.done() and not probe.exception():
                    break
            else:
                return
        yield from self._read_ranges()

    def _read_ranges(self) -> Iterator[bytes]:
        upcoming = deque(range(self._offset, self._size, RANGE_BYTES))
        pending: deque[Future[deque[bytes]]] = deque()
        _running.add(self)
        try:
            while upcoming or pending:
                while upcoming and len(pending) < self._ranges_ahead():
                    pending.append(self._request(upcoming.popleft(), RANGE_BYTES))
                chunks = pending.popleft().result()
                while chunks:
                    self._offset += len(chunks[0])
                    yield chunks.popleft()
        finally:
            _running.discard(self)
            pending.clear()  # an error's traceback keeps this frame alive

    def _ranges_ahead(self) -> int:
        """Return how many ranges to request at a time. A slow line or a slow reader needs only one."""
        if uploads:  # ranges could take all the connections that a store allows
            return 1
        speed = (self._offset - self._start) / (time.monotonic() - self._started)
        share = MAX_RANGES // len(_running | {self})
        return max(min(int(speed * MAX_SECONDS_AHEAD / RANGE_BYTES), share), 1)

    def _request(self, start: int, length: int) -> Future[deque[bytes]]:
        return start_in_background(partial(self._read_range, start, min(start + length, self._size)))
