"""The embedded manager's check of the permissions on its folders."""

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
def test_a_world_writable_config_secrets_or_state_folder_is_refused(
    folders: dict[str, Path], name: str, mode: int
) -> None:
    """The sticky bit is no protection, because adding a new document is enough to do harm."""
    assert check_folders(**folders) == ""
    folders[name].chmod(mode)
    with pytest.raises(ConfigurationError, match=f"use .*{name}: the path is world-writable") as caught:
        check_folders(**folders)
    assert f"chmod o-w {folders[name]}" in caught.value.hint


def test_only_the_secrets_folder_causes_a_warning_when_world_readable(folders: dict[str, Path]) -> None:
    """Documents contain no secrets, so everyone may read them."""
    for folder in folders.values():
        folder.chmod(0o755)
    assert "chmod o-rwx" in check_folders(**folders)
    folders["secrets"].chmod(0o750)
    assert check_folders(**folders) == ""


def test_folders_that_do_not_exist_pass_the_permission_check(tmp_path: Path) -> None:
    """This is safe, since the manager creates its state directory and reports other missing folders."""
    assert check_folders(config=tmp_path / "a", secrets=tmp_path / "c", state=tmp_path / "b") == ""
