"""A progress line on a terminal: bytes, speed and time, and the remaining time if the size is known.

Loads rich, so it is only imported for a terminal.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from types import TracebackType
from typing import Self

from rich.console import Console
from rich.progress import (
    BarColumn,
    Progress,
    ProgressColumn,
    SpinnerColumn,
    Task,
    TaskProgressColumn,
    TextColumn,
    TimeElapsedColumn,
    TimeRemainingColumn,
)
from rich.text import Text

from bao_backup.core.errors.base import printable
from bao_backup.core.formatting import format_size
from bao_backup.terminal.output import print_message
from bao_backup.terminal.reporter import ScopedReporter

#: Seconds between two updates of the line.
UPDATE_INTERVAL = 0.1


class SpeedColumn(ProgressColumn):
    """Bytes per second, in the same units as all other sizes."""

    def render(self, task: Task) -> Text:
        speed = task.finished_speed or task.speed
        return Text(f"{format_size(speed)}/s" if speed else "")


class TerminalReporter(ScopedReporter):
    """Shows a live progress line, with messages above it."""

    def __init__(self) -> None:
        size = TextColumn("{task.fields[size]}", markup=False)
        self._waiting_columns = (SpinnerColumn(), size, TimeElapsedColumn())
        self._spinner_columns = (SpinnerColumn(), size, SpeedColumn(), TimeElapsedColumn())
        self._bar_columns = (
            BarColumn(),
            TaskProgressColumn(),
            size,
            SpeedColumn(),
            TimeRemainingColumn(compact=True),
            TextColumn("left"),
        )
        console = Console(stderr=True, highlight=False, markup=False, emoji=False)
        self._progress = Progress(*self._spinner_columns, console=console, transient=True)
        self._task = self._progress.add_task("", total=None, visible=False, size="")
        self._last_update = 0.0
        self._transferred = 0
        #: What the run is waiting for. Empty during a transfer.
        self._waiting_for = ""

    def __enter__(self) -> Self:
        self._progress.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._progress.stop()

    @contextmanager
    def hide_progress(self) -> Iterator[None]:
        self._progress.stop()
        try:
            yield
        finally:
            self._progress.update(self._task, visible=False)
            self._progress.start()

    def report(self, message: str) -> None:
        print_message(message, partial(self._progress.console.print, soft_wrap=True))

    def progress(self, size: int, total: int | None = None) -> None:
        now = time.monotonic()
        if now - self._last_update < UPDATE_INTERVAL:
            return
        if size < self._transferred or self._waiting_for:  # another object or attempt: reset speed and time
            self._progress.reset(self._task)
        self._last_update = now
        self._transferred = size
        self._waiting_for = ""
        self._progress.columns = self._bar_columns if total else self._spinner_columns
        label = f"{format_size(size)} of {format_size(total)}" if total else format_size(size)
        self._progress.update(self._task, completed=size, total=total, size=label, visible=True)

    def waiting(self, peer: str) -> None:
        if peer == self._waiting_for:
            return
        self._waiting_for = peer
        self._progress.reset(self._task, total=None, visible=True, size=f"waiting for {printable(peer)}")
        self._progress.columns = self._waiting_columns
