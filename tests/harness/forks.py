"""Starts bao-backup, or a script that uses it, without the imports: most of a short command's time.

The process is real, in a session of its own, with its own variables, streams, signals and exit code. It is
forked from `fork_server`, so tests of imports, memory, encodings or `/proc` use `subprocess` instead.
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
#: The folder of the program that users start.
INSTALLED = Path(sys.executable).parent
_PROGRAM = INSTALLED / "bao-backup"
_first_use = threading.Lock()


def start(command, *, stdout, stderr, stdin=None, env=None, cwd=None):
    """As `subprocess.Popen` with a new session, for files as streams. What cannot be forked is started."""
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
    """As `subprocess.run` that captures text; `typed` is its input."""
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
    """Folders for a shell's PATH, in which `bao-backup` is forked. The other programs are this Python's."""
    if sys.platform != "linux":
        return str(INSTALLED)
    script = _client_folder() / _PROGRAM.name
    if not script.exists():
        script.write_text(f'#!/bin/sh\nexec {client()} {shlex.quote(str(_PROGRAM))} "$@"\n')
        script.chmod(0o700)
    return f"{script.parent}:{INSTALLED}"


def client():
    """A command line that takes the arguments of Python, and forks the program."""
    with _first_use:
        _server()
    return shlex.join([sys.executable, "-I", "-S", str(_CLIENT), str(_client_folder() / "requests")])


def can_fork(words):
    """Whether the command is this Python with bao-backup or a script, and no option for Python."""
    is_ours = words[1:3] == ["-m", "bao_backup"] or "".join(words[1:2]).endswith(".py")
    return sys.platform == "linux" and words[0] == sys.executable and is_ours


class Forked:
    """A forked process, with the methods of `subprocess.Popen` that tests use. It dies with the tests."""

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
        """Look without reaping it: until `poll` or `wait`, its pid is nobody else's."""
        with self._reading:
            return self.returncode is not None or self._line.poll()

    def poll(self):
        """Its exit code; None while it runs."""
        with self._reading:
            if self.returncode is None and self._line.poll():
                with self._line:
                    _, self.returncode = self._line.recv()
            return self.returncode

    def wait(self, timeout=None):
        """Its exit code, negative for a signal."""
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        while self.poll() is None:
            if time.monotonic() > deadline:
                raise subprocess.TimeoutExpired(self.args, timeout)
            # Without the lock, so that another thread can kill it.
            with suppress(OSError, ValueError):  # that one has read the code
                self._line.poll(0.1)
        return self.returncode

    def send_signal(self, number):
        """Nothing happens if it has ended."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def terminate(self):
        """SIGTERM."""
        self.send_signal(signal.SIGTERM)

    def kill(self):
        """SIGKILL."""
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
            # Output is buffered, as for users, and no test's variable lasts.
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
