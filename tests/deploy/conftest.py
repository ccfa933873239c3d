"""The fixtures for tests of the make targets that call Podman."""

import os

import pytest
from tests.harness import debian

#: With a user namespace, buildah needs no root. The tmpfs keeps its cache out of the machine's /var/lib.
BUILDAH = """\
unshare --map-root-user --mount sh -ec 'mount -t tmpfs none /var/lib; TMPDIR="$PWD" exec "$@"' sh \\
  {program} --root "$PWD/images" --runroot "$PWD/run" --storage-driver vfs "$@"
"""


@pytest.fixture
def stub(tmp_path, monkeypatch):
    """A function that puts a shell script on the PATH."""
    programs = tmp_path / "programs"
    programs.mkdir()
    monkeypatch.setenv("PATH", str(programs), prepend=os.pathsep)

    def write(name, script):
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o700)

    return write


@pytest.fixture
def buildah(stub):
    """Puts a buildah on the PATH that keeps its images in the working directory."""
    stub("buildah", BUILDAH.format(program=debian.require("buildah", "buildah")))
