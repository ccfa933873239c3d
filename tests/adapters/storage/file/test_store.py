"""Details of the folder store: fsync, links, permissions and full disks."""

import errno
import fcntl
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from functools import partial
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
    """An empty target folder inside `tmp_path`, so that tests can also put files outside it."""
    inside = tmp_path / "target"
    inside.mkdir()
    return inside


@pytest.fixture
def store(folder: Path) -> Store:
    """A store on the target folder."""
    return open_store(Target(provider=Provider.FILE, path=str(folder)), {})


def calls_of(folder: Path, act: Callable[[], object]) -> list[str]:
    """Run `act`, and return the system calls that change or sync the disk, in order.

    An fsync comes with the path that its file or folder has below `folder` afterwards.
    """
    seen: list[str | int] = []
    fsync = os.fsync

    def record_inode(descriptor: int) -> None:
        seen.append(os.fstat(descriptor).st_ino)
        fsync(descriptor)

    def watch(_frame: FrameType, event: str, function: Any) -> None:
        if event == "c_call" and function in (os.mkdir, os.rename, os.link, os.unlink):
            seen.append(function.__name__)

    before = sys.getprofile()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", record_inode)
        sys.setprofile(watch)
        try:
            act()
        finally:
            sys.setprofile(before)
    paths = {path.stat().st_ino: path.relative_to(folder) for path in (folder, *folder.rglob("*"))}
    return [call if isinstance(call, str) else f"fsync {paths.get(call)}" for call in seen]


def test_writes_and_deletes_fsync_new_folders_the_file_and_its_folder_in_order(
    store: Store, folder: Path
) -> None:
    """A folder store syncs each new folder's parent, the file before its rename or link, then its folder."""
    calls = partial(calls_of, folder)
    made = ["mkdir", "fsync .", "mkdir", "fsync a"]
    assert calls(lambda: store.put("a/b/c", blocks(2))) == [*made, "fsync a/b/c", "rename", "fsync a/b"]
    assert calls(lambda: store.put("a/b/d", blocks(2))) == ["fsync a/b/d", "rename", "fsync a/b"]
    assert calls(lambda: store.create("a/b/e", b"x")) == ["fsync a/b/e", "link", "unlink", "fsync a/b"]
    assert calls(lambda: store.replace(store.head("a/b/e"), b"y")) == ["fsync a/b/e", "rename", "fsync a/b"]
    assert calls(lambda: store.delete("a/b/e")) == ["unlink", "fsync a/b"]
    assert calls(lambda: store.delete_if_unchanged(store.head("a/b/d"))) == ["unlink", "fsync a/b"]
    assert calls(lambda: store.delete_many(["a/b/c"])) == ["unlink", "fsync a/b"]


def test_an_upload_in_progress_is_one_hidden_file_that_gets_its_name_at_the_end(
    store: Store, folder: Path
) -> None:
    def source() -> Iterator[bytes]:
        for block in blocks(3):
            yield block
            found = [path.name for path in folder.rglob("*") if path.is_file()]
            assert len(found) == 1
            assert found[0].startswith(".bao-backup-")

    store.put(KEY, source())
    assert [path.name for path in folder.rglob("*") if path.is_file()] == [KEY.rsplit("/", 1)[1]]


def test_new_folders_get_mode_750_and_files_640_even_with_umask_0(store: Store, folder: Path) -> None:
    """They are created by a folder store's `put` and `create`."""
    before = os.umask(0)
    try:
        store.put("a/b", blocks(1))
        store.create("a/c", b"x")
    finally:
        os.umask(before)
    assert [path.stat().st_mode & 0o777 for path in (folder / "a", folder / "a/b", folder / "a/c")] == [
        *(0o750, 0o640, 0o640),
    ]


def test_a_missing_target_folder_raises_bucket_not_found_and_is_not_created(
    store: Store, folder: Path
) -> None:
    """A missing folder may be an unmounted volume."""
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


def test_reading_deleting_or_sweeping_a_missing_key_creates_no_folders(store: Store, folder: Path) -> None:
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
def test_without_flock_support_writes_work_but_a_sweep_keeps_partial_files(folder: Path, number: int) -> None:
    """Without locks, a sweep cannot tell whether a file's writer is still running."""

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


