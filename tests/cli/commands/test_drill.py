"""`drill` without a real server: wrong options, and unsuitable programs."""

import shutil
import tempfile
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.core.snapshot.archives import GENUINE


def program(folder: Path, version: str, product: str = "OpenBao") -> str:
    """Create a script that reports a version but is not a server, and return its path."""
    folder.mkdir(exist_ok=True)
    file = folder / ("bao" if product == "OpenBao" else "vault")
    file.write_text(f"#!/bin/sh\necho '{product} v{version} (0123), built 2026-01-01'\n")
    file.chmod(0o755)
    return str(file)


@pytest.fixture
def temporary(tmp_path, monkeypatch):
    """A private TMPDIR, because other tests start servers in the system's at the same time."""
    folder, before = tmp_path / "tmp", tempfile.gettempdir()
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    tempfile.tempdir = None  # clear the cached value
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
def test_an_unusable_server_binary_exits_1_and_leaves_no_temporary_files(
    command: Command, tmp_path: Path, temporary: Path, version: str, code: int, error: str
) -> None:
    """`drill` has separate errors for an old release, a program without a version, and a bare wrapper."""
    answer = command("drill", str(GENUINE), "--server-binary", program(tmp_path, version), config=None)
    assert (answer.code, answer.out) == (code, "")
    assert error in answer.err
    assert not list(temporary.iterdir())


@pytest.mark.system
def test_drill_searches_path_for_a_suitable_server_and_lists_the_rejected_ones(
    command: Command, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The other product, an older release and a broken program are skipped."""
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


def test_a_canary_without_unseal_keys_exits_1(command: Command) -> None:
    """A canary is a secret that the drill reads back. Without keys the server stays sealed."""
    answer = command("drill", str(GENUINE), "--canary", "secret/app/db", config=None)
    assert answer.code == 1
    assert "without keys the server stays sealed; give --unseal-keys" in answer.err


def test_drill_with_wrong_unseal_keys_exits_6_as_keys_refused(command: Command, tmp_path: Path) -> None:
    """No server binary is given, since the keys are checked before the search for one."""
    keys = tmp_path / "keys"
    keys.write_text("A" * 43 + "=")
    answer = command("drill", str(GENUINE), "--unseal-keys", str(keys), config=None)
    assert answer.code == 6
    assert "KeysRefused" in answer.err
