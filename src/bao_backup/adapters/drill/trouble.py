"""Tells from its process and its log whether a drill's server has given up, and why."""

from __future__ import annotations

import os
import re
import signal
from pathlib import Path

from bao_backup.ports.drill import ServerTrouble

#: How the kernel and Go's runtime name the limits of a machine.
_LIMIT = re.compile(
    r"no space left on device|disk quota exceeded|file too large|input/output error|too many open files"
    r"|out of memory|cannot allocate memory|failed to create new OS thread"
)
#: A server that cannot become active tries again for ever, and only its log says so.
_GAVE_UP = re.compile(r'\[ERROR\] core: (post-unseal setup failed): error="?(.*?)"?$')
_PASSING = re.compile(r"context canceled|deadline exceeded|leadership lost|timed out")
_CRASH = re.compile(r"(panic|fatal error): ")
#: The number of bytes of the log that errors show with --verbose.
_LOG_END = 8 << 10


class ServerWatch:
    """Follows one run of the server, whose log begins at `offset`."""

    def __init__(self, pid: int, log: Path, offset: int) -> None:
        self.pid = pid
        self._log = log
        self._offset = offset
        self._limit = self._gave_up = self._crash = self._last = ""

    def trouble(self, *, failed: bool) -> ServerTrouble | None:
        """See the port. A server may survive a limit, so that only counts after something has `failed`."""
        status = _exit_status(self.pid)
        self._read_on()
        if self._limit and (failed or self._gave_up or status is not None):
            return ServerTrouble(
                f"this machine hit a resource limit or an I/O error: {self._limit}", of_machine=True
            )
        if status is None:
            return ServerTrouble(self._gave_up, of_machine=False) if self._gave_up else None
        if os.WIFSIGNALED(status):
            name = signal.strsignal(os.WTERMSIG(status)) or "unknown"
            why = f"the server was killed by a signal ({name.lower()}); the machine may be out of memory"
            return ServerTrouble(why, of_machine=True)
        # After SIGTERM a server ends in order, with the code 0.
        why = f"the server exited: {self._crash or self._last or 'no message'}"
        return ServerTrouble(why, of_machine=status == 0)

    def _read_on(self) -> None:
        with self._log.open("rb") as log:
            log.seek(self._offset)
            for raw in log:
                self._offset += len(raw) if raw.endswith(b"\n") else 0
                line = raw.decode("utf-8", "replace").strip()
                self._last = line[:300] or self._last
                if limit := _LIMIT.search(line):
                    self._limit = limit[0]
                elif (gave_up := _GAVE_UP.search(line)) and not _PASSING.search(line):
                    self._gave_up = f"{gave_up[1]}: {gave_up[2][:300]}"
                elif _CRASH.match(line):
                    self._crash = self._crash or self._last


def read_end(log: Path) -> str:
    """The end of a log."""
    with log.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - _LOG_END))
        return file.read().decode("utf-8", "replace")


def _exit_status(pid: int) -> int | None:
    """The status as from `waitpid`; None while the process runs. The keeper leaves it a zombie."""
    try:
        # proc_pid_stat(5). The state follows the name, which is in brackets and may contain any character.
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return int(signal.SIGKILL)  # it went with its keeper
    return int(fields[49]) if fields[0] == "Z" else None