def test_an_io_error_from_flock_fails_the_upload(folder: Path) -> None:
    """A disk error must not be mistaken for missing lock support."""

    def fail(_file: int, _operation: int) -> None:
        raise OSError(errno.EIO, "input/output error")

    store = FolderStore(str(folder), calls=SystemCalls(flock=fail))
    with pytest.raises(StorageError):
        store.put(KEY, blocks(1))
    assert keys(store) == []


def test_a_relative_target_path_is_refused() -> None:
    """Opening a folder store with such a path raises ConfigurationError."""
    with pytest.raises(ConfigurationError):
        open_store(Target(provider=Provider.FILE, path="backups"), {})


@pytest.mark.parametrize("key", ["link/file", "link/deeper/file"])
def test_a_symlinked_folder_is_not_followed_by_writes_reads_listings_or_deletes(
    store: Store, folder: Path, key: str
) -> None:
    """The link is inside a folder store, and points to a folder outside it."""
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
        lambda: keys(store, key.rpartition("/")[0]),
        lambda: store.sweep("link"),
    ):
        with pytest.raises(StorageError) as raised:
            act()
        assert raised.type is StorageError
    assert keys(store) == []
    assert sorted(path.name for path in outside.rglob("*")) == ["deeper", "file", "file"]


BACKUP = "default/prod/2026-11-22T02-00-00Z-5c7ad90e.snap"


@pytest.mark.parametrize("linked", ["default", "default/prod"])
def test_backups_behind_a_link_fail_a_listing_instead_of_being_absent(
    store: Store, folder: Path, linked: str
) -> None:
    store.create(BACKUP, b"x")
    outside = (folder / linked).rename(folder.parent / "outside")
    (folder / linked).symlink_to(outside)
    for prefix in ("", "default/prod"):
        with pytest.raises(StorageError):
            keys(store, prefix)
    outside.rename(folder.parent / "unmounted")
    with pytest.raises(StorageError):
        keys(store, "default/prod")


def test_links_that_stand_for_no_clusters_folder_do_not_fail_a_listing(store: Store, folder: Path) -> None:
    store.create(BACKUP, b"x")
    archive = shutil.copytree(folder / "default/prod", folder.parent / "archive")
    (folder.parent / "unrelated").mkdir()
    (folder / "default/prod/archive").symlink_to(archive)
    (folder / "default/prod/latest").symlink_to("deleted.snap")
    (folder / "current").symlink_to("default/prod")
    (folder / "unrelated").symlink_to(folder.parent / "unrelated")
    (folder / "loop").symlink_to("loop")
    assert keys(store) == keys(store, "default/prod") == [BACKUP]


def test_a_symlinked_file_is_not_read_and_a_put_replaces_the_link_not_its_target(
    store: Store, folder: Path
) -> None:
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
def test_named_pipes_and_non_utf8_names_are_not_listed_and_a_pipe_reads_as_missing(
    store: Store, folder: Path
) -> None:
    """Reading the pipe must not block."""
    os.mkfifo(folder / "pipe")
    (folder / os.fsdecode(b"not\xfftext")).touch()
    (folder / "file").touch()
    assert keys(store) == ["file"]
    with pytest.raises(ObjectNotFoundError):
        next(store.get("pipe"))


def test_writing_fails_and_changes_nothing_if_a_file_and_a_folder_would_share_a_path(store: Store) -> None:
    """A folder store holds a/b, so the keys a and a/b/c cannot be written."""
    store.create("a/b", b"x")
    for key in ("a", "a/b/c"):
        with pytest.raises(StorageError):
            store.put(key, blocks(1))
        with pytest.raises(StorageError):
            store.create(key, b"y")
    assert (keys(store), read(store, "a/b")) == (["a/b"], b"x")


def test_a_key_named_like_a_partial_file_is_refused(store: Store) -> None:
    """The folder store reserves such names for its unfinished uploads."""
    with pytest.raises(ConfigurationError):
        store.put("a/.bao-backup-0123456789abcdef.partial", blocks(1))


