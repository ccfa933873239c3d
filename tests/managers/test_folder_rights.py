"""The folders of the embedded manager, and the access rights of others."""

from __future__ import annotations

from pathlib import Path

import pytest

from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.managers.folders import check_folders


@pytest.fixture
def folders(tmp_path: Path) -> dict[str, Path]:
    """Three folders that only their owner may use."""
    found = {name: tmp_path / name for name in ("config", "secrets", "state")}
    for folder in found.values():
        folder.mkdir(mode=0o700)
    return found


@pytest.mark.parametrize("name", ["config", "secrets", "state"])
@pytest.mark.parametrize("mode", [0o777, 0o702, 0o1777])
def test_a_folder_that_everybody_may_write_to_is_refused(
    folders: dict[str, Path], name: str, mode: int
) -> None:
    """Also with the sticky bit: a new document is enough."""
    assert check_folders(**folders) == ""
    folders[name].chmod(mode)
    with pytest.raises(ConfigurationError, match=f"use .*{name}: the path is world-writable") as caught:
        check_folders(**folders)
    assert f"chmod o-w {folders[name]}" in caught.value.hint


def test_secrets_that_everybody_may_read_are_a_warning(folders: dict[str, Path]) -> None:
    """Documents may be readable by all: they contain no secret."""
    for folder in folders.values():
        folder.chmod(0o755)
    assert "chmod o-rwx" in check_folders(**folders)
    folders["secrets"].chmod(0o750)
    assert check_folders(**folders) == ""


def test_what_is_not_there_yet_is_passed_over(tmp_path: Path) -> None:
    """The manager creates its state folder, or reports what is missing."""
    assert check_folders(config=tmp_path / "a", secrets=tmp_path / "c", state=tmp_path / "b") == ""
