"""The context that the program gives to every command."""

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import click
from click.globals import push_context


class Invocation(NamedTuple):
    """One call of the program."""

    #: Print the cause of an error, too.
    verbose: bool = False
    #: The command line without the program's name, for hints that repeat it.
    arguments: tuple[str, ...] = ()


def bind_click_context[T](work: Callable[[], T]) -> Callable[[], T]:
    """Wrap `work` so that it sees the current click context, which is thread-local, in another thread."""
    context = click.get_current_context(silent=True)

    def run() -> T:
        if context is not None:
            push_context(context)
        return work()

    return run


def read_cached[T](file: Path, read: Callable[[Path], T]) -> T:
    """Return `read(file)`, cached until the file changes: a command may need a large file several times."""
    context = click.get_current_context(silent=True)
    cache: dict[object, T] = context.meta.setdefault("bao_backup.read", {}) if context else {}
    try:
        file_stat = file.stat()
    except OSError:
        return read(file)
    cache_key = (read, file, file_stat.st_ctime_ns, file_stat.st_size)
    if cache_key not in cache:
        cache[cache_key] = read(file)
    return cache[cache_key]
