"""Conda-forge packages are installed by their hashes, here from a channel on loopback."""

import hashlib
import io
import json
import tarfile

import pytest
from tests.harness.conda import CondaPrograms
from tests.harness.http_server import HttpResponse, HttpServer
from tools import conda

pytestmark = pytest.mark.servers
FILE = "noarch/hello-there-1.0-0.tar.bz2"


@pytest.fixture(scope="module")
def package():
    """The bytes of a conda package with one program."""
    index = {"name": "hello-there", "version": "1.0", "build": "0", "build_number": 0, "subdir": "noarch"}
    files = {"info/index.json": json.dumps(index), "info/files": "bin/hello\n", "bin/hello": "echo hello\n"}
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:bz2") as archive:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text.encode()))
    return packed.getvalue()


def install(folder, package, line):
    """Install the package that a one-line lock file pins, from a channel on loopback."""
    (folder / "lock").write_text(f"{line}\n")
    with HttpServer(lambda _request: HttpResponse(200, package)) as channel:
        source = f"{channel.url}/channel"
        conda.install(folder / "lock", folder / "fresh", folder / "place", folder / "cache", source)


def test_a_conda_package_with_the_pinned_hash_is_installed_and_its_version_is_read(tmp_path, package):
    """The package's name contains a hyphen, which also separates the version in the file name."""
    install(tmp_path, package, f"{FILE} {hashlib.sha256(package).hexdigest()}")
    assert (tmp_path / "fresh/bin/hello").read_text() == "echo hello\n"
    assert CondaPrograms("hello", tmp_path / "lock", space=0).version_of("hello-there") == "1.0"


def test_a_conda_package_with_the_wrong_hash_is_refused_and_not_installed(tmp_path, package):
    with pytest.raises(Exception, match="hash mismatch"):
        install(tmp_path, package, f"{FILE} {'0' * 64}")
    assert not (tmp_path / "fresh/bin").exists()


def test_a_conda_lock_file_for_another_platform_fails_with_advice_to_pin_again(tmp_path, package):
    with pytest.raises(conda.ForeignLockError, match="pin it anew"):
        install(tmp_path, package, f"win-32/hello-1.0-0.conda {'0' * 64}")
