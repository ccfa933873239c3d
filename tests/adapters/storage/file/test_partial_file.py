"""Partial files, when other programs or a broken disk interfere between two steps."""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from tests.contracts.storage.operations import KEY, StopError, blocks, keys, read

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.file.partial_file import SystemCalls
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectChangedError, StorageError
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store

LEFT_OVER = ".bao-backup-0123456789abcdef.partial"


@pytest.fixture
def store(tmp_path: Path) -> Store:
    """The folder `tmp_path`, opened."""
    return open_store(Target(provider=Provider.FILE, path=str(tmp_path)), {})


def opened(folder: Path, **calls: Any) -> Store:
    """The folder, on a file system with these results of system calls."""
    return FolderStore(str(folder), calls=SystemCalls(**calls))


def locking_after(act: Callable[[], object]) -> Callable[[int, int], None]:
    """flock(2), with an action of another program before its first call."""
    waiting = [act]

    def flock(file: int, operation: int) -> None:
        while waiting:
            waiting.pop()()
        fcntl.flock(file, operation)

    return flock


def remove_partial(folder: Path) -> None:
    """Remove the partial file, like a sweep."""
    (path,) = folder.glob(".bao-backup-*.partial")
    path.unlink()


def failing(*_values: object, **_options: object) -> None:
    """A system call on a disk that is broken."""
    raise OSError(errno.EIO, os.strerror(errno.EIO))


def test_short_writes(tmp_path: Path) -> None:
    """If the system writes only a part of a chunk, the rest follows."""
    store = opened(tmp_path, write=lambda file, body: os.write(file, body[:100_000]))
    store.put(KEY, blocks(2))
    assert read(store) == b"".join(blocks(2))


def test_a_link_that_fails_is_no_lack_of_links(tmp_path: Path) -> None:
    """Only a file system without hard links gets its objects without them."""
    store = opened(tmp_path, link=failing)
    with pytest.raises(StorageError):
        store.create(KEY, b"x")
    assert (keys(store), store.conditional) == ([], True)


def test_the_first_error_is_reported(store: Store, tmp_path: Path) -> None:
    """If the partial file cannot be removed either, a later sweep removes it."""

    def source() -> Iterator[bytes]:
        yield b"x"
        raise StopError("here")

    with pytest.raises(StopError):
        opened(tmp_path, unlink=failing).put(KEY, source())
    assert (keys(store), store.sweep("")) == ([], 1)


@pytest.mark.system
def test_no_file_stays_open(store: Store, tmp_path: Path) -> None:
    """A manager that runs for months does not run out of file descriptors."""
    store.create("a", b"x")
    before = os.listdir("/proc/self/fd")
    store.put("b", blocks(1))
    store.delete_if_unchanged(store.replace(store.create("c", b"x"), b"y"))
    (tmp_path / LEFT_OVER).touch()
    assert store.sweep("") == 1
    opened(tmp_path, flock=locking_after(lambda: remove_partial(tmp_path))).put("b", blocks(1))
    assert os.listdir("/proc/self/fd") == before


def test_a_sweep_that_was_faster_than_the_lock(tmp_path: Path) -> None:
    """If a sweep removes the new file before it is locked, the writer creates another one."""
    store = opened(tmp_path, flock=locking_after(lambda: remove_partial(tmp_path)))
    store.put("name", iter([b"whole"]))
    assert read(store, "name") == b"whole"


@pytest.mark.parametrize("before", ["open", "flock"])
def test_two_sweeps_at_once(tmp_path: Path, before: str) -> None:
    """A file that another sweep removed is not an error, and is not counted twice."""
    left_over = tmp_path / LEFT_OVER
    left_over.touch()

    def open_late(*values: Any, **options: Any) -> int:
        left_over.unlink()
        return os.open(*values, **options)

    calls = {"open": open_late, "flock": locking_after(left_over.unlink)}
    assert opened(tmp_path, **{before: calls[before]}).sweep("") == 0


def change(store: Store, method: str) -> None:
    """Change the present object with this method of the port."""
    seen = store.head("name")
    if method == "replace":
        store.replace(seen, b"ours")
    else:
        store.delete_if_unchanged(seen)


@pytest.mark.parametrize("method", ["replace", "delete_if_unchanged"])
def test_an_object_that_another_program_is_changing(store: Store, tmp_path: Path, method: str) -> None:
    """Only the program with the lock changes the object. The other one gets ObjectChangedError."""
    store.create("name", b"first")
    with (tmp_path / "name").open("rb") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        with pytest.raises(ObjectChangedError):
            change(store, method)
    assert read(store, "name") == b"first"


def test_an_object_that_changed_right_before_it_was_locked(store: Store, tmp_path: Path) -> None:
    """The lock is on the old file then, and the new one stays."""
    store.create("name", b"first")
    seen = store.head("name")
    (tmp_path / "new").write_bytes(b"other")
    replacing = opened(tmp_path, flock=locking_after(lambda: (tmp_path / "new").rename(tmp_path / "name")))
    with pytest.raises(ObjectChangedError):
        replacing.delete_if_unchanged(seen)
    assert read(store, "name") == b"other"


def test_a_name_that_only_begins_like_a_partial_file(store: Store) -> None:
    """It is an object as any other."""
    store.put(f"{LEFT_OVER}.txt", blocks(1))
    assert (keys(store), store.sweep("")) == ([f"{LEFT_OVER}.txt"], 0)
