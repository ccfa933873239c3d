"""Starts bao-backup, or a script that uses it, without the import time that dominates a short command.

The process is real, with its own session, environment, streams, signals and exit code. Because it is forked
from `fork_server`, tests of imports, memory, encodings or `/proc` use `subprocess` instead.
"""

import atexit
import functools
import math
import os
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path

from tests.harness import isolation, trust
from tests.harness.errors import HarnessError

_ROOT = Path(__file__).parents[2]
_PATH = os.environ.get("PYTHONPATH", "")
_UMASK = 0o022
_CLIENT = Path(__file__).with_name("fork_client.py")
#: The folder of the installed `bao-backup` script, which users run.
INSTALLED = Path(sys.executable).parent
_PROGRAM = INSTALLED / "bao-backup"
_first_use = threading.Lock()


def start(command, *, stdout, stderr, stdin=None, env=None, cwd=None):
    """Start a command in a new session, like `subprocess.Popen`. The streams must be files.

    A command that cannot be forked is started as an ordinary subprocess.
    """
    words = [str(word) for word in command]
    with open(os.devnull, "rb") as nothing:
        stdin = stdin or nothing
        if can_fork(words):
            return Forked(
                words,
                (stdin, stdout, stderr),
                os.environ if env is None else isolation.with_test_settings(isolation.with_own_state(env)),
                cwd,
            )
        streams = {"stdin": stdin, "stdout": stdout, "stderr": stderr}
        return subprocess.Popen(words, env=env, cwd=cwd, start_new_session=True, **streams)


def run(command, *, typed="", timeout=None, **options):
    """Run a command and capture its output as text, like `subprocess.run`. `typed` is its stdin."""
    with tempfile.TemporaryDirectory() as folder:
        given, out, err = (Path(folder, name) for name in ("in", "out", "err"))
        given.write_text(typed, encoding="utf-8")
        with given.open("rb") as stdin, out.open("ab") as stdout, err.open("ab") as stderr:
            process = start(command, stdin=stdin, stdout=stdout, stderr=stderr, **options)
        try:
            code = process.wait(timeout)
        finally:
            process.kill()
            process.wait()
        return subprocess.CompletedProcess(command, code, out.read_text("utf-8"), err.read_text("utf-8"))


def path_for_shells():
    """Return PATH entries in which `bao-backup` is forked, followed by this Python's other scripts."""
    if sys.platform != "linux":
        return str(INSTALLED)
    script = _client_folder() / _PROGRAM.name
    if not script.exists():
        script.write_text(f'#!/bin/sh\nexec {client()} {shlex.quote(str(_PROGRAM))} "$@"\n')
        script.chmod(0o700)
    return f"{script.parent}:{INSTALLED}"


def client():
    """Return a command line that accepts Python's arguments, but forks the program from the server."""
    with _first_use:
        _server()
    return shlex.join([sys.executable, "-I", "-S", str(_CLIENT), str(_client_folder() / "requests")])


def can_fork(words):
    """Whether the command runs bao-backup or a script with this Python, without interpreter options."""
    is_ours = words[1:3] == ["-m", "bao_backup"] or "".join(words[1:2]).endswith(".py")
    return sys.platform == "linux" and words[0] == sys.executable and is_ours


class Forked:
    """A forked process, with the `subprocess.Popen` methods that tests use. It dies when the tests exit."""

    def __init__(self, words, streams, variables, folder):
        self.args = words
        self.returncode = None
        self._reading = threading.Lock()
        ours, theirs = socket.socketpair()
        self._line = Connection(ours.detach())
        with theirs, _first_use:
            numbers = [each if isinstance(each, int) else each.fileno() for each in (theirs, *streams)]
            socket.send_fds(_server(), [b"."], numbers)
        self._line.send((words[1:], dict(variables), os.path.abspath(folder or "."), _UMASK, (0, 1, 2)))
        kind, self.pid = self._line.recv()
        if kind != "pid":
            self._line.close()
            raise HarnessError(f"{words[1:4]} could not be forked")

    def has_ended(self):
        """Whether the process has exited.

        It is not reaped, so its pid stays reserved until `poll` or `wait`.
        """
        with self._reading:
            return self.returncode is not None or self._line.poll()

    def poll(self):
        """Return the exit code, or None while the process runs."""
        with self._reading:
            if self.returncode is None and self._line.poll():
                with self._line:
                    _, self.returncode = self._line.recv()
            return self.returncode

    def wait(self, timeout=None):
        """Wait for the exit code, which is negative if a signal killed the process."""
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        while self.poll() is None:
            if time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(self.args, timeout)
            # Wait without the lock, so that another thread can kill the process.
            with suppress(OSError, ValueError):  # another thread read the code and disconnected
                self._line.poll(0.1)
        return self.returncode

    def send_signal(self, number):
        """Send a signal, unless the process has already exited."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def terminate(self):
        """Send SIGTERM."""
        self.send_signal(signal.SIGTERM)

    def kill(self):
        """Send SIGKILL."""
        self.send_signal(signal.SIGKILL)


@functools.cache
def _client_folder():
    folder = Path(tempfile.mkdtemp(prefix="forks-"))
    atexit.register(isolation.remove_unless_forked, folder, os.getpid())
    return folder


@functools.cache
def _server():
    ours, theirs = socket.socketpair()
    with theirs, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as of_clients:
        of_clients.bind(str(_client_folder() / "requests"))
        server = subprocess.Popen(
            [
                sys.executable,
                "-m",
                "tests.harness.fork_server",
                str(theirs.fileno()),
                str(of_clients.fileno()),
                *isolation.guard_arguments(),
            ],
            cwd=_ROOT,
            # A fixed environment keeps output buffered, as it is for users, and keeps the current test's
            # variables out of the long-lived server.
            env={
                "LANG": "C.UTF-8",
                "HOME": os.devnull,
                "PYTHONPATH": _PATH,
                **trust.OF_TESTS,
                isolation.COVERAGE_LABEL: "",
            },
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=[theirs.fileno(), of_clients.fileno()],
            start_new_session=True,
        )
    atexit.register(server.wait)
    atexit.register(ours.close)
    return ours
