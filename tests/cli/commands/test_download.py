"""`download`: writes a backup to a file, completely or not at all."""

import os
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.cli.commands.test_verify import flip
from tests.cli.conftest import Command
from tests.cli.world import World


def files_of(folder: Path) -> set[str]:
    """Return all names in a folder, including hidden ones."""
    return set(os.listdir(folder))


@pytest.fixture
def place(tmp_path: Path) -> Path:
    """An empty folder."""
    folder = tmp_path / "place"
    folder.mkdir()
    return folder


def test_download_writes_the_backups_bytes_to_a_file_that_only_its_owner_can_read(
    command: Command, world: World, place: Path
) -> None:
    key = world.add(0)
    answer = command("download", "latest", str(place / "a.snap"))
    assert answer.code == 0
    assert answer.out.splitlines()[0] == str(place / "a.snap")
    assert (place / "a.snap").read_bytes() == (world.target / key).read_bytes()
    assert stat.S_IMODE((place / "a.snap").stat().st_mode) == 0o600
    assert files_of(place) == {"a.snap"}


def test_a_backup_without_a_receipt_is_downloaded_with_a_note_on_the_weaker_check(
    command: Command, world: World, place: Path
) -> None:
    """Only the snapshot's internal checksums can be verified."""
    name = Path(world.add(0, proven=False)).name
    answer = command("download", name, str(place / "a.snap"))
    assert answer.code == 0
    assert "has no receipt: verified against its internal checksums only" in answer.err


@pytest.mark.parametrize("place_of_fault", [-20, 200])
def test_download_of_a_corrupt_backup_exits_6_and_leaves_no_file(
    command: Command, world: World, place: Path, place_of_fault: int
) -> None:
    flip(world.target / world.add(0), place_of_fault)
    answer = command("download", "latest", str(place / "a.snap"))
    assert (answer.code, answer.out) == (6, "")
    assert "do not restore this backup" in answer.error_line
    assert files_of(place) == set()


def test_download_replaces_an_existing_file_only_with_overwrite_and_an_intact_backup(
    command: Command, world: World, place: Path
) -> None:
    key = world.add(0)
    file = place / "a.snap"
    file.write_text("mine")
    answer = command("download", "latest", str(file))
    assert (answer.code, file.read_text()) == (1, "mine")
    assert "the file already exists; choose another name, or use --overwrite" in answer.error_line
    flip(world.target / key, -20)
    assert command("download", "latest", str(file), "--overwrite").code == 6
    assert file.read_text() == "mine"
    flip(world.target / key, -20)
    assert command("download", key, str(file), "--overwrite").code == 0
    assert file.read_bytes() == (world.target / key).read_bytes()
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


def test_download_refuses_a_dangling_symlink_as_its_destination(
    command: Command, world: World, place: Path
) -> None:
    world.add(0)
    (place / "a.snap").symlink_to(place / "elsewhere")
    assert command("download", "latest", str(place / "a.snap")).code == 1
    assert files_of(place) == {"a.snap"}


@pytest.mark.parametrize(
    ("file", "why"),
    [
        ("nowhere/a.snap", "the parent folder does not exist"),
        (".", "the path is a folder"),
        ("-", "standard output"),
    ],
)
def test_an_unusable_destination_exits_1_before_the_backup_is_read(
    command: Command, world: World, file: str, why: str
) -> None:
    """`download` is given a file in a missing folder, a folder, or `-` for standard output."""
    world.add(0)
    answer = command("download", "latest", file)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert "reading" not in answer.err


def test_download_to_a_file_name_that_is_too_long_exits_1_with_the_systems_error(
    command: Command, world: World, place: Path
) -> None:
    world.add(0)
    answer = command("download", "latest", str(place / ("a" * 300)))
    assert answer.code == 1
    assert "file name too long" in answer.error_line
    assert files_of(place) == set()


@pytest.fixture
def read_only(tmp_path: Path) -> Iterator[Path]:
    """A folder that nobody can write to. For root, this needs a separate file system."""
    folder = tmp_path / "read-only"
    folder.mkdir(0o500)
    if os.geteuid() != 0:
        yield folder
        return
    mount = ["mount", "-t", "tmpfs", "-o", "ro", "none", str(folder)]
    if subprocess.run(mount, check=False, capture_output=True).returncode != 0:
        pytest.skip("no right to mount a file system")
    yield folder
    subprocess.run(["umount", str(folder)], check=True)


@pytest.mark.system
def test_download_into_a_read_only_folder_exits_1_with_the_cause(
    command: Command, world: World, read_only: Path
) -> None:
    """The clean-up fails too, and must not hide the original error."""
    world.add(0)
    answer = command("download", "latest", str(read_only / "a.snap"))
    assert answer.code == 1
    assert "read-only file system" in answer.error_line or "permission denied" in answer.error_line
