"""A program that the harness forks behaves like one that is started as a new process."""

import json
import os
import shutil
import signal
import subprocess
import sys

import pytest
from tests.harness import forks
from tests.harness.process import wait_until
from tests.project.tree import ROOT
from tests.servers.harness.test_process import FOREVER, is_there

REPORT = """
import atexit, json, os, signal, sys, threading, time
json.dump({
    "words": sys.argv, "name": __name__, "folder": os.getcwd(), "input": sys.stdin.read(),
    "variables": dict(os.environ), "zone": time.tzname, "descriptors": sorted(os.listdir("/proc/self/fd")),
    "leads": os.getsid(0) == os.getpid(), "buffered": not sys.stdout.write_through,
    "handlers": [str(signal.getsignal(each)) for each in (signal.SIGTERM, signal.SIGCHLD, signal.SIGPIPE)],
}, sys.stderr)
threading.Timer(0.05, print, ["a thread is waited for"]).start()
atexit.register(print, "then the exit functions run")
"""
VARIABLES = {"LANG": "C.UTF-8", "TZ": "Asia/Tokyo", "OWN": "ü"}


def both(words, folder):
    """Run the command both forked and as a new process, and return both results."""
    command, given = [sys.executable, *map(str, words)], {"env": VARIABLES, "cwd": folder}
    started = subprocess.run(
        command, input="typed", capture_output=True, text=True, start_new_session=True, check=False, **given
    )
    return forks.run(command, typed="typed", **given), started


@pytest.mark.system
@pytest.mark.parametrize(
    ("end", "code"),
    [("", 0), ("sys.exit(5)", 5), ("sys.exit()", 0), ("os.kill(os.getpid(), signal.SIGTERM)", -15)],
)
def test_a_forked_script_has_the_same_process_state_and_exit_as_a_new_process(tmp_path, end, code):
    (tmp_path / "script.py").write_text(f"{REPORT}\nsys.stderr.flush()\n{end}")
    forked, started = both([tmp_path / "script.py", "a word"], tmp_path)
    assert (forked.returncode, started.returncode, forked.stdout) == (code, code, started.stdout)
    assert json.loads(forked.stderr) == json.loads(started.stderr)


def test_an_uncaught_exception_in_a_forked_script_is_printed_and_exits_1(tmp_path):
    """Tests search logs for tracebacks."""
    (tmp_path / "script.py").write_text("1 / 0")
    for done in both([tmp_path / "script.py"], tmp_path):
        assert (done.returncode, done.stderr.splitlines()[-1]) == (1, "ZeroDivisionError: division by zero")


@pytest.mark.parametrize("line", ["--version", "list --help", "nonsense", "status --kubeconfig none"])
def test_forked_bao_backup_has_the_same_output_and_exit_code_as_a_new_process(tmp_path, line):
    forked, started = both(["-m", "bao_backup", *line.split()], tmp_path)
    assert vars(forked) == vars(started)


def test_a_forked_program_that_hangs_raises_timeout_expired(tmp_path):
    (tmp_path / "script.py").write_text(FOREVER)
    with pytest.raises(subprocess.TimeoutExpired):
        forks.run([sys.executable, tmp_path / "script.py"], timeout=0.2)


@pytest.mark.system
def test_a_forked_program_exits_when_the_test_process_is_killed(tmp_path):
    (tmp_path / "script.py").write_text(FOREVER)
    code = f"""
import sys, time
from tests.harness import forks
process = forks.start([sys.executable, {str(tmp_path / "script.py")!r}], stdout=sys.stderr, stderr=sys.stderr)
print(process.pid, flush=True)
time.sleep(600)
"""
    with subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, cwd=ROOT) as parent:
        pid = int(parent.stdout.readline())
        assert is_there(pid)
        os.kill(parent.pid, signal.SIGKILL)
    wait_until("the program to end", lambda: not is_there(pid), seconds=5)


@pytest.mark.system
@pytest.mark.parametrize(
    "line",
    [
        "bao-backup nonsense; echo $?",
        "cd sub; umask 077; bao-backup crds --output-folder . && ls -l | cut -c-10",
        "echo 'kind: [' | bao-backup check --config /dev/stdin",
        "bao-backup check --config <(echo 'kind: [')",
    ],
)
def test_a_shell_command_behaves_the_same_with_forked_and_installed_bao_backup(tmp_path, line):
    """Output, exit code and file modes are compared."""
    ends = []
    for path in (forks.path_for_shells(), forks.INSTALLED):
        shutil.rmtree(tmp_path / "sub", ignore_errors=True)
        (tmp_path / "sub").mkdir()
        variables = VARIABLES | {"PATH": f"{path}:{os.defpath}"}
        done = subprocess.run(
            ["bash", "-c", line], env=variables, cwd=tmp_path, capture_output=True, check=False
        )
        ends.append(vars(done))
    assert ends[0] == ends[1]
