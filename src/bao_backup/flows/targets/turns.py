"""Keeps concurrent copies in order for the one step that needs it: the comparison with their neighbours."""

import threading
from collections.abc import Iterable

from bao_backup.flows.verify.many import DeferredError


class Turn:
    """One copy's place in the order. Any thread may use it."""

    def __init__(self, previous: Turn | None) -> None:
        self._previous = previous
        #: Set when the next copy need not wait any longer.
        self.ended = threading.Event()
        self.is_passed_on = False

    def wait(self) -> None:
        """Wait for the previous copy. Raises DeferredError if its attempt ended without passing the turn on.

        That copy may get a second attempt, which begins only when no other is running.
        """
        if self._previous is not None:
            self._previous.ended.wait()
            if not self._previous.is_passed_on:
                raise DeferredError

    def pass_on(self) -> None:
        """Let the next copy go on."""
        self.is_passed_on = True
        self.ended.set()

    def close(self) -> None:
        """End an attempt, whether or not it has passed the turn on."""
        self.ended.set()


def line_up(keys: Iterable[str]) -> dict[str, Turn]:
    """Return a turn for each key, in this order."""
    turns = {}
    previous = None
    for key in keys:
        previous = turns[key] = Turn(previous)
    return turns
