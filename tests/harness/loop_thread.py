"""An event loop in a separate thread, for servers that run during a test."""

import asyncio
import selectors
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.harness.errors import HarnessError

#: Seconds to wait for connections to close after their tasks have finished.
CLOSING = 40.0
#: The number of files that an event loop watches for its own use: just its wake-up pipe.
OWN_FILES = 1


class LoopThread:
    """Runs coroutines for other threads."""

    def __init__(self, name: str) -> None:
        self._selector = selectors.DefaultSelector()
        self.loop = asyncio.SelectorEventLoop(self._selector)
        # The executor's threads only wait, so their number does not depend on the number of cores.
        self.loop.set_default_executor(ThreadPoolExecutor(32, thread_name_prefix=name))
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def _run(self) -> None:
        asyncio.set_event_loop(self.loop)
        self.loop.run_forever()

    def call[Answer](self, work: Coroutine[Any, Any, Answer], seconds: float = 120) -> Answer:
        """Run a coroutine on the loop, and return its result or raise its exception.

        Call this from any thread except the loop's own.
        """
        future = asyncio.run_coroutine_threadsafe(work, self.loop)
        try:
            return future.result(seconds)
        except TimeoutError:
            if future.done():
                raise
            future.cancel()
            raise HarnessError(f"{getattr(work, '__qualname__', work)}: not within {seconds:g} s") from None

    def soon(self, work: Callable[[], object]) -> None:
        """Schedule a callback on the loop without waiting for it."""
        self.loop.call_soon_threadsafe(work)

    def stop(self) -> None:
        """Cancel the tasks, wait for their connections to close, and stop the loop and the thread.

        Raises HarnessError if a connection is left open.
        """
        if self.loop.is_closed():
            return
        self.call(_end_tasks())
        left_open = self.call(self._close_connections())
        self.call(self.loop.shutdown_asyncgens())
        self.call(self.loop.shutdown_default_executor())
        self.soon(self.loop.stop)
        self._thread.join()
        self.loop.close()
        if left_open:
            raise HarnessError(f"{self._thread.name} ended with {left_open} connections open")

    async def _close_connections(self) -> int:
        """Wait for connections to finish closing, and return how many are still open.

        A transport releases its socket one loop iteration after it is closed, and with TLS only after the
        peer has responded. A loop that stops earlier leaves the socket to the garbage collector.
        """
        end = self.loop.time() + CLOSING
        while self._open_files() and self.loop.time() < end:  # noqa: ASYNC110 - a selector has no event
            await asyncio.sleep(0.01)
        await asyncio.sleep(0)
        return self._open_files()

    def _open_files(self) -> int:
        return len(self._selector.get_map()) - OWN_FILES


async def _end_tasks() -> None:
    others = asyncio.all_tasks() - {asyncio.current_task()}
    for task in others:
        task.cancel()
    await asyncio.gather(*others, return_exceptions=True)
