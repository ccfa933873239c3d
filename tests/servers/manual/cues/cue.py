"""A cue supplies what a page leaves to the reader, or says in prose: a value, a file or an accident."""

from collections.abc import Callable
from contextlib import contextmanager
from typing import NamedTuple


class Cue(NamedTuple):
    """Runs around the first step that matches its words, so it follows that step to another page."""

    words: tuple[str, ...]
    around: Callable


def cue(*words):
    """Make a cue of a generator that takes the reader. The step runs at its `yield`."""
    return lambda function: Cue(words, contextmanager(function))
