"""Asks for secrets on the terminal, without showing the input."""

from __future__ import annotations

import select
import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager

from bao_backup.flows.cancellation import Cancellation
from bao_backup.terminal.confirm import POLL_INTERVAL
from bao_backup.terminal.output import print_message

#: Index of the local modes in what `tcgetattr` returns.
_LOCAL_MODES = 3


def ask_hidden(question: str, stop: Cancellation) -> str:
    """Ask, and return the answer without surrounding white space. Raises the error of `stop`."""
    with _no_echo():
        print_message(question)
        while not select.select([sys.stdin], [], [], POLL_INTERVAL)[0]:
            stop.raise_if_cancelled()
        answer = sys.stdin.readline().strip()
    stop.raise_if_cancelled()
    return answer


@contextmanager
def _no_echo() -> Iterator[None]:
    """Hide the input on the terminal. Earlier input is discarded."""
    terminal = sys.stdin.fileno()
    before = termios.tcgetattr(terminal)
    silent = [*before]
    silent[_LOCAL_MODES] &= ~termios.ECHO
    termios.tcsetattr(terminal, termios.TCSAFLUSH, silent)
    try:
        yield
    finally:
        termios.tcsetattr(terminal, termios.TCSAFLUSH, before)
