"""Keeps tests away from the machine's own state, configuration and logins.

Tests get their own home and state directory, and none of the variables that point to credentials. In this
process and in forked programs, an audit hook blocks Python's attempts to open, list or change the real files,
and the test then fails.
"""

import atexit
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.harness import environment, tuning

OF_SYSTEM = ("/var/lib/bao-backup", "/etc/bao-backup")
IN_HOME = (
    ".local/state/bao-backup",
    ".vault-token",
    ".bao-token",
    ".vault",
    ".bao",
    ".kube",
    ".aws",
    ".azure",
    ".config/gcloud",
)
#: These variables point to files of the user who runs the tests.
_FILES = (
    *(
        "STATE_DIRECTORY",
        "BAO_BACKUP_CONFIG",
        "BAO_BACKUP_SECRETS",
        "BAO_BACKUP_CREDENTIALS",
        "BAO_BACKUP_STATE",
    ),
    *("KUBECONFIG", "AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "GOOGLE_APPLICATION_CREDENTIALS"),
    *("CLOUDSDK_CONFIG", "AZURE_CONFIG_DIR"),
)
#: The audit events whose first argument is a path.
_EVENTS = frozenset(
    (
        *("open", "sqlite3.connect", "shutil.rmtree", "shutil.copytree", "os.listdir", "os.scandir"),
        *("os.mkdir", "os.remove", "os.rmdir", "os.rename", "os.chmod", "os.chown"),
    )
)

#: The variable that passes the current test's name to coverage.py.
COVERAGE_LABEL = "COVERAGE_LABEL"
#: The variable that holds the command through which a forked manager forks its runs: see `forks.client`.
FORKED_RUNS = "TESTS_FORKED_RUNS"
_RUN = [sys.executable, "-P", "-m", "bao_backup"]

#: The machine's paths that the guard protects, and the file in which it logs each access.
_protected: list[str] = []
_log: list[str] = []


def isolate() -> None:
    """Isolate this process and the processes that it starts."""
    environment.reset()
    machine = environment.of_shell()
    folder = Path(tempfile.mkdtemp(prefix="bao-backup-tests-"))
    atexit.register(remove_unless_forked, folder, os.getpid())
    (folder / "home").mkdir()
    os.environ.update(HOME=f"{folder}/home", STATE_DIRECTORY=f"{folder}/state")
    os.environ.setdefault("XDG_CACHE_HOME", f"{machine['HOME']}/.cache")
    paths = [*OF_SYSTEM, *(f"{machine['HOME']}/{name}" for name in IN_HOME)]
    paths += (os.path.abspath(path) for name in _FILES for path in machine.get(name, "").split(":") if path)
    paths += [f"{machine['XDG_STATE_HOME']}/bao-backup"] if machine.get("XDG_STATE_HOME") else []
    # Skip paths that the tests need: a variable may point to /dev/null, or to a folder that contains the
    # project or the temporary files.
    needed = (os.devnull, __file__, str(folder))
    guard(str(folder / "accesses"), *(path for path in paths if not any(_is_below(n, path) for n in needed)))
    let_runs_fork()
    _give_children_a_state()


def remove_unless_forked(folder: Path, pid: int) -> None:
    """Remove a folder, but only in the process `pid` that created it. This is an exit handler."""
    if os.getpid() == pid:
        shutil.rmtree(folder, ignore_errors=True)


def guard(log: str, *paths: str) -> None:
    """From now on, block attempts to open, list or change these paths, and record them in `log`."""
    _log.append(log)
    _protected.extend(paths)
    sys.addaudithook(_audit)


def guard_arguments() -> tuple[str, ...]:
    """Return the arguments with which another process calls `guard`. They are empty outside the tests."""
    return (*_log, *_protected)


def _audit(event, arguments, events=_EVENTS):  # bound here: the hook outlives the module's globals
    if event in events and isinstance(arguments[0], str | bytes | os.PathLike):
        path = os.fsdecode(arguments[0]).removeprefix("file://").removeprefix("file:")
        if path.startswith(tuple(_protected)) and is_protected(path):
            with open(_log[0], "a") as log:
                print(event, path, file=log)
            raise PermissionError(13, "tests must leave this machine's own files alone", path)


def is_protected(path) -> bool:
    """Whether the path is a protected path of the machine, or lies under one."""
    return any(_is_below(str(path), protected) for protected in _protected)


def _is_below(path: str, folder: str) -> bool:
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


def take_accesses() -> list[str]:
    """Return and clear the log of blocked accesses. The program itself may have swallowed the error."""
    log = Path(_log[0])
    if not log.exists():
        return []
    lines = log.read_text().splitlines()
    log.unlink()
    return lines


def with_own_state(variables):
    """Return `variables` with STATE_DIRECTORY set: root defaults to the machine's, whatever HOME is."""
    if "STATE_DIRECTORY" in variables or not _log:
        return variables
    home = variables.get("HOME")
    base = variables.get("XDG_STATE_HOME") or (home and f"{home}/.local/state")
    state = f"{base}/bao-backup"
    if not base or is_protected(state):
        state = str(Path(_log[0]).with_name("state"))
    return {**variables, "STATE_DIRECTORY": state}


def with_test_settings(variables):
    """Return `variables` plus the settings that make a program measure coverage, fork runs or save time."""
    prefixes = ("COVERAGE_", FORKED_RUNS, *tuning.GO_VARIABLES)
    settings = {name: value for name, value in os.environ.items() if name.startswith(prefixes)}
    return {**settings, **variables}


def _give_children_a_state() -> None:
    """Patch `Popen` to add a state directory and the test settings to an explicit environment.

    Many tests give a shell only a few variables, and any shell may run bao-backup.
    """
    start = subprocess.Popen.__init__

    def start_isolated(self, *arguments, env=None, **options):
        if env is not None and not _called_by_product():
            env = with_test_settings(with_own_state(env))
        start(self, *arguments, env=env, **options)

    subprocess.Popen.__init__ = start_isolated


def let_runs_fork() -> None:
    """Patch `Popen`: while `FORKED_RUNS` is set, a manager here starts its runs through that command."""
    start = subprocess.Popen.__init__

    def start_forked(self, args, *arguments, **options):
        if FORKED_RUNS in os.environ and isinstance(args, list) and args[:4] == _RUN:
            args = [*shlex.split(os.environ[FORKED_RUNS]), *args[2:]]
        start(self, args, *arguments, **options)

    subprocess.Popen.__init__ = start_forked


def _called_by_product() -> bool:
    """Whether bao-backup called `Popen`. It chooses its children's variables, and tests check that choice."""
    frame = sys._getframe(2)
    while frame.f_back and frame.f_globals.get("__name__", "").startswith(("subprocess", "asyncio")):
        frame = frame.f_back
    return frame.f_globals.get("__name__", "").startswith("bao_backup")


def use_cloud_logins() -> None:
    """Allow this process to use the machine's cloud logins, for tests against a store that the user names."""
    environment.restore_cloud_access()
    _protected[:] = OF_SYSTEM
