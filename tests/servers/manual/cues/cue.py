"""A cue supplies what a page leaves to the reader or describes in prose: a value, a file or an incident."""

from collections.abc import Callable
from contextlib import contextmanager
from typing import NamedTuple


class Cue(NamedTuple):
    """Code that runs around the first step matching its words, even if that step moves to another page."""

    words: tuple[str, ...]
    around: Callable


def cue(*words):
    """Turn a generator that takes the reader into a cue. The step runs at its `yield`."""
    return lambda function: Cue(words, contextmanager(function))
