"""The tests see the same environment in every shell, and installers see the shell's."""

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


def test_a_shells_settings_reach_only_those_who_need_them(tmp_path):
    """That includes a variable that the harness has never heard of."""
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


def test_the_path_keeps_only_folders_that_can_be_searched(tmp_path):
    """Root can search every folder."""
    closed, file = tmp_path / "closed", tmp_path / "file"
    closed.mkdir(mode=0)
    file.touch(mode=0o755)
    path = environment.usable_path(f"{tmp_path}::.:{tmp_path}/gone:{file}:{closed}")
    closed.rmdir()
    assert path == (f"{tmp_path}:{closed}" if os.geteuid() == 0 else str(tmp_path))


def test_an_unfit_temporary_folder_is_passed_over(tmp_path):
    """One is too long for a socket, and one is missing."""
    unfit, fit = (str(tmp_path), "/no-such-folder"), tempfile.gettempdir()
    assert environment.temporary_folder(*unfit, fit) == fit
    with pytest.raises(HarnessError, match="TMPDIR"):
        environment.temporary_folder(*unfit)
