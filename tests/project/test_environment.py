"""The tests get the same environment from any shell, while installers get the shell's own."""

import json
import os
import subprocess
import sys
import tempfile

import pytest
from tests.harness import environment
from tests.harness.errors import HarnessError
from tests.project.tree import ROOT

PROBE = """
import json, os, tempfile, tests.conftest
from tests.harness import environment
seen = {"tests": dict(os.environ), "installers": environment.for_downloads()}
environment.restore_cloud_access()
print(json.dumps(seen | {"store": dict(os.environ), "folder": tempfile.gettempdir(), "umask": os.umask(0)}))
"""


def test_shell_settings_are_hidden_from_tests_but_network_ones_reach_installers(tmp_path):
    """Even a variable that the harness does not know is hidden, and TMPDIR and the umask are reset.

    MODEL_SEEDS, a setting of the tests, is kept. `restore_cloud_access` brings back the proxy, HOME and CA
    file, but not the other settings.
    """
    (tmp_path / "my files").mkdir()
    network = {"HTTPS_PROXY": "http://127.0.0.1:9", "HOME": str(tmp_path), "SSL_CERT_FILE": "/company.crt"}
    others = {"FORCE_COLOR": "1", "UNHEARD_OF": "1", "BAO_TOKEN": "token", "TMPDIR": f"{tmp_path}/my files"}
    shell = environment.for_another_run() | network | others | {"MODEL_SEEDS": "7"}
    seen = json.loads(subprocess.check_output([sys.executable, "-c", PROBE], env=shell, cwd=ROOT, umask=0o77))
    assert not (network | others).items() & seen["tests"].items()
    assert (seen["tests"]["MODEL_SEEDS"], seen["folder"], seen["umask"]) == (
        "7",
        seen["tests"]["TMPDIR"],
        0o22,
    )
    assert network.items() <= seen["installers"].items()
    assert network.items() <= seen["store"].items()
    assert not others.items() & seen["store"].items()


def test_usable_path_drops_relative_missing_and_unsearchable_entries(tmp_path):
    """Root can search any folder, so for root the folder with mode 0 stays in the PATH."""
    closed, file = tmp_path / "closed", tmp_path / "file"
    closed.mkdir(mode=0)
    file.touch(mode=0o755)
    path = environment.usable_path(f"{tmp_path}::.:{tmp_path}/gone:{file}:{closed}")
    closed.rmdir()
    assert path == (f"{tmp_path}:{closed}" if os.geteuid() == 0 else str(tmp_path))


def test_temporary_folder_skips_too_long_or_missing_paths_and_fails_if_none_is_left(tmp_path):
    """`tmp_path` serves as the path that is too long for a Unix socket."""
    unfit, fit = (str(tmp_path), "/no-such-folder"), tempfile.gettempdir()
    assert environment.temporary_folder(*unfit, fit) == fit
    with pytest.raises(HarnessError, match="TMPDIR"):
        environment.temporary_folder(*unfit)
