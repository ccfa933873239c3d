"""`drill` without a real server: wrong options, and unsuitable programs."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.core.snapshot.archives import GENUINE


def program(folder: Path, version: str, product: str = "OpenBao") -> str:
    """A program that reports a version, but is not a server."""
    folder.mkdir(exist_ok=True)
    file = folder / ("bao" if product == "OpenBao" else "vault")
    file.write_text(f"#!/bin/sh\necho '{product} v{version} (0123), built 2026-01-01'\n")
    file.chmod(0o755)
    return str(file)


@pytest.fixture
def temporary(tmp_path, monkeypatch):
    """TMPDIR for this test alone: others start servers in the system's at the same time."""
    folder, before = tmp_path / "tmp", tempfile.gettempdir()
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    tempfile.tempdir = None  # it is cached
    yield folder
    tempfile.tempdir = before


@pytest.mark.system
@pytest.mark.parametrize(
    ("version", "code", "error"),
    [
        (
            "1.9.0",
            1,
            "DrillServerMissing: cannot find a server for the drill: the backup is from OpenBao 2.0.0",
        ),
        ("none", 1, "DrillServerMissing: cannot get the version of "),
        ("2.7.2", 1, "the file is a wrapper, and the binary that it starts was not found"),
    ],
)
def test_a_server_that_cannot_take_part(
    command: Command, tmp_path: Path, temporary: Path, version: str, code: int, error: str
) -> None:
    """Wrong versions, other programs and launchers of nothing have their own errors, and nothing is left."""
    answer = command("drill", str(GENUINE), "--server-binary", program(tmp_path, version), config=None)
    assert (answer.code, answer.out) == (code, "")
    assert error in answer.err
    assert not list(temporary.iterdir())


@pytest.mark.system
def test_the_path_is_searched_for_the_product_of_the_backup(
    command: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The other product, an older release and a broken program are passed over, and named if none fits."""
    unfit = [program(tmp_path / "a", "2.0.1", "Vault"), program(tmp_path / "b", "1.9.0")]
    unfit.append(program(tmp_path / "c", "none"))
    path = ":".join(str(Path(each).parent) for each in unfit)
    (tmp_path / "a/unshare").symlink_to(shutil.which("unshare"))
    monkeypatch.setenv("PATH", path)
    answer = command("drill", str(GENUINE), config=None)
    assert (answer.code, [each for each in unfit if each not in answer.err]) == (1, [])
    assert "install OpenBao; to test a migration, set --server-binary to the other product" in answer.err
    fitting = program(tmp_path / "d", "2.7.2")
    monkeypatch.setenv("PATH", f"{path}:{tmp_path / 'd'}")
    assert f"isolate {fitting}" in command("drill", str(GENUINE), config=None).err


def test_canaries_need_keys(command: Command) -> None:
    """Without them the server stays sealed."""
    answer = command("drill", str(GENUINE), "--canary", "secret/app/db", config=None)
    assert answer.code == 1
    assert "without keys the server stays sealed; give --unseal-keys" in answer.err


def test_keys_of_another_cluster(command: Command, tmp_path: Path) -> None:
    """They are refused before a server is looked for."""
    keys = tmp_path / "keys"
    keys.write_text("A" * 43 + "=")
    answer = command("drill", str(GENUINE), "--unseal-keys", str(keys), config=None)
    assert answer.code == 6
    assert "KeysRefused" in answer.err
