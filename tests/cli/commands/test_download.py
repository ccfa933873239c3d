"""`download`: a backup becomes a file, whole or not at all."""

from __future__ import annotations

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
    """All names in a folder, hidden ones, too."""
    return set(os.listdir(folder))


@pytest.fixture
def place(tmp_path: Path) -> Path:
    """An empty folder."""
    folder = tmp_path / "place"
    folder.mkdir()
    return folder


def test_the_bytes_of_the_backup(command: Command, world: World, place: Path) -> None:
    """The file has the same data, and only its owner may read it."""
    key = world.add(0)
    answer = command("download", "latest", str(place / "a.snap"))
    assert answer.code == 0
    assert answer.out.splitlines()[0] == str(place / "a.snap")
    assert (place / "a.snap").read_bytes() == (world.target / key).read_bytes()
    assert stat.S_IMODE((place / "a.snap").stat().st_mode) == 0o600
    assert files_of(place) == {"a.snap"}


def test_an_unproven_one_is_proven_by_itself(command: Command, world: World, place: Path) -> None:
    """The output says that only its own checksums prove it."""
    name = Path(world.add(0, proven=False)).name
    answer = command("download", name, str(place / "a.snap"))
    assert answer.code == 0
    assert "has no receipt: verified against its internal checksums only" in answer.err


@pytest.mark.parametrize("place_of_fault", [-20, 200])
def test_a_wrong_byte_leaves_nothing(
    command: Command, world: World, place: Path, place_of_fault: int
) -> None:
    """No file, no half of one."""
    flip(world.target / world.add(0), place_of_fault)
    answer = command("download", "latest", str(place / "a.snap"))
    assert (answer.code, answer.out) == (6, "")
    assert "do not restore this backup" in answer.error_line
    assert files_of(place) == set()


def test_a_file_that_is_there_stays(command: Command, world: World, place: Path) -> None:
    """An existing file is only replaced with --overwrite, and only by a complete one."""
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


def test_a_link_that_leads_nowhere_is_a_file_that_is_there(
    command: Command, world: World, place: Path
) -> None:
    """A broken link counts as an existing file."""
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
def test_no_place_for_a_file(command: Command, world: World, file: str, why: str) -> None:
    """The error comes before anything is read."""
    world.add(0)
    answer = command("download", "latest", file)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line
    assert "reading" not in answer.err


def test_a_name_that_is_too_long(command: Command, world: World, place: Path) -> None:
    """The error quotes the system."""
    world.add(0)
    answer = command("download", "latest", str(place / ("a" * 300)))
    assert answer.code == 1
    assert "file name too long; choose a writable location" in answer.error_line
    assert files_of(place) == set()


@pytest.fixture
def read_only(tmp_path: Path) -> Iterator[Path]:
    """A folder in which nobody can write. For root, this needs a separate file system."""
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
def test_a_disk_that_is_read_only(command: Command, world: World, read_only: Path) -> None:
    """The clean-up fails, too, and does not hide the cause."""
    world.add(0)
    answer = command("download", "latest", str(read_only / "a.snap"))
    assert answer.code == 1
    assert "read-only file system" in answer.error_line or "permission denied" in answer.error_line
