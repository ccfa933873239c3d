"""The image that runs on the node, built from `deploy/Containerfile`: what is in it, and what is not."""

from __future__ import annotations

import json
import re
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from tests.harness.node.image import PROJECT

pytestmark = pytest.mark.servers

HOME = "opt/bao-backup"
#: Names of files that no image may have: of tests, of installers, of a working tree, of keys.
UNWANTED = re.compile(
    r"(^|/)(tests?|testing|pip|setuptools|hatchling|\.git|\.venv|\.cache)(/|$)|\.(key|whl)$"
)
PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\s+[A-Za-z0-9+/]{40}")


@dataclass(frozen=True)
class Image:
    """What the builder made."""

    configuration: dict[str, Any]
    #: What lies above the base, with the bytes of files.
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
    """A file of an archive."""
    file = archive.extractfile(name)
    assert file is not None, name
    return file.read()


def contents(layer: tarfile.TarFile) -> Iterator[tuple[tarfile.TarInfo, bytes]]:
    """Each entry, with the bytes of a file."""
    for entry in layer:
        yield entry, read(layer, entry) if entry.isfile() else b""


def test_it_has_the_program_alone(built: Image) -> None:
    """No installer, no test, no file of the builder or of a working tree."""
    files = [name for name, (entry, _) in built.entries.items() if not entry.isdir()]
    assert f"{HOME}/bin/bao-backup" in files
    assert [name for name in files if not name.startswith(f"{HOME}/")] == []
    assert [name for name in files if UNWANTED.search(name)] == []


def test_it_has_no_secret_and_names_no_machine(built: Image) -> None:
    """No private key, and no path of the machine that built it."""
    folder = str(PROJECT).encode()
    found = [
        name
        for name, (_, content) in built.entries.items()
        if PRIVATE_KEY.search(content) or folder in content
    ]
    assert found == []


def test_nobody_can_change_the_program(built: Image) -> None:
    """All belongs to root, nothing is writable for others, and nothing runs as another user."""
    for name, (entry, _) in built.entries.items():
        assert entry.uid == entry.gid == 0, name
        assert entry.issym() or not entry.mode & 0o6022, name


def test_it_says_what_it_is_and_runs_without_root(built: Image) -> None:
    """Labels, user and entry point of the Containerfile."""
    configuration = built.configuration["config"]
    assert configuration["User"] == "1000:1000"
    assert configuration["Entrypoint"] == ["bao-backup"]
    assert configuration["Labels"]["org.opencontainers.image.title"] == "bao-backup"
    assert not [each for each in configuration["Env"] if each.startswith("PIP_")]


def test_each_module_is_compiled(built: Image) -> None:
    """Nothing can be written where it runs: a module that is not compiled would be so at each start."""
    sources = {name for name in built.entries if re.search(r"/site-packages/bao_backup/.*\.py$", name)}
    compiled = {name for name in built.entries if re.search(r"/site-packages/bao_backup/.*\.pyc$", name)}
    assert sources
    assert len(compiled) == len(sources)
