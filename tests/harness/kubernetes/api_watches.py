"""Relays watches through the proxy line by line, and lets tests end them or drop their events."""

import asyncio
import contextlib
import json
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from dataclasses import dataclass, field
from typing import Any

from tests.harness.kubernetes.api_request import ANY, ApiRequest, Match
from tests.harness.kubernetes.api_rules import failure

Event = dict[str, Any]
#: How often an idle watch checks whether its client has disconnected, in seconds.
POLL_INTERVAL = 0.1


@dataclass(eq=False)
class Loss:
    """A rule that drops matching watch events until it is removed."""

    predicate: Callable[[Event], bool]
    match: Match
    lost: list[Event] = field(default_factory=list)
    reached: threading.Event = field(default_factory=threading.Event, repr=False)
    removed: threading.Event = field(default_factory=threading.Event, repr=False)

    def remove(self) -> None:
        """Stop dropping events."""
        self.removed.set()

    def takes(self, request: ApiRequest, event: Event) -> bool:
        """Return whether to drop the event. If so, record it in `lost`."""
        if self.removed.is_set() or not self.match.fits(request) or not self.predicate(event):
            return False
        self.lost.append(event)
        self.reached.set()
        return True


class CutError(Exception):
    """Raised to abort a watch without ending its response body properly."""


@dataclass(eq=False)
class OpenWatch:
    """A watch whose response has started."""

    request: ApiRequest
    #: The last bytes to send. b"" sends nothing more, and None aborts the connection.
    ending: asyncio.Future[bytes | None]
    ended: asyncio.Event = field(default_factory=asyncio.Event)

    def end(self, last: bytes | None) -> None:
        """End the watch after the current line."""
        if not self.ending.done():
            self.ending.set_result(last)


class Watches:
    """The open watches and the rules for dropping events. `end` and `pass_on` run in the proxy's loop."""

    def __init__(self) -> None:
        self._open: set[OpenWatch] = set()
        self._losses: list[Loss] = []

    def open(self, match: Match = ANY) -> list[ApiRequest]:
        """Return the requests of the matching open watches, oldest first."""
        return sorted(
            (watch.request for watch in list(self._open) if match.fits(watch.request)), key=lambda r: r.at
        )

    def add_loss(self, loss: Loss) -> Loss:
        """Start dropping events, including on watches that are already open."""
        self._losses.append(loss)
        return loss

    def clear(self) -> None:
        """Stop dropping events."""
        losses, self._losses = self._losses, []
        for loss in losses:
            loss.remove()

    async def end(self, match: Match, last: bytes | None) -> int:
        """End the matching watches after their current line, wait for that, and return their number."""
        ending = [watch for watch in self._open if match.fits(watch.request)]
        for watch in ending:
            watch.end(last)
        for watch in ending:
            await watch.ended.wait()
        return len(ending)

    @contextlib.contextmanager
    def opened(self, request: ApiRequest) -> Iterator[OpenWatch]:
        """Register a watch as open during the block, and yield its OpenWatch."""
        watch = OpenWatch(request, asyncio.get_running_loop().create_future())
        self._open.add(watch)
        try:
            yield watch
        finally:
            self._open.discard(watch)
            watch.ended.set()

    async def pass_on(
        self,
        watch: OpenWatch,
        read: Callable[[], Coroutine[Any, Any, bytes]],
        write: Callable[[bytes], Awaitable[None]],
        gone: Callable[[], bool],
    ) -> None:
        """Relay the server's lines without delay, until the server, the client or a test ends the watch.

        Args:
            watch: the watch to relay.
            read: returns the next bytes from the server, or b"" at the end of the stream.
            write: sends bytes to the client.
            gone: returns whether the client has disconnected.

        Raises:
            CutError: a test has aborted the watch.
        """
        rest = b""
        reading = asyncio.create_task(read())
        try:
            while not gone():
                waiting: set[asyncio.Future[Any]] = {reading, watch.ending}
                await asyncio.wait(waiting, timeout=POLL_INTERVAL, return_when=asyncio.FIRST_COMPLETED)
                if watch.ending.done():
                    break
                if not reading.done():
                    continue
                piece = reading.result()
                if not piece:
                    return
                *lines, rest = (rest + piece).split(b"\n")
                kept = b"".join(line + b"\n" for line in lines if not self._swallowed(watch.request, line))
                if kept:
                    await write(kept)
                reading = asyncio.create_task(read())
        finally:
            reading.cancel()
            with contextlib.suppress(asyncio.CancelledError, Exception):
                await reading
        if watch.ending.done():
            last = watch.ending.result()
            if last is None:
                raise CutError
            if last:
                await write(last)

    def _swallowed(self, request: ApiRequest, line: bytes) -> bool:
        if not self._losses or not line:
            return False
        event = json.loads(line)
        return any(loss.takes(request, event) for loss in self._losses)


def expired() -> bytes:
    """Return the final event of a watch whose resource version is too old. The client must list again.

    https://kubernetes.io/docs/reference/using-api/api-concepts/#410-gone-responses
    """
    status = failure(410, "Expired", "too old resource version: 1 (2)")
    return json.dumps({"type": "ERROR", "object": status}).encode() + b"\n"
