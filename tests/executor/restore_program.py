"""Runs a restore as a Job does, and interrupts it at a named point such as `before:restore:1`.

There is a point before and after each call to a store or the server, named by the method and the call's
number. There is also one before and after each chunk that a method receives (`restore-chunk`, `put-chunk`).
"""

import json
import os
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any, cast

from tests.executor.signalling import signal_run

from bao_backup.core.restore.settings import from_environment
from bao_backup.executor.restore import RestorePorts, run_restore
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.ports import Bao, Store
from bao_backup.terminal.progress import LogReporter
from bao_backup.wiring import connect, open_store_at

CHUNK = 4096


class Point:
    """Interrupts the process at the point `where`.

    `what` is KILL, TERM or the path of a file. Given a path, the process creates a `.reached` file beside it,
    and pauses until the path exists.
    """

    def __init__(self, where: str, what: str) -> None:
        self._where, self._what = where, what
        self._calls: Counter[str] = Counter()

    def enters(self, method: str) -> None:
        """Count a call of `method`, and interrupt the process if the point is just before this call."""
        self._calls[method] += 1
        self._cause("before", method)

    def leaves(self, method: str) -> None:
        """Interrupt the process if the point is just after this call of `method`."""
        self._cause("after", method)

    def _cause(self, when: str, method: str) -> None:
        if f"{when}:{method}:{self._calls[method]}" != self._where:
            return
        if self._what == "KILL":
            os.kill(os.getpid(), signal.SIGKILL)
        if self._what == "TERM":
            signal_run()
            return
        file = Path(self._what)
        file.with_suffix(".reached").touch()
        while not file.exists():
            time.sleep(0.01)


class Watched:
    """A proxy for a real port that reports each call and each chunk to a `Point`."""

    def __init__(self, port: object, point: Point) -> None:
        self._port, self._point = port, point

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._port, name)
        if not callable(found):
            return found

        def call(*given: Any, **named: Any) -> Any:
            self._point.enters(name)
            answer = found(*(self._watched(f"{name}-chunk", each) for each in given), **named)
            self._point.leaves(name)
            return answer

        return call

    def _watched(self, name: str, given: Any) -> Any:
        return self._chunks(name, given) if isinstance(given, Iterator) else given

    def _chunks(self, name: str, chunks: Iterator[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            for start in range(0, len(chunk), CHUNK):
                self._point.enters(name)
                yield chunk[start : start + CHUNK]
                self._point.leaves(name)


def main() -> None:
    """Run the restore.

    The arguments are the point, the interruption, the retry policy and the result file.
    """
    where, what, retry, result = sys.argv[1:]
    point = Point(where, what)
    open_store: Callable[..., Store] = open_store_at
    with LogReporter() as reporter:
        ended = run_restore(
            lambda: from_environment(os.environ),
            environment=os.environ,
            result_file=Path(result),
            reporter=reporter,
            confirm=lambda _proposal, stop: stop.raise_if_cancelled(),
            hold=nullcontext,
            ports=RestorePorts(
                lambda place, variables: cast("Store", Watched(open_store(place, variables), point)),
                lambda settings: cast("Bao", Watched(connect(settings), point)),
                RestoreRetryPolicy(**json.loads(retry)),
            ),
            exits_after=True,
        )
    sys.exit(ended.result.exit_code)


if __name__ == "__main__":
    main()
