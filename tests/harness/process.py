"""Runs server processes in their own sessions, waits until they are ready, and stops them by pid.

On Linux, a server is killed when the tests exit, so none is orphaned.
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path

from tests.harness import forks
from tests.harness.errors import HarnessError, RequestError
from tests.harness.running import Running

#: A wrapper that asks Linux to kill it when its parent dies (prctl 1: PR_SET_PDEATHSIG), and then execs the
#: server. Thus a test run that is killed leaves no servers behind.
DIES_WITH_PARENT = """
import os, signal, sys
if sys.platform == "linux":
    import ctypes
    ctypes.CDLL(None).prctl(1, signal.SIGKILL)
    if os.getppid() != int(sys.argv[1]):
        sys.exit("the parent is gone already")
os.execvpe(sys.argv[2], sys.argv[2:], os.environ)
"""

#: For PR_SET_PDEATHSIG, the parent is the thread that started the process, so one long-lived thread starts
#: all servers.
_starter = ThreadPoolExecutor(1, thread_name_prefix="starts-servers")

#: Drops the two capabilities that let root open every file (prctl 24: PR_CAPBSET_DROP).
_DROPS_CAPABILITIES = """
import ctypes, os, sys
if os.geteuid() == 0 and any(ctypes.CDLL(None).prctl(24, capability) for capability in (1, 2)):
    sys.exit("root may not give up its capabilities")
os.execv(sys.argv[1], sys.argv[1:])
"""
#: A command prefix that makes file permissions apply even if root runs the tests.
OBEYS_FILE_MODES = (sys.executable, "-I", "-S", "-c", _DROPS_CAPABILITIES)

#: Tests give timeouts for an idle machine. They are multiplied by this factor to allow for a busy one.
SLOWER = 4
_ANY_TRUE_VALUE = object()

#: The servers that ran during the current test, in order: `tests/evidence.py` keeps their logs.
started: dict[ServerProcess, None] = {}


class PatientEvent(threading.Event):
    """An event whose timeouts are multiplied by `SLOWER`, like those of `wait_until`."""

    def wait(self, timeout: float | None = None) -> bool:
        return super().wait(timeout and timeout * SLOWER)


def wait_until(
    what: str,
    probe: Callable[[], object],
    *,
    seconds: float,
    equals: object = _ANY_TRUE_VALUE,
    every: float = 0.05,
    log: Path | None = None,
) -> None:
    """Call `probe` until it returns a true value or, if `equals` is given, that value.

    A RequestError means "not yet", and any other exception propagates. On a timeout, this raises HarnessError
    with the probe's last result and the tail of the log.
    """
    begun = probed_at = time.monotonic()
    deadline = probed_at + seconds * SLOWER
    while True:
        try:
            answer = probe()
        except RequestError as error:
            answer = error
        else:
            if answer if equals is _ANY_TRUE_VALUE else answer == equals:
                return
        now = time.monotonic()
        if now > deadline:
            last = answer if isinstance(answer, RequestError) else repr(answer)
            raise HarnessError(f"{what}: not within {seconds * SLOWER:g} s; last answer: {last}{tail(log)}")
        # Long waits back off. An `every` below 0.1 s is meant to catch a brief state, so it stays constant.
        pause = max(every, min((now - begun) / 10, 4 * every)) if every >= 0.1 else every
        # An expensive probe must not starve the process that it waits for.
        time.sleep(min(max(pause, 2 * (now - probed_at)), 10 * every))
        probed_at = time.monotonic()


def kill_group(leader: int) -> None:
    """Send SIGKILL to the process group of a child that may have exited, but has not been reaped yet."""
    try:
        os.killpg(leader, signal.SIGKILL)
    except PermissionError, ProcessLookupError:
        # macOS rejects a signal to a group whose processes have all exited. Linux accepts it.
        if sys.platform != "darwin":
            raise


def _threads_of(pid: int) -> list[Path]:
    try:
        return list(Path(f"/proc/{pid}/task").iterdir())
    except FileNotFoundError, ProcessLookupError:  # the process was just reaped, or there is no /proc
        return []


def children_of(pid: int) -> list[int]:
    """Return the pids of a process's children, including those that have exited but are not reaped yet."""
    found: list[int] = []
    for thread in _threads_of(pid):
        with contextlib.suppress(OSError):  # the thread has just exited
            found += [int(child) for child in (thread / "children").read_text(encoding="ascii").split()]
    return found


def is_asleep(pid: int) -> bool:
    """Whether every thread of a process is sleeping. A thread that is waiting for a CPU does not count."""
    states = set()
    for thread in _threads_of(pid):
        with contextlib.suppress(OSError):  # the thread has just exited
            states.add((thread / "stat").read_text(encoding="utf-8").rpartition(")")[2].split()[0])
    return states == {"S"}


