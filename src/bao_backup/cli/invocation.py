"""The context that the program gives to every command."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, TypeVar

import click
from click.globals import push_context

T = TypeVar("T")


class Invocation(NamedTuple):
    """One call of the program."""

    #: Print the cause of an error, too.
    verbose: bool = False
    #: The command line without the program's name, for hints that repeat it.
    arguments: tuple[str, ...] = ()


def in_context(work: Callable[[], T]) -> Callable[[], T]:
    """`work` for another thread: click knows the current command only in its own."""
    context = click.get_current_context(silent=True)

    def run() -> T:
        if context is not None:
            push_context(context)
        return work()

    return run


def read_once(file: Path, read: Callable[[Path], T]) -> T:
    """`read(file)`, once for each version of the file: a command asks several times, and it may be large."""
    context = click.get_current_context(silent=True)
    known: dict[object, T] = context.meta.setdefault("bao_backup.read", {}) if context else {}
    try:
        status = file.stat()
    except OSError:
        return read(file)
    if (version := (read, file, status.st_ctime_ns, status.st_size)) not in known:
        known[version] = read(file)
    return known[version]
