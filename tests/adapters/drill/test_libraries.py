"""Running a dynamically linked program in a root directory that contains only its libraries."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from tests.adapters.drill.test_isolation import NAMESPACE

from bao_backup.adapters.drill import confined
from bao_backup.adapters.drill.libraries import copy_libraries
from bao_backup.adapters.drill.programs import Executable


@pytest.mark.system
def test_a_confined_program_starts_once_its_shared_libraries_are_copied(tmp_path: Path) -> None:
    """A drill confines its server to an empty root directory. Here `echo` stands in for the server."""
    echo = shutil.which("echo")
    command = [*NAMESPACE, sys.executable, "-m", confined.__name__, str(tmp_path), echo]
    assert "cannot execute" in subprocess.run(command, capture_output=True, text=True, check=False).stderr
    copy_libraries(Executable(Path(echo)), tmp_path)
    assert subprocess.check_output(command, text=True) == "server -config=/server.json\n"
    assert [file for file in tmp_path.rglob("*") if file.is_file() and ".so" not in file.name] == []
