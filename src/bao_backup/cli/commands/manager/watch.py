"""Shows a command's answer again and again, for `--watch`."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

import click

from bao_backup.core.errors.base import BaoBackupError
from bao_backup.terminal.output import print_error

T = TypeVar("T")


def keep_showing(
    look: Callable[[], T],
    show: Callable[[T], None],
    substance: Callable[[T], object],
    *,
    every: float,
    redraw: bool,
) -> None:
    """Look every few seconds, until Ctrl-C. Only an error of the first look is raised; later ones are shown.

    With `redraw`, each answer replaces the screen. Otherwise it is shown if its `substance` has changed.
    """
    answer: T | BaoBackupError = look()
    shown: object = None
    with suppress(KeyboardInterrupt):
        while True:
            said = answer.message if isinstance(answer, BaoBackupError) else substance(answer)
            if redraw:
                click.clear()
            if redraw or said != shown:
                if isinstance(answer, BaoBackupError):
                    print_error(answer)
                else:
                    show(answer)
            shown = said
            time.sleep(every)
            try:
                answer = look()
            except BaoBackupError as error:
                answer = error
