"""Details of the folder store: syncing, links, rights, and full disks."""

from __future__ import annotations

import errno
import fcntl
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import FrameType
from typing import Any

import pytest
from msgspec.structs import replace
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read

from bao_backup.adapters.storage import open_store
from bao_backup.adapters.storage.file.disk import Disk
from bao_backup.adapters.storage.file.partial_file import SystemCalls
from bao_backup.adapters.storage.file.store import FolderStore
from bao_backup.core.documents.target import Target
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.storage import (
    BucketNotFoundError,
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.storage.providers import Provider
from bao_backup.ports import Store


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """The target, with another file in it."""
    inside = tmp_path / "target"
    inside.mkdir()
    return inside


@pytest.fixture
def store(folder: Path) -> Store:
    """The folder, opened."""
    return open_store(Target(provider=Provider.FILE, path=str(folder)), {})


def calls_of(names: set[str], act: Any) -> list[str]:
    """Which of the functions of `os` are called, in order."""
    seen: list[str] = []

    def watch(_frame: FrameType, event: str, function: Any) -> None:
        name = getattr(function, "__name__", "")
        if event == "c_call" and name in names and getattr(function, "__module__", "") == "posix":
            seen.append(name)

    before = sys.getprofile()
    sys.setprofile(watch)
    try:
        act()
    finally:
        sys.setprofile(before)
    return seen


def test_synced(store: Store) -> None:
    """New folders, the file, and its folder after the renaming are synced, in this order."""
    watched = {"mkdir", "fsync", "rename", "link", "unlink"}
    made = ["mkdir", "fsync"] * 2
    assert calls_of(watched, lambda: store.put("a/b/c", blocks(2))) == [*made, "fsync", "rename", "fsync"]
    assert calls_of(watched, lambda: store.put("a/b/d", blocks(2))) == ["fsync", "rename", "fsync"]
    assert calls_of(watched, lambda: store.create("a/b/e", b"x")) == ["fsync", "link", "unlink", "fsync"]
    assert calls_of(watched, lambda: store.delete("a/b/e")) == ["unlink", "fsync"]


def test_under_way(store: Store, folder: Path) -> None:
    """During a write there is one hidden file, and no file with the object's name."""

    def source() -> Iterator[bytes]:
        for block in blocks(3):
            yield block
            found = [path.name for path in folder.rglob("*") if path.is_file()]
            assert len(found) == 1
            assert found[0].startswith(".bao-backup-")

    store.put(KEY, source())
    assert [path.name for path in folder.rglob("*") if path.is_file()] == [KEY.rsplit("/", 1)[1]]


def test_modes(store: Store, folder: Path) -> None:
    """Files and folders are for the owner and the group at most."""
    before = os.umask(0)
    try:
        store.put("a/b", blocks(1))
        store.create("a/c", b"x")
    finally:
        os.umask(before)
    assert [path.stat().st_mode & 0o777 for path in (folder / "a", folder / "a/b", folder / "a/c")] == [
        *(0o750, 0o640, 0o640),
    ]


def test_folder_missing(store: Store, folder: Path) -> None:
    """A missing folder (an unmounted volume) is an error, and is never created."""
    folder.rmdir()
    for act in (
        lambda: store.put(KEY, blocks(1)),
        lambda: store.create(KEY, b"x"),
        lambda: next(store.get(KEY)),
        lambda: store.head(KEY),
        lambda: keys(store),
        lambda: store.delete(KEY),
        lambda: store.sweep(""),
    ):
        with pytest.raises(BucketNotFoundError):
            act()
    assert not folder.exists()


def test_what_is_not_there_makes_no_folders(store: Store, folder: Path) -> None:
    """Reading, deleting and sweeping create nothing."""
    seen = store.put("other", blocks(1))
    for act in (
        lambda: next(store.get(KEY)),
        lambda: store.head(KEY),
        lambda: store.replace(replace(seen, key=KEY), b"x"),
    ):
        with pytest.raises((ObjectNotFoundError, ObjectChangedError)):
            act()
    store.delete(KEY)
    store.delete_if_unchanged(replace(seen, key=KEY))
    assert store.delete_many([KEY]) == {}
    assert (keys(store, KEY), store.sweep(KEY)) == ([], 0)
    assert [path.name for path in folder.iterdir()] == ["other"]


@pytest.mark.parametrize("number", [errno.ENOLCK, errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL])
def test_a_file_system_without_locks(folder: Path, number: int) -> None:
    """It works for backups, but nothing is swept, because living writers are unknown."""

    def refuse(_file: int, _operation: int) -> None:
        raise OSError(number, os.strerror(number))

    store = FolderStore(str(folder), calls=SystemCalls(flock=refuse))
    receipt = f"{KEY}.json"
    store.put(KEY, blocks(2))
    store.create(receipt, b"first")
    store.replace(store.head(receipt), b"second")
    assert (len(read(store, KEY)), read(store, receipt)) == (2 * MIB, b"second")
    store.delete_if_unchanged(store.head(receipt))
    unfinished = folder / ".bao-backup-0123456789abcdef.partial"
    unfinished.write_bytes(b"half")
    assert (keys(store), store.sweep(""), unfinished.exists()) == ([KEY], 0, True)


def test_a_lock_that_fails_for_another_reason(folder: Path) -> None:
    """An error of the disk does not count as missing support for locks."""

    def fail(_file: int, _operation: int) -> None:
        raise OSError(errno.EIO, "input/output error")

    store = FolderStore(str(folder), calls=SystemCalls(flock=fail))
    with pytest.raises(StorageError):
        store.put(KEY, blocks(1))
    assert keys(store) == []


def test_relative_path() -> None:
    """A relative path is refused."""
    with pytest.raises(ConfigurationError):
        open_store(Target(provider=Provider.FILE, path="backups"), {})


@pytest.mark.parametrize("key", ["link/file", "link/deeper/file"])
def test_linked_folder(store: Store, folder: Path, key: str) -> None:
    """A link in the folder leads nowhere: not in writing, reading, listing or deleting."""
    outside = folder.parent / "outside"
    (outside / "deeper").mkdir(parents=True)
    for secret in (outside / "file", outside / "deeper" / "file"):
        secret.write_text("secret")
    (folder / "link").symlink_to(outside)
    for act in (
        lambda: store.put(key, blocks(1)),
        lambda: store.create(f"{key}.new", b"x"),
        lambda: next(store.get(key)),
        lambda: store.head(key),
        lambda: store.delete(key),
    ):
        with pytest.raises(StorageError):
            act()
    assert keys(store) == keys(store, "link") == []
    assert store.sweep("link") == 0
    assert sorted(path.name for path in outside.rglob("*")) == ["deeper", "file", "file"]


def test_linked_file(store: Store, folder: Path) -> None:
    """A symbolic link is not read. A put replaces it, and does not change its target."""
    outside = folder.parent / "outside"
    outside.write_text("secret")
    (folder / "name").symlink_to(outside)
    with pytest.raises(StorageError):
        next(store.get("name"))
    with pytest.raises(ObjectNotFoundError):
        store.head("name")
    store.put("name", iter([b"ours"]))
    assert (read(store, "name"), outside.read_text()) == (b"ours", "secret")


@pytest.mark.system  # macOS refuses a name that is not UTF-8
def test_other_things(store: Store, folder: Path) -> None:
    """Named pipes and invalid names are not objects, and block nothing."""
    os.mkfifo(folder / "pipe")
    (folder / os.fsdecode(b"not\xfftext")).touch()
    (folder / "file").touch()
    assert keys(store) == ["file"]
    with pytest.raises(ObjectNotFoundError):
        next(store.get("pipe"))


def test_file_in_the_way(store: Store) -> None:
    """A file instead of a folder, or the reverse, is an error that changes nothing."""
    store.create("a/b", b"x")
    for key in ("a", "a/b/c"):
        with pytest.raises(StorageError):
            store.put(key, blocks(1))
        with pytest.raises(StorageError):
            store.create(key, b"y")
    assert (keys(store), read(store, "a/b")) == (["a/b"], b"x")


def test_partial_name(store: Store) -> None:
    """The name of a partial file is not a valid key."""
    with pytest.raises(ConfigurationError):
        store.put("a/.bao-backup-0123456789abcdef.partial", blocks(1))


def test_shortened(store: Store, folder: Path) -> None:
    """A file that gets shorter while it is read is noticed."""
    store.put(KEY, blocks(3))
    chunks = store.get(KEY)
    next(chunks)
    os.truncate(folder / KEY, MIB)
    with pytest.raises(StorageError):
        b"".join(chunks)


def test_replaced(store: Store) -> None:
    """A file that is replaced while it is read is read to its end, and the next read notices."""
    etag = store.put(KEY, blocks(3, seed=1)).etag
    chunks = store.get(KEY, etag=etag)
    first = next(chunks)
    store.put(KEY, blocks(3, seed=2))
    assert b"".join([first, *chunks]) == b"".join(blocks(3, seed=1))
    with pytest.raises(ObjectChangedError):
        next(store.get(KEY, etag=etag))


#: The reason for each error of the system that has one of its own, by what errno(3) says of it.
REASONS = {
    "StorageFull": {errno.ENOSPC, errno.EFBIG},
    "StorageQuotaReached": {errno.EDQUOT},
    "StorageDenied": {errno.EACCES, errno.EPERM, errno.EROFS},
    "ObjectNotFound": {errno.ENOENT},
    "ObjectExists": {errno.EEXIST},
    "StorageUnavailable": {
        *(errno.ESTALE, errno.ETIMEDOUT, errno.EHOSTDOWN, errno.EHOSTUNREACH, errno.ENOTCONN),
        *(errno.EMFILE, errno.ENFILE),
    },
}


@pytest.mark.parametrize("number", sorted(errno.errorcode))
def test_system_errors(number: int) -> None:
    """Each error of the system is translated, with path, reason and the system's text."""
    with pytest.raises(StorageError) as raised, Disk("/target").translate_errors("write", "key"):
        raise OSError(number, os.strerror(number))
    expected = next((reason for reason, numbers in REASONS.items() if number in numbers), "StorageFailed")
    assert raised.value.reason == expected
    assert raised.value.doing == "write file:///target/key"
    assert os.strerror(number) in raised.value.details


def test_a_sweep_between_name_and_lock(store: Store, folder: Path) -> None:
    """A sweep that locks a new file removes only this file, and the upload continues."""
    locked: list[tuple[Path, int]] = []

    def be_faster(_frame: FrameType, event: str, function: Any) -> None:
        if event == "c_call" and getattr(function, "__name__", "") == "flock" and not locked:
            (path,) = folder.rglob(".bao-backup-*.partial")
            locked.append((path, os.open(path, os.O_RDWR)))
            fcntl.flock(locked[0][1], fcntl.LOCK_EX | fcntl.LOCK_NB)

    def chunks() -> Iterator[bytes]:
        sys.setprofile(before)
        path, file = locked[0]
        path.unlink()
        os.close(file)
        yield b"whole"

    before = sys.getprofile()
    sys.setprofile(be_faster)
    try:
        store.put(KEY, chunks())
    finally:
        sys.setprofile(before)
    assert read(store) == b"whole"
    assert keys(store) == [KEY]


FULL_DISK = """
import sys
import tempfile
from bao_backup.adapters.storage import open_store
from bao_backup.core.documents.target import (Target)
from bao_backup.core.storage.providers import Provider
from bao_backup.core.errors.storage import StorageFullError
store = open_store(Target(provider=Provider.FILE, path=sys.argv[1]), {})
closed = []
def source():
    try:
        for _ in range(20):
            yield bytes(1 << 20)
    finally:
        closed.append(True)
for attempt in (1, 2):
    try:
        store.put("a/b", source())
    except StorageFullError:
        print("full")
print(len(closed), [stored.key for stored in store.list("")], store.sweep(""))
store.put("a/b", iter([b"small"]))
print([stored.size for stored in store.list("")])
"""


@pytest.mark.system
def test_disk_full(folder: Path) -> None:
    """A full disk has its own error, the incomplete file is removed, and smaller files can be written."""
    script = 'mount -t tmpfs -o size=8m tmpfs "$1" && exec "$2" -c "$3" "$1"'
    done = subprocess.run(
        ["unshare", "-rm", "sh", "-c", script, "sh", str(folder), sys.executable, FULL_DISK],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
    )
    if "unshare:" in done.stderr or "mount:" in done.stderr:
        pytest.skip(f"no namespace for a small disk here: {done.stderr.strip()}")
    assert done.stdout.splitlines() == ["full", "full", "2 [] 0", "[5]"], done.stderr


@pytest.fixture
def shared() -> Iterator[Path]:
    """A target that an ordinary user can read, with the system's `lost+found`."""
    with tempfile.TemporaryDirectory() as place:
        folder = Path(place)
        folder.chmod(0o755)
        (folder / "lost+found").mkdir(mode=0)
        user = os.geteuid()
        if user == 0:
            os.seteuid(65534)  # the superuser may read everything
        try:
            yield folder
        finally:
            os.seteuid(user)
            (folder / "lost+found").chmod(0o700)


def test_a_folder_of_the_system_is_passed_over(shared: Path) -> None:
    """Listing does not need the right to read `lost+found`."""
    store = open_store(Target(provider=Provider.FILE, path=str(shared)), {})
    assert list(store.list("")) == []
    with pytest.raises(StorageError, match=r"lost\+found"):
        list(store.list("lost+found"))


def test_deep_folders(store: Store, folder: Path) -> None:
    """Folders may be nested more deeply than Python's recursion limit."""
    place = os.open(folder, os.O_RDONLY)
    for _ in range(1200):
        os.mkdir("d", dir_fd=place)
        place, above = os.open("d", os.O_RDONLY, dir_fd=place), place
        os.close(above)
    os.close(place)
    try:
        assert list(store.list("")) == []
    finally:
        subprocess.run(["rm", "-rf", folder / "d"], check=True)  # it is too deep for Python's own


@pytest.mark.parametrize("number", [errno.EPERM, errno.ENOTSUP, errno.ENOSYS, errno.EMLINK])
def test_without_hard_links(tmp_path: Path, number: int) -> None:
    """On a file system without hard links an object is looked for first, and that limit is known."""

    def refuse(*_names: object, **_folders: object) -> None:
        raise OSError(number, os.strerror(number))

    store = FolderStore(str(tmp_path), calls=SystemCalls(link=refuse))
    store.create("a/b", b"first")
    assert not store.conditional
    with pytest.raises(ObjectExistsError):
        store.create("a/b", b"second")
    assert b"".join(store.get("a/b")) == b"first"
    assert [path.name for path in (tmp_path / "a").iterdir()] == ["b"]


# --- disks that are not mounted ----------------------------------------------------------------


def mounted(path: Path) -> Store:
    """A folder that requires a mounted disk."""
    return open_store(Target(provider=Provider.FILE, path=str(path), require_mount=True), {})


@pytest.mark.parametrize("act", ["create", "put", "list", "head", "delete", "sweep", "describe"])
def test_nothing_is_done_without_the_disk(folder: Path, act: str) -> None:
    """With requireMount, a plain folder is refused, because an unmounted disk leaves one."""
    store = mounted(folder)
    acts = {
        "create": lambda: store.create(KEY, b"x"),
        "put": lambda: store.put(KEY, blocks(1)),
        "list": lambda: keys(store),
        "head": lambda: store.head(KEY),
        "delete": lambda: store.delete(KEY),
        "sweep": lambda: store.sweep(""),
        "describe": store.describe,
    }
    with pytest.raises(BucketNotFoundError, match="is not a mount point"):
        acts[act]()
    assert list(folder.iterdir()) == []


@pytest.mark.system
@pytest.mark.skipif(not os.path.ismount("/dev/shm"), reason="no file system is mounted at /dev/shm")
def test_a_mounted_disk_is_a_store() -> None:
    """The mount point itself, and no folder below it."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as below:
        name = Path(below).name
        store = mounted(Path("/dev/shm"))
        store.create(f"{name}/key", b"x")
        assert read(store, f"{name}/key") == b"x"
        with pytest.raises(BucketNotFoundError):
            mounted(Path(below)).head("key")
