"""Backups to a folder whose disk is full, missing or read-only."""

import os
import resource
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.servers.places import FolderPlace, assert_backup, assert_failed, assert_untouched
from tests.servers.program import FILLED, Site

pytestmark = pytest.mark.servers

NO_RIGHT = "no right to mount a small disk; a limit of the file's size stands for it"
#: A wrapper that limits the size of written files to its first argument, and then executes the rest.
LIMITED = (
    "import os, resource, sys; size = int(sys.argv[1]);"
    " resource.setrlimit(resource.RLIMIT_FSIZE, (size, size)); os.execv(sys.argv[2], sys.argv[2:])"
)


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[FolderPlace]:
    """A target on a separate file system that has room for half a snapshot."""
    if os.geteuid() != 0 or shutil.which("mount") is None:
        pytest.skip(NO_RIGHT)
    folder = tmp_path / "disk"
    folder.mkdir()
    options = f"size={FILLED // 2}"
    command = ["mount", "-t", "tmpfs", "-o", options, "none", str(folder)]
    if subprocess.run(command, check=False, capture_output=True).returncode != 0:
        pytest.skip(NO_RIGHT)
    yield FolderPlace(folder)
    subprocess.run(["umount", str(folder)], check=True)


def remount(disk: FolderPlace, options: str) -> None:
    """Remount the disk with these options."""
    subprocess.run(["mount", "-o", f"remount,{options}", str(disk.path)], check=True)


def test_a_full_disk_exits_5_with_storage_full_and_frees_the_partial_file(
    full_openbao: RaftCluster, site: Site, small_disk: FolderPlace
) -> None:
    """The backup to a folder on that disk is not retried. The next one succeeds once the disk is larger."""
    site.describe("full", full_openbao, small_disk.target(site))
    ended = site.begin_job(site.job("full")).wait()
    assert "no space left" in assert_failed(ended, 5, "StorageFull")
    assert ended.result["tries"] == 1
    assert_untouched(small_disk)
    assert shutil.disk_usage(small_disk.path).used < 1 << 20
    remount(small_disk, f"size={4 * FILLED}")
    assert_backup(small_disk, site.begin_job(site.job("full")).wait())


def test_a_file_size_limit_exits_5_with_storage_full_and_leaves_no_file(
    full_openbao: RaftCluster, site: Site, in_folder: FolderPlace
) -> None:
    """The kernel refuses a write in the middle of a backup to a folder, as it does for a quota."""
    assert resource.getrlimit(resource.RLIMIT_FSIZE)[1] in (resource.RLIM_INFINITY, -1)
    site.describe("limited", full_openbao, in_folder.target(site))
    limited = [sys.executable, "-c", LIMITED, str(FILLED // 2)]
    ended = site.begin_job(site.job("limited"), inside=limited).wait()
    assert_failed(ended, 5, "StorageFull")
    assert_untouched(in_folder)
    assert_backup(in_folder, site.begin_job(site.job("limited")).wait())


def test_backup_to_a_missing_target_folder_exits_5_and_does_not_create_it(
    full_openbao: RaftCluster, site: Site, tmp_path: Path
) -> None:
    """The folder may be a volume that is not mounted."""
    place = FolderPlace(tmp_path / "not-mounted")
    site.describe("missing", full_openbao, place.target(site))
    ended = site.begin_job(site.job("missing")).wait()
    assert_failed(ended, 5, "BucketNotFound")
    assert not place.path.exists()


def test_backup_to_a_read_only_disk_exits_5_with_storage_denied_until_it_is_writable(
    full_openbao: RaftCluster, site: Site, small_disk: FolderPlace
) -> None:
    remount(small_disk, f"ro,size={4 * FILLED}")
    site.describe("denied", full_openbao, small_disk.target(site))
    ended = site.begin_job(site.job("denied")).wait()
    assert "read-only" in assert_failed(ended, 5, "StorageDenied")
    remount(small_disk, "rw")
    assert_untouched(small_disk)
    assert_backup(small_disk, site.begin_job(site.job("denied")).wait())


def test_backup_files_grant_no_permissions_beyond_their_owner_and_group(
    full_openbao: RaftCluster, site: Site, in_folder: FolderPlace
) -> None:
    site.describe("private", full_openbao, in_folder.target(site))
    assert_backup(in_folder, site.begin_job(site.job("private")).wait())
    for name in in_folder.visible():
        assert (in_folder.path / name).stat().st_mode & 0o007 == 0
