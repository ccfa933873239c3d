"""Prompts the user for confirmation on the terminal."""

import select
import sys
import termios
from collections.abc import Container
from contextlib import suppress

from bao_backup.flows.cancellation import Cancellation
from bao_backup.terminal.output import print_lines

#: Seconds between two checks for a signal while waiting for an answer.
POLL_INTERVAL = 0.1


def is_terminal() -> bool:
    """Whether standard input and standard error are terminals, so that the user can answer."""
    return all(stream is not None and stream.isatty() for stream in (sys.stdin, sys.stderr))


def prompt_confirmation(question: str, accepted_answers: Container[str], cancellation: Cancellation) -> bool:
    """Prompt the user, and return whether the answer is an accepted one. An empty answer or EOF means no.

    Type-ahead is discarded. Raises InterruptedRunError if the run is cancelled.
    """
    with suppress(termios.error, OSError, ValueError):  # standard input is not a terminal
        termios.tcflush(sys.stdin, termios.TCIFLUSH)
    print_lines(question)
    return read_answer(cancellation) in accepted_answers


def read_answer(cancellation: Cancellation) -> str:
    """Wait for a line on standard input, and return it stripped. Raises InterruptedRunError if cancelled."""
    while not select.select([sys.stdin], [], [], POLL_INTERVAL)[0]:
        cancellation.raise_if_cancelled()
    answer = sys.stdin.readline().strip()
    cancellation.raise_if_cancelled()
    return answer
