"""Keeps what came out of pipes: a pipe gives its secret once, and a command may need it many times.

Regular files are never kept, so whoever reads one again sees that it was rotated.
"""

from __future__ import annotations

import os
import stat
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO


@dataclass
class _Source:
    """A pipe or a program, and what it gave last."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    content: bytes | None = field(default=None, repr=False)
    #: The pipe's change time after it was read. A later pipe may get the same inode.
    changed: int = 0


#: The sources of each running command, the innermost last. Not a context variable: all threads share them.
_commands: list[dict[Hashable, _Source]] = []
_of_process: dict[Hashable, _Source] = {}


@contextmanager
def reading_once() -> Iterator[None]:
    """Inside, no source is asked twice: its writer may ask a person for a passphrase or a touch."""
    _commands.append({})
    try:
        yield
    finally:
        _commands.pop()


def once(name: Hashable, read: Callable[[], bytes]) -> bytes:
    """What `read` returns. Inside of `reading_once`, it is called once for each name."""
    if not _commands:
        return read()
    source = _commands[-1].setdefault(name, _Source())
    with source.lock:
        if source.content is None:
            source.content = read()
        return source.content


def read_pipe(path: Path, status: os.stat_result, read: Callable[[BinaryIO], bytes]) -> bytes:
    """The content of a pipe or a terminal, by `read`. Raises OSError.

    Outside of `reading_once`, as in a manager or a program that uses the API, a named pipe may get a new
    writer with a rotated secret. Without one, it gives what it gave before.
    """

    def wait_and_read() -> bytes:
        with path.open("rb") as stream:
            return read(stream)

    inode = (status.st_dev, status.st_ino)
    if _commands or not stat.S_ISFIFO(status.st_mode):
        return once(inode, wait_and_read)
    source = _of_process.setdefault(inode, _Source())
    with source.lock:
        if source.content is None or source.changed != path.stat().st_ctime_ns:
            source.content = wait_and_read()
        else:
            with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as stream:
                os.set_blocking(stream.fileno(), True)
                source.content = read(stream) or source.content
        with suppress(FileNotFoundError):  # its writer may remove it
            source.changed = path.stat().st_ctime_ns
        return source.content


@contextmanager
def as_pipe(content: bytes) -> Iterator[str]:
    """The name of a new pipe with this content, for a library that only takes names. It touches no disk."""
    reading, writing = os.pipe()

    def write() -> None:
        with suppress(BrokenPipeError), open(writing, "wb") as stream:  # the library need not read it all
            stream.write(content)

    writer = threading.Thread(target=write, name="pipe", daemon=True)
    writer.start()
    try:
        yield f"/dev/fd/{reading}"
    finally:
        os.close(reading)
        writer.join()
