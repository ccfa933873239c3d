"""Reading a local snapshot file through the same interface as an object in a store."""

import os
from pathlib import Path

import pytest

from bao_backup.adapters.snapshot_file import CHUNK_BYTES, SnapshotFile
from bao_backup.core.errors.storage import ObjectChangedError, ObjectNotFoundError, StorageError

BODY = os.urandom(2 * CHUNK_BYTES + 7)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """A file of a bit more than two chunks."""
    file = tmp_path / "x.snap"
    file.write_bytes(BODY)
    return file


def test_a_snapshot_file_is_listed_with_its_size_and_read_in_chunks(path: Path) -> None:
    file = SnapshotFile(path)
    stored = file.head(str(path))
    assert (stored.key, stored.size) == (str(path), len(BODY))
    chunks = list(file.get(str(path), etag=stored.etag))
    assert [len(chunk) for chunk in chunks] == [CHUNK_BYTES, CHUNK_BYTES, 7]
    assert b"".join(chunks) == BODY
    assert list(file.list("")) == [stored]
    assert list(file.list(str(path.parent))) == [stored]
    assert list(file.list("elsewhere")) == []


def test_head_and_get_of_another_key_raise_not_found(path: Path) -> None:
    """A local snapshot file acts as a store with one object.

    Callers also look for others, such as a receipt.
    """
    file = SnapshotFile(path)
    for request in (lambda: file.head("y"), lambda: list(file.get(f"{path}.json"))):
        with pytest.raises(ObjectNotFoundError):
            request()


def test_reading_a_file_that_was_appended_to_or_replaced_raises_object_changed(path: Path) -> None:
    """A local snapshot file is checked for changes before its first byte is read, and after its last."""
    file = SnapshotFile(path)
    etag = file.head(str(path)).etag
    chunks = file.get(str(path), etag=etag)
    assert next(chunks) == BODY[:CHUNK_BYTES]
    with path.open("ab") as out:
        out.write(b"more")
    with pytest.raises(ObjectChangedError):
        list(chunks)

    replaced = path.with_name("new")
    replaced.write_bytes(BODY)
    replaced.replace(path)
    with pytest.raises(ObjectChangedError):
        next(file.get(str(path), etag=etag))


def test_a_missing_snapshot_file_or_a_directory_in_its_place_fails_with_the_cause(tmp_path: Path) -> None:
    missing = SnapshotFile(tmp_path / "none")
    with pytest.raises(ObjectNotFoundError, match="no such file"):
        missing.head(str(tmp_path / "none"))
    with pytest.raises(StorageError, match="is a directory"):
        list(SnapshotFile(tmp_path).get(str(tmp_path)))


def test_a_pipe_directory_or_device_is_refused_as_not_a_regular_file(tmp_path: Path) -> None:
    """Each is given as a local snapshot file. A pipe can be read only once, and opening one may block."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    for other in (pipe, tmp_path, Path(os.devnull)):
        with pytest.raises(StorageError, match="not a regular file"):
            SnapshotFile(other).head(str(other))


def test_a_symlink_is_followed_and_retargeting_it_raises_object_changed(path: Path, tmp_path: Path) -> None:
    """The link is given as a local snapshot file, and is retargeted between two reads."""
    link, other = tmp_path / "link.snap", tmp_path / "other.snap"
    link.symlink_to(path)
    file = SnapshotFile(link)
    stored = file.head(str(link))
    assert b"".join(file.get(str(link), etag=stored.etag)) == BODY
    other.write_bytes(BODY)
    link.unlink()
    link.symlink_to(other)
    with pytest.raises(ObjectChangedError):
        list(file.get(str(link), etag=stored.etag))