def test_a_file_truncated_during_a_read_raises_a_storage_error(store: Store, folder: Path) -> None:
    store.put(KEY, blocks(3))
    chunks = store.get(KEY)
    next(chunks)
    os.truncate(folder / KEY, MIB)
    with pytest.raises(StorageError):
        b"".join(chunks)


def test_a_file_replaced_during_a_read_is_read_whole_and_its_old_etag_then_fails(store: Store) -> None:
    """The running read returns the old content. The next read with that ETag raises ObjectChangedError."""
    etag = store.put(KEY, blocks(3, seed=1)).etag
    chunks = store.get(KEY, etag=etag)
    first = next(chunks)
    store.put(KEY, blocks(3, seed=2))
    assert b"".join([first, *chunks]) == b"".join(blocks(3, seed=1))
    with pytest.raises(ObjectChangedError):
        next(store.get(KEY, etag=etag))


#: Reason -> the errno values that map to it, following errno(3). All others are StorageFailed.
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
def test_each_errno_maps_to_its_reason_with_the_path_and_the_systems_message(number: int) -> None:
    """The folder store translates an OSError in this way. An errno without a reason is StorageFailed."""
    with pytest.raises(StorageError) as raised, Disk("/target").translate_errors("write", "key"):
        raise OSError(number, os.strerror(number))
    expected = next((reason for reason, numbers in REASONS.items() if number in numbers), "StorageFailed")
    assert raised.value.reason == expected
    assert raised.value.doing == "write file:///target/key"
    assert os.strerror(number) in raised.value.details


def test_an_upload_succeeds_if_a_sweep_locks_and_removes_its_new_partial_file(
    store: Store, folder: Path
) -> None:
    """The sweep of a folder store takes the lock between the file's creation and the writer's own flock."""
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
def test_a_full_disk_raises_storage_full_and_the_partial_file_is_removed(folder: Path) -> None:
    """A smaller file can be written afterwards."""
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
    """A target folder with an unreadable `lost+found`, accessed as an ordinary user."""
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


def test_listing_the_target_skips_an_unreadable_lost_and_found_folder(shared: Path) -> None:
    """Listing `lost+found` itself fails."""
    store = open_store(Target(provider=Provider.FILE, path=str(shared)), {})
    assert list(store.list("")) == []
    with pytest.raises(StorageError, match=r"lost\+found"):
        list(store.list("lost+found"))


def test_listing_succeeds_with_folders_nested_deeper_than_the_recursion_limit(
    store: Store, folder: Path
) -> None:
    place = os.open(folder, os.O_RDONLY)
    for _ in range(1200):
        os.mkdir("d", dir_fd=place)
        place, above = os.open("d", os.O_RDONLY, dir_fd=place), place
        os.close(above)
    os.close(place)
    try:
        assert list(store.list("")) == []
    finally:
        subprocess.run(["rm", "-rf", folder / "d"], check=True)  # too deep for shutil.rmtree


@pytest.mark.parametrize("number", [errno.EPERM, errno.ENOTSUP, errno.ENOSYS, errno.EMLINK])
def test_without_hard_links_create_refuses_an_existing_key_but_is_not_conditional(
    tmp_path: Path, number: int
) -> None:
    """The folder store can only check for the file first, so it reports `conditional` as False."""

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
    """Open a store with requireMount on this path."""
    return open_store(Target(provider=Provider.FILE, path=str(path), require_mount=True), {})


@pytest.mark.parametrize("act", ["create", "put", "list", "head", "delete", "sweep", "describe"])
def test_with_require_mount_operations_on_a_plain_folder_fail_and_write_nothing(
    folder: Path, act: str
) -> None:
    """An unmounted disk leaves a plain folder behind."""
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
def test_require_mount_accepts_a_mount_point_but_not_a_folder_below_it() -> None:
    with tempfile.TemporaryDirectory(dir="/dev/shm") as below:
        name = Path(below).name
        store = mounted(Path("/dev/shm"))
        store.create(f"{name}/key", b"x")
        assert read(store, f"{name}/key") == b"x"
        with pytest.raises(BucketNotFoundError):
            mounted(Path(below)).head("key")
