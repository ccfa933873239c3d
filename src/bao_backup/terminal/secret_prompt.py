"""Prompts for secrets on the terminal, without echoing the input."""

import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager

from bao_backup.flows.cancellation import Cancellation
from bao_backup.terminal.confirm import read_answer
from bao_backup.terminal.output import print_message

#: Index of the local modes in what `tcgetattr` returns.
_LOCAL_MODES = 3


def prompt_secret(question: str, cancellation: Cancellation) -> str:
    """Prompt without echo, and return the stripped answer. Raises InterruptedRunError if cancelled."""
    with _no_echo():
        print_message(question)
        return read_answer(cancellation)


@contextmanager
def _no_echo() -> Iterator[None]:
    """Hide the input on the terminal. Earlier input is discarded."""
    terminal = sys.stdin.fileno()
    original_modes = termios.tcgetattr(terminal)
    silent_modes = [*original_modes]
    silent_modes[_LOCAL_MODES] &= ~termios.ECHO
    termios.tcsetattr(terminal, termios.TCSAFLUSH, silent_modes)
    try:
        yield
    finally:
        termios.tcsetattr(terminal, termios.TCSAFLUSH, original_modes)
