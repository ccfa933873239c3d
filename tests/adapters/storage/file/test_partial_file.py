"""Partial files, when other programs or a broken disk interfere between two steps."""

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
    """A folder store on `tmp_path`."""
    return open_store(Target(provider=Provider.FILE, path=str(tmp_path)), {})


def opened(folder: Path, **calls: Any) -> Store:
    """Open a folder store whose system calls are replaced by these functions."""
    return FolderStore(str(folder), calls=SystemCalls(**calls))


def locking_after(act: Callable[[], object]) -> Callable[[int, int], None]:
    """Return a flock(2) that first runs `act` once, to simulate another program's interference."""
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
    """Raise EIO, like a system call on a broken disk."""
    raise OSError(errno.EIO, os.strerror(errno.EIO))


def test_an_upload_is_complete_even_if_write_calls_write_only_part_of_a_chunk(tmp_path: Path) -> None:
    """In the folder store, each write(2) here takes at most 100,000 bytes."""
    store = opened(tmp_path, write=lambda file, body: os.write(file, body[:100_000]))
    store.put(KEY, blocks(2))
    assert read(store) == b"".join(blocks(2))


def test_an_io_error_from_link_fails_the_create_and_keeps_conditional_writes_on(tmp_path: Path) -> None:
    """The folder store's fallback without hard links is only for file systems that do not support them."""
    store = opened(tmp_path, link=failing)
    with pytest.raises(StorageError):
        store.create(KEY, b"x")
    assert (keys(store), store.conditional) == ([], True)


def test_a_failed_cleanup_of_the_partial_file_does_not_mask_the_sources_error(
    store: Store, tmp_path: Path
) -> None:
    """The source of an upload to a folder store fails, and so does unlink(2).

    A later sweep removes the partial file.
    """

    def source() -> Iterator[bytes]:
        yield b"x"
        raise StopError("here")

    with pytest.raises(StopError):
        opened(tmp_path, unlink=failing).put(KEY, source())
    assert (keys(store), store.sweep("")) == ([], 1)


@pytest.mark.system
def test_writes_deletes_and_sweeps_leak_no_file_descriptors(store: Store, tmp_path: Path) -> None:
    """A manager with a folder store runs for months, and would eventually run out of them."""
    store.create("a", b"x")
    before = os.listdir("/proc/self/fd")
    store.put("b", blocks(1))
    store.delete_if_unchanged(store.replace(store.create("c", b"x"), b"y"))
    (tmp_path / LEFT_OVER).touch()
    assert store.sweep("") == 1
    opened(tmp_path, flock=locking_after(lambda: remove_partial(tmp_path))).put("b", blocks(1))
    assert os.listdir("/proc/self/fd") == before


def test_an_upload_succeeds_if_a_sweep_removes_its_partial_file_before_it_is_locked(tmp_path: Path) -> None:
    """The writer creates another partial file."""
    store = opened(tmp_path, flock=locking_after(lambda: remove_partial(tmp_path)))
    store.put("name", iter([b"whole"]))
    assert read(store, "name") == b"whole"


@pytest.mark.parametrize("before", ["open", "flock"])
def test_a_sweep_ignores_and_does_not_count_a_file_that_another_sweep_just_removed(
    tmp_path: Path, before: str
) -> None:
    """The file is a leftover partial file in a folder store. It vanishes just before open(2) or flock(2)."""
    left_over = tmp_path / LEFT_OVER
    left_over.touch()

    def open_late(*values: Any, **options: Any) -> int:
        left_over.unlink()
        return os.open(*values, **options)

    calls = {"open": open_late, "flock": locking_after(left_over.unlink)}
    assert opened(tmp_path, **{before: calls[before]}).sweep("") == 0


def change(store: Store, method: str) -> None:
    """Replace or delete the object "name" with this conditional method of the store."""
    seen = store.head("name")
    if method == "replace":
        store.replace(seen, b"ours")
    else:
        store.delete_if_unchanged(seen)


@pytest.mark.parametrize("method", ["replace", "delete_if_unchanged"])
def test_replacing_or_deleting_a_file_locked_by_another_program_raises_object_changed(
    store: Store, tmp_path: Path, method: str
) -> None:
    """The folder store's conditional replace and delete need the file's flock. The file is unchanged."""
    store.create("name", b"first")
    with (tmp_path / "name").open("rb") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        with pytest.raises(ObjectChangedError):
            change(store, method)
    assert read(store, "name") == b"first"


def test_a_conditional_delete_fails_if_the_file_is_replaced_just_before_the_lock(
    store: Store, tmp_path: Path
) -> None:
    """The folder store's flock is then held on the old file, and the new file must be kept."""
    store.create("name", b"first")
    seen = store.head("name")
    (tmp_path / "new").write_bytes(b"other")
    replacing = opened(tmp_path, flock=locking_after(lambda: (tmp_path / "new").rename(tmp_path / "name")))
    with pytest.raises(ObjectChangedError):
        replacing.delete_if_unchanged(seen)
    assert read(store, "name") == b"other"


def test_a_name_that_only_starts_like_a_partial_file_is_listed_and_not_swept(store: Store) -> None:
    store.put(f"{LEFT_OVER}.txt", blocks(1))
    assert (keys(store), store.sweep("")) == ([f"{LEFT_OVER}.txt"], 0)
