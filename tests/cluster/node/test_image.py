"""The contents of the image that is built from `deploy/Containerfile` and runs on the node."""

import json
import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from tests.harness import debian
from tests.harness.modules import LOAD_KEY_SERVICES
from tests.harness.node.image import PROJECT, unpack_image

pytestmark = pytest.mark.servers

HOME = "opt/bao-backup"
#: Files that the image must not contain: tests, installers, parts of a working tree, and keys.
UNWANTED = re.compile(
    r"(^|/)(tests?|testing|pip|setuptools|hatchling|\.git|\.venv|\.cache)(/|$)|\.(key|whl)$"
)
PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\s+[A-Za-z0-9+/]{40}")


@dataclass(frozen=True)
class Image:
    """A built image."""

    configuration: dict[str, Any]
    #: The entries of the layers above the base image, with the content of each file.
    entries: dict[str, tuple[tarfile.TarInfo, bytes]]


@pytest.fixture(scope="module")
def built(image_archive: Path) -> Image:
    """The image, with all layers but that of the base."""
    with tarfile.open(image_archive) as archive:
        (manifest,) = json.loads(read(archive, "manifest.json"))
        configuration = json.loads(read(archive, manifest["Config"]))
        entries: dict[str, tuple[tarfile.TarInfo, bytes]] = {}
        for name in manifest["Layers"][1:]:
            with tarfile.open(fileobj=archive.extractfile(name)) as layer:
                entries |= {entry.name: (entry, content) for entry, content in contents(layer)}
    return Image(configuration, entries)


def read(archive: tarfile.TarFile, name: str | tarfile.TarInfo) -> bytes:
    """Return the content of a file in an archive."""
    file = archive.extractfile(name)
    assert file is not None, name
    return file.read()


def contents(layer: tarfile.TarFile) -> Iterator[tuple[tarfile.TarInfo, bytes]]:
    """Yield each entry of a layer, with its content if it is a file."""
    for entry in layer:
        yield entry, read(layer, entry) if entry.isfile() else b""


def test_the_image_adds_only_the_program_without_installers_tests_or_build_files(built: Image) -> None:
    files = [name for name, (entry, _) in built.entries.items() if not entry.isdir()]
    assert f"{HOME}/bin/bao-backup" in files
    assert [name for name in files if not name.startswith(f"{HOME}/")] == []
    assert [name for name in files if UNWANTED.search(name)] == []


def test_the_image_contains_no_private_key_and_no_path_of_the_build_machine(built: Image) -> None:
    """The layers above the base image are searched for PEM private keys and for the project's folder."""
    folder = str(PROJECT).encode()
    found = [
        name
        for name, (_, content) in built.entries.items()
        if PRIVATE_KEY.search(content) or folder in content
    ]
    assert found == []


def test_the_programs_files_belong_to_root_and_are_not_writable_by_others_or_setuid(built: Image) -> None:
    """This holds for the container image's layers above the base image."""
    for name, (entry, _) in built.entries.items():
        assert entry.uid == entry.gid == 0, name
        assert entry.issym() or not entry.mode & 0o6022, name


def test_the_image_runs_bao_backup_as_user_1000_and_has_a_title_label(built: Image) -> None:
    configuration = built.configuration["config"]
    assert configuration["User"] == "1000:1000"
    assert configuration["Entrypoint"] == ["bao-backup"]
    assert configuration["Labels"]["org.opencontainers.image.title"] == "bao-backup"
    assert not [each for each in configuration["Env"] if each.startswith("PIP_")]


def test_the_image_has_a_compiled_file_for_each_module(built: Image) -> None:
    """The numbers of bao_backup's .py and .pyc files are equal.

    The file system is read-only at run time, so an uncompiled module would be compiled at each start.
    """
    sources = {name for name in built.entries if re.search(r"/site-packages/bao_backup/.*\.py$", name)}
    compiled = {name for name in built.entries if re.search(r"/site-packages/bao_backup/.*\.pyc$", name)}
    assert sources
    assert len(compiled) == len(sources)


def test_the_image_loads_the_library_of_each_key_service(image_archive: Path, tmp_path: Path) -> None:
    """The script runs on the image's files alone, so a missing shared library fails it, too."""
    rootfs = tmp_path / "rootfs"
    rootfs.mkdir()
    settings = unpack_image(image_archive, rootfs)
    done = subprocess.run(
        [shutil.which("chroot", path=debian.PATH), rootfs, "python", "-c", LOAD_KEY_SERVICES],
        env=dict(variable.split("=", 1) for variable in settings["Env"]),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
