"""What all API operations share: the run context, progress callbacks, and path arguments.

An operation's progress goes to the caller's callback, which can also cancel it.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.flows.cancellation import Cancellation
from bao_backup.flows.run_context import RunContext


@dataclass(frozen=True)
class Progress:
    """The progress of an operation, for its callback."""

    #: What just happened or is starting; "" for a byte count during a transfer.
    message: str = ""
    #: Bytes so far in this attempt, and of the whole backup where that is known.
    size: int = 0
    total: int | None = None


#: May be called in another thread, and for each chunk: be quick. An exception that it raises cancels the
#: operation, and is the `__cause__` of the InterruptedRunError that follows.
OnProgress = Callable[[Progress], object]


class _CallbackReporter:
    """Passes progress to a callback. An exception of the callback cancels the operation."""

    def __init__(self, callback: OnProgress | None, cancellation: Cancellation) -> None:
        self._callback = callback
        self._cancellation = cancellation
        self.failure: Exception | None = None

    def report(self, message: str) -> None:
        self._call(Progress(message=message))

    def progress(self, size: int, total: int | None = None) -> None:
        self._call(Progress(size=size, total=total))

    def waiting(self, peer: str) -> None:
        """Do nothing: the reported messages already say what the run is doing."""

    def _call(self, progress: Progress) -> None:
        if self._callback is None or self.failure is not None:
            return
        try:
            self._callback(progress)
        except Exception as error:  # noqa: BLE001 - the caller's; `operation` raises it as the cause
            self.failure = error
            self._cancellation.cancel("the progress callback raised an exception")


@contextmanager
def operation(progress: OnProgress | None, timeout: float | None = None) -> Iterator[RunContext]:
    """Yield the `RunContext` of one operation. Whatever aborts the operation also stops its threads."""
    clock = SystemClock()
    cancellation = Cancellation(clock, timeout)
    reporter = _CallbackReporter(progress, cancellation)
    try:
        yield RunContext(clock, cancellation, reporter)
    except BaoBackupError as error:
        if reporter.failure is not None:
            raise error from reporter.failure
        raise
    except BaseException:
        cancellation.cancel("cancelled by the caller")
        raise


def as_paths(paths: Iterable[Path] | Path | str) -> tuple[Path, ...]:
    """Convert one path or several into a tuple. A single string is not split into its characters."""
    return (Path(paths),) if isinstance(paths, str | os.PathLike) else tuple(map(Path, paths))
