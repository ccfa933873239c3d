"""Caches what was read from pipes: a pipe yields its secret once, but a command may need it often.

Regular files are never cached, so reading one again picks up a rotated secret.
"""

import os
import stat
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO


@dataclass
class _CacheEntry:
    """The content last read from a pipe or a program."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    content: bytes | None = field(default=None, repr=False)
    #: The pipe's change time after it was read. A later pipe may get the same inode.
    ctime_ns: int = 0


#: One cache for each running command, the innermost last. Not a context variable: all threads share them.
_command_caches: list[dict[Hashable, _CacheEntry]] = []
_process_cache: dict[Hashable, _CacheEntry] = {}


@contextmanager
def caching_pipe_reads() -> Iterator[None]:
    """Within this context, read each pipe or program only once, and reuse its content.

    A second read could make the program behind it prompt again for a passphrase, or for a touch of a security
    key.
    """
    _command_caches.append({})
    try:
        yield
    finally:
        _command_caches.pop()


def read_once_per_command(name: Hashable, read: Callable[[], bytes]) -> bytes:
    """Return the result of `read`. Inside `caching_pipe_reads`, it is called only once for each name."""
    if not _command_caches:
        return read()
    entry = _command_caches[-1].setdefault(name, _CacheEntry())
    with entry.lock:
        if entry.content is None:
            entry.content = read()
        return entry.content


def read_pipe(path: Path, status: os.stat_result, read: Callable[[BinaryIO], bytes]) -> bytes:
    """Read a pipe or a terminal with `read`, and cache its content. Raises OSError.

    Outside `caching_pipe_reads`, as in a manager or a program that uses the API, a named pipe may get a new
    writer with a rotated secret. Without a new writer, the cached content is returned. A pipe with a new
    change time counts as another pipe, so the read waits for a writer.

    As with any reader of a named pipe, a write between the end of file and the close is lost. Keeping the
    pipe open is no cure: writers would no longer wait for a read, and their secrets would be concatenated.
    """

    def wait_and_read() -> bytes:
        with path.open("rb") as stream:
            return read(stream)

    inode = (status.st_dev, status.st_ino)
    if _command_caches or not stat.S_ISFIFO(status.st_mode):
        return read_once_per_command(inode, wait_and_read)
    entry = _process_cache.setdefault(inode, _CacheEntry())
    with entry.lock:
        if entry.content is None or entry.ctime_ns != path.stat().st_ctime_ns:
            entry.content = wait_and_read()
        else:
            with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as stream:
                os.set_blocking(stream.fileno(), True)
                entry.content = read(stream) or entry.content
        with suppress(FileNotFoundError):  # its writer may remove it
            entry.ctime_ns = path.stat().st_ctime_ns
        return entry.content


@contextmanager
def as_pipe(content: bytes) -> Iterator[str]:
    """Yield the path of a pipe with this content, for a library that only takes paths. No disk is used."""
    read_fd, write_fd = os.pipe()

    def write() -> None:
        with suppress(BrokenPipeError), open(write_fd, "wb") as stream:  # the library need not read it all
            stream.write(content)

    writer = threading.Thread(target=write, name="pipe", daemon=True)
    writer.start()
    try:
        yield f"/dev/fd/{read_fd}"
    finally:
        os.close(read_fd)
        writer.join()
