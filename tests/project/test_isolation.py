"""No test can access the machine's own state, configuration or logins, and a test that tries fails."""

import json
import subprocess
import sys
from pathlib import Path

from tests.harness import forks, isolation
from tests.project.nested import run_pytest

WHERE = "from bao_backup.managers.folders import default_state_directory; print(default_state_directory())"
#: The offending tests swallow their errors, as the program might. They run on a simulated machine whose home
#: is a temporary folder.
OFFENDERS = """
import contextlib, os, sqlite3, sys
from tests.harness import forks

def test_login():
    with contextlib.suppress(OSError):
        open({home!r} + "/.vault-token").close()

def test_state():
    with contextlib.suppress(OSError):
        sqlite3.connect("file:" + {home!r} + "/state/state.db?mode=rwc", uri=True).close()

def test_program():
    forks.run([sys.executable, "-m", "bao_backup", "list", "--config", {home!r} + "/clusters.yaml"])

def test_default_state(monkeypatch):
    monkeypatch.delenv("STATE_DIRECTORY")
    monkeypatch.setenv("HOME", {home!r})

def test_innocent():
    assert not {{"BAO_TOKEN", "AWS_SECRET_ACCESS_KEY", "BAO_BACKUP_CONFIG"}} & set(os.environ)
    assert not os.path.exists(os.path.expanduser("~/.vault-token"))
"""


def test_a_subprocess_with_a_bare_environment_does_not_use_the_machines_state_directory(tmp_path):
    """This includes a program started through a shell.

    Root's default is covered only if root runs the tests.
    """
    script = tmp_path / "where.py"
    script.write_text(WHERE)
    shell = ["/bin/sh", "-c", '"$0" "$1"', sys.executable, script]
    for variables in ({}, {"HOME": str(tmp_path)}):
        started = subprocess.run(shell, env=variables, capture_output=True, text=True, check=True)
        for done in (started, forks.run([sys.executable, script], env=variables)):
            state = Path(done.stdout.strip())
            assert (state.is_absolute(), isolation.is_protected(state)) == (True, False)


def test_tests_that_access_the_machines_own_logins_state_or_config_are_failed(tmp_path):
    """The guard also blocks the access, so no database is created. An innocent test in the run passes."""
    home = tmp_path / "home"
    (home / "state").mkdir(parents=True)
    (home / ".vault-token").write_text("token")
    (home / "clusters.yaml").write_text(json.dumps({}))
    machine = {
        "HOME": str(home),
        "STATE_DIRECTORY": str(home / "state"),
        "BAO_BACKUP_CONFIG": str(home / "clusters.yaml"),
        "BAO_TOKEN": "token",
        "AWS_SECRET_ACCESS_KEY": "key",
    }
    done = run_pytest(
        tmp_path, {"test_offenders.py": OFFENDERS.format(home=str(home))}, "-rfE", variables=machine
    )
    blamed = {
        line.rpartition("::")[2].split()[0]
        for line in done.stdout.splitlines()
        if line.startswith(("FAILED", "ERROR"))
    }
    assert blamed == {"test_login", "test_state", "test_program", "test_default_state"}, (
        done.stdout + done.stderr
    )
    assert list((home / "state").iterdir()) == []
