"""A progress line on a terminal: bytes, speed and time, and the remaining time if the size is known.

Loads rich, so it is only imported for a terminal.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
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

from bao_backup.core.text import size_in_words
from bao_backup.terminal.output import with_complete_commands
from bao_backup.terminal.reporter import ScopedReporter
from bao_backup.terminal.warnings import line_to_print

#: Seconds between two updates of the line.
UPDATE_EVERY = 0.1


class SpeedColumn(ProgressColumn):
    """Bytes per second, in the same units as all other sizes."""

    def render(self, task: Task) -> Text:
        speed = task.finished_speed or task.speed
        return Text(f"{size_in_words(speed)}/s" if speed else "")


class TerminalReporter(ScopedReporter):
    """Shows a live progress line, with messages above it."""

    def __init__(self) -> None:
        size = TextColumn("{task.fields[size]}")
        self._of_waits = (SpinnerColumn(), size, TimeElapsedColumn())
        self._without_total = (SpinnerColumn(), size, SpeedColumn(), TimeElapsedColumn())
        self._with_total = (
            BarColumn(),
            TaskProgressColumn(),
            size,
            SpeedColumn(),
            TimeRemainingColumn(compact=True),
            TextColumn("left"),
        )
        console = Console(stderr=True, highlight=False)
        self._progress = Progress(*self._without_total, console=console, transient=True)
        self._task = self._progress.add_task("", total=None, visible=False, size="")
        self._updated = 0.0
        self._moved = 0
        #: What the run is waiting for. Empty during a transfer.
        self._awaited = ""

    def __enter__(self) -> Self:
        self._progress.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._progress.stop()

    @contextmanager
    def aside(self) -> Iterator[None]:
        self._progress.stop()
        try:
            yield
        finally:
            self._progress.update(self._task, visible=False)
            self._progress.start()

    def report(self, message: str) -> None:
        if (line := line_to_print(message)) is not None:
            self._progress.console.print(with_complete_commands(line), markup=False, soft_wrap=True)

    def progress(self, size: int, total: int | None = None) -> None:
        now = time.monotonic()
        if now - self._updated < UPDATE_EVERY:
            return
        if size < self._moved or self._awaited:  # another object or attempt: reset speed and time
            self._progress.reset(self._task)
        self._updated = now
        self._moved = size
        self._awaited = ""
        self._progress.columns = self._with_total if total else self._without_total
        label = f"{size_in_words(size)} of {size_in_words(total)}" if total else size_in_words(size)
        self._progress.update(self._task, completed=size, total=total, size=label, visible=True)

    def waiting(self, whom: str) -> None:
        if whom == self._awaited:
            return
        self._awaited = whom
        self._progress.reset(self._task, total=None, visible=True, size=f"waiting for {whom}")
        self._progress.columns = self._of_waits