def complete_lines(log: Path) -> list[str]:
    """Return the lines of a log that is still being written, without an incomplete last line.

    On Linux, a reader can see the first part of a write that crosses a page boundary, even if it was a single
    system call.
    """
    return [line.decode() for line in log.read_bytes().split(b"\n")[:-1]]


def tail(log: Path | None, lines: int = 15) -> str:
    """Return the last lines of a log, formatted for an error message."""
    if log is None or not log.exists():
        return ""
    end = log.read_text(encoding="utf-8", errors="replace").splitlines()[-lines:]
    return "".join([f"; the end of {log}:", *(f"\n    {line}" for line in end)])


class ServerProcess(Running):
    """One server: its command, its log and, while it runs, its pid.

    The server can be restarted after it has stopped, and then appends to the same log.
    """

    def __init__(
        self,
        name: str,
        command: Sequence[str | Path],
        *,
        log: Path,
        variables: Mapping[str, str] | None = None,
        forked: bool = False,
    ) -> None:
        """With `forked`, a bao-backup command is started through `forks`."""
        self.name = name
        self.forked = forked
        self.command = [str(part) for part in command]
        self.log = log
        #: Further files or folders that may explain a failure.
        self.other_logs: list[Path] = []
        self.variables = dict(variables or {})
        self._process: subprocess.Popen[bytes] | forks.Forked | None = None

    @property
    def running(self) -> bool:
        """Whether the process exists (ready or not)."""
        return self._process is not None and self._process.poll() is None

    @property
    def pid(self) -> int:
        """The pid of the running process."""
        if self._process is None or not self.running:
            raise HarnessError(f"{self.name} is not running{tail(self.log)}")
        return self._process.pid

    def start(self) -> None:
        """Start the process. Use `wait_ready` to wait for its first response."""
        if self.running:
            raise HarnessError(f"{self.name} runs already")
        self.log.parent.mkdir(parents=True, exist_ok=True)
        self._process = _starter.submit(self._spawn).result()
        started[self] = None

    def _spawn(self) -> subprocess.Popen[bytes] | forks.Forked:
        wrapper = [sys.executable, "-I", "-S", "-c", DIES_WITH_PARENT, str(os.getpid())]
        command = self.command if self.forked else [*wrapper, *self.command]
        with self.log.open("ab") as log:
            return forks.start(command, env=os.environ | self.variables, stdout=log, stderr=log)

    def wait_ready(self, probe: Callable[[], bool], *, seconds: float = 30) -> None:
        """Wait until `probe` returns true. Raises HarnessError immediately if the process exits."""

        def answers() -> bool:
            if not self.running:
                raise HarnessError(f"{self.name} ended while it started{tail(self.log)}")
            return probe()

        wait_until(f"{self.name} to be ready", answers, seconds=seconds, log=self.log)

    def stop(self, grace: float = 10) -> None:
        """Send SIGTERM, then SIGKILL after `grace` seconds.

        Does nothing if the process has already exited.
        """
        if self.running:
            os.kill(self.pid, signal.SIGTERM)
            deadline = time.monotonic() + grace
            while not self._ended() and time.monotonic() < deadline:
                time.sleep(0.02)
            self._kill_session()

    def kill(self) -> None:
        """Simulate a crash by sending SIGKILL to the server and its children."""
        if not self.running:
            raise HarnessError(f"{self.name} is not running{tail(self.log)}")
        self._kill_session()

    @contextlib.contextmanager
    def paused(self) -> Iterator[bool]:
        """Suspend the process during the block, and note that in its log. Yields whether it was running.

        Another thread may stop or restart the server in the meantime.
        """
        process = self._process

        def send(number: signal.Signals) -> bool:
            # Avoid `poll`, which would reap the process while another thread is stopping it.
            if process is not None and process.returncode is None:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process.pid, number)
                    return True
            return False

        try:
            if was_running := send(signal.SIGSTOP):
                with contextlib.suppress(FileNotFoundError), self.log.open("a", encoding="utf-8") as log:
                    print(
                        datetime.now(UTC).isoformat(timespec="milliseconds"), "paused by the tests", file=log
                    )
            yield was_running
        finally:
            send(signal.SIGCONT)

    def _ended(self) -> bool:
        process = self._process
        if process is None or process.returncode is not None:
            return True
        if isinstance(process, forks.Forked):
            return process.has_ended()
        # Check without reaping: until the process is reaped, its pid and process group cannot be reused.
        return os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT | os.WNOHANG) is not None

    def _kill_session(self) -> None:
        process = self._process
        if process is not None and process.returncode is None:
            kill_group(process.pid)
            process.wait()
