"""Implements `IsolatedServer`: a real server in its own network namespace, behind a Unix socket.

`NamespacedServer` controls the process. `ServerMonitor` detects from its exit status and its log whether the
server has failed, and why.
"""

import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import msgspec

from bao_backup.adapters.drill import confined, supervisor
from bao_backup.adapters.drill.confined import CONFIG_FILE
from bao_backup.adapters.drill.isolation import verify_isolation
from bao_backup.adapters.drill.libraries import copy_libraries
from bao_backup.adapters.drill.programs import find_executable
from bao_backup.core.drill.server_choice import ServerProgram
from bao_backup.core.errors.drill import DrillInconclusiveError, NotIsolatedError
from bao_backup.ports.drill import ServerProblem

_FOLDER_PREFIX = "bao-backup-drill-"
#: In seconds. A server normally listens within one, but the machine may be very busy.
_START_TIMEOUT = 60.0
_PROBE_TIMEOUT = 20
#: The environment variables that the supervisor inherits. None of them holds a credential.
_INHERITED_VARIABLES = ("PATH", "PYTHONPATH", "LD_LIBRARY_PATH", "LANG", "TMPDIR")
#: The path of a socket has at most 107 bytes, and clients parse it as a part of a URL.
_CLIENT_SAFE_PATH = re.compile(r"[-\w./]{1,107}", re.ASCII)

#: The messages of the kernel and Go's runtime for exhausted resources and I/O errors.
_RESOURCE_ERROR = re.compile(
    r"no space left on device|disk quota exceeded|file too large|input/output error|too many open files"
    r"|out of memory|cannot allocate memory|failed to create new OS thread"
)
#: A server that cannot become active retries forever, and only its log shows that.
_SETUP_ERROR = re.compile(r'\[ERROR\] core: (post-unseal setup failed): error="?(.*?)"?$')
_TRANSIENT_ERROR = re.compile(r"context canceled|deadline exceeded|leadership lost|timed out")
_CRASH = re.compile(r"(panic|fatal error): ")
#: The number of bytes of the log that errors show with --verbose.
_LOG_TAIL_BYTES = 8 << 10


def probe_isolation() -> None:
    """Test whether this system permits the isolation, without starting a server. Raises NotIsolatedError."""
    doing = "isolate the drill server"
    _require_unshare(doing)
    command = (*supervisor.UNSHARE, sys.executable, "-I", confined.__file__)
    try:
        result = subprocess.run(  # noqa: S603 - no shell
            command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_PROBE_TIMEOUT, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise NotIsolatedError(doing, f"unshare did not finish within {_PROBE_TIMEOUT} s") from error
    except OSError as error:
        raise NotIsolatedError(doing, f"unshare failed to start: {error.strerror}") from error
    if result.returncode:
        last_line = result.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise NotIsolatedError(
            doing, last_line or f"a system call was refused (exit code {result.returncode})"
        )


def _require_unshare(doing: str) -> None:
    if shutil.which("unshare") is None:
        hint = "install util-linux, which provides unshare; drills require Linux"
        raise NotIsolatedError(doing, "the unshare command was not found", hint=hint)


class NamespacedServer:
    """A server that only this machine's user reaches, through `address`."""

    def __init__(self, program: ServerProgram) -> None:
        """Create the server's folder, in the temporary folder, and start its supervisor.

        Raises NotIsolatedError if the `unshare` command is missing.
        """
        _require_unshare("start a server for the drill")
        executable = find_executable(program.path)
        parent = Path(tempfile.gettempdir())
        supervisor.delete_abandoned(parent, _FOLDER_PREFIX)
        self.program = program
        self._monitor: ServerMonitor | None = None
        self.folder = Path(tempfile.mkdtemp(prefix=_FOLDER_PREFIX, dir=parent))
        # The path of a socket has at most 107 bytes, and that of the folder may be longer.
        descriptor = os.open(self.folder, os.O_PATH | os.O_DIRECTORY)
        self._socket_path = f"/proc/self/fd/{descriptor}/{supervisor.SOCKET}"
        self._cleanup = ExitStack()
        self._cleanup.callback(os.close, descriptor)
        (self.folder / CONFIG_FILE).write_bytes(msgspec.json.encode(_server_config()))
        # For the server's data, and for a snapshot that it is about to load.
        for name in ("data", "tmp"):
            (self.folder / name).mkdir()
        self._supervisor = subprocess.Popen(  # noqa: S603 - our own program
            [sys.executable, "-m", supervisor.__name__, str(self.folder), str(executable.path)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={name: os.environ[name] for name in _INHERITED_VARIABLES if name in os.environ},
            # A Ctrl-C in the terminal is for the drill alone.
            start_new_session=True,
        )
        try:
            copy_libraries(executable, self.folder)
        except BaseException:
            self.close()
            raise

    @property
    def address(self) -> str:
        """The URL of the server's socket, for this process alone."""
        return f"unix://{self._socket_path}"

    @property
    def shared_address(self) -> str:
        """The URL of the running server's socket, for all processes of this user."""
        path = str(self.folder.absolute() / supervisor.SOCKET)
        if self._monitor is not None and not _CLIENT_SAFE_PATH.fullmatch(path):
            path = f"/proc/{self._monitor.pid}/root/{supervisor.SOCKET}"
        return f"unix://{path}"

    def write_client_config(self) -> Path:
        """Write a configuration file that replaces ~/.bao and ~/.vault, and return its path.

        Its token helper stores nothing. Without one, `bao login` would overwrite the user's ~/.vault-token.
        """
        file = self.folder.absolute() / "client.hcl"
        file.write_text(f'token_helper = "{shutil.which("true", path=os.defpath) or "/bin/true"}"\n')
        return file

    def start(self) -> None:
        doing = f"start {self.program.path} in an isolated network"
        assert self._supervisor.stdin is not None  # noqa: S101 - both are pipes
        assert self._supervisor.stdout is not None  # noqa: S101
        self._monitor = None
        with suppress(BrokenPipeError):  # detected below, by the empty response
            os.write(self._supervisor.stdin.fileno(), b"start\n")
        response = self._supervisor.stdout.readline().split()
        if not response:
            raise DrillInconclusiveError(doing, "the server's supervisor process has exited")
        pid = int(response[0])
        log_offset = int(response[1])
        self._monitor = ServerMonitor(pid, self.folder / supervisor.LOG, log_offset)
        with self._connect(doing) as stream:
            verify_isolation(stream)

    def stop(self) -> None:
        if (monitor := self._monitor) is not None:
            with suppress(ProcessLookupError):
                os.kill(monitor.pid, signal.SIGKILL)

    def diagnose(self, *, request_failed: bool) -> ServerProblem | None:
        try:
            return self._monitor.diagnose(request_failed=request_failed) if self._monitor else None
        except FileNotFoundError:
            return ServerProblem(f"the server's folder {self.folder} was deleted", is_external=True)

    def free_bytes(self) -> int:
        return shutil.disk_usage(self.folder.parent).free

    def read_log(self) -> str:
        with suppress(FileNotFoundError):
            return _read_tail(self.folder / supervisor.LOG)
        return ""

    def close(self) -> None:
        self._monitor = None
        for pipe in (self._supervisor.stdin, self._supervisor.stdout):
            if pipe is not None:
                pipe.close()
        self._supervisor.wait()
        self._cleanup.close()

    def _connect(self, doing: str) -> socket.socket:
        """Wait until the server listens, and return a connection to its socket."""
        deadline = time.monotonic() + _START_TIMEOUT
        while True:
            stream = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                stream.connect(self._socket_path)
            except (FileNotFoundError, ConnectionRefusedError) as error:
                stream.close()
                if problem := self.diagnose(request_failed=False):
                    last_line = self.read_log().rstrip().rpartition("\n")[2]
                    if last_line.startswith("unshare"):
                        raise NotIsolatedError(
                            doing, f"this system does not allow the isolation ({last_line})"
                        ) from error
                    raise DrillInconclusiveError(doing, problem.why) from error
                if time.monotonic() > deadline:
                    why = f"the server is not listening after {_START_TIMEOUT:g} s"
                    raise DrillInconclusiveError(doing, why) from error
                time.sleep(0.05)
            else:
                return stream


def _server_config() -> dict[str, Any]:
    """Return the server's configuration. Its paths are inside the folder, which is the server's root."""
    timeouts = {"http_read_timeout": "24h", "http_idle_timeout": "24h", "max_request_duration": "24h"}
    # Lets the drill generate a root token with only the unseal key.
    generate_root = {"disable_unauthed_generate_root_endpoints": False}
    return {
        "storage": {"raft": {"path": "/data", "node_id": "drill", "performance_multiplier": "1"}},
        "listener": [
            {"unix": {"address": f"/{supervisor.SOCKET}", "tls_disable": True, **timeouts, **generate_root}},
            # Without a TCP listener a server has no address for its cluster.
            {"tcp": {"address": "127.0.0.1:8200", "tls_disable": True}},
        ],
        "api_addr": "http://127.0.0.1:8200",
        "cluster_addr": "https://127.0.0.1:8201",
        "disable_mlock": True,
        "ui": False,
        # Vault 2 has this setting in place of the listener's.
        "enable_unauthenticated_access": ["generate-root"],
    }


class ServerMonitor:
    """Monitors one run of the server, whose log begins at `offset`."""

    def __init__(self, pid: int, log: Path, offset: int) -> None:
        self.pid = pid
        self._log = log
        self._offset = offset
        self._resource_error = self._setup_error = self._crash = self._last_line = ""

    def diagnose(self, *, request_failed: bool) -> ServerProblem | None:
        """Return what went wrong with the server, or None.

        A server may survive a resource error, so that only counts once a request or the server has failed.
        """
        status = _exit_status(self.pid)
        self._scan_new_lines()
        if self._resource_error and (request_failed or self._setup_error or status is not None):
            return ServerProblem(
                f"this machine hit a resource limit or an I/O error: {self._resource_error}", is_external=True
            )
        if status is None:
            return ServerProblem(self._setup_error, is_external=False) if self._setup_error else None
        if os.WIFSIGNALED(status):
            name = signal.strsignal(os.WTERMSIG(status)) or "unknown"
            why = f"the server was killed by a signal ({name.lower()}); the machine may be out of memory"
            return ServerProblem(why, is_external=True)
        # After SIGTERM a server exits cleanly, with the code 0.
        why = f"the server exited: {self._crash or self._last_line or 'no message'}"
        return ServerProblem(why, is_external=status == 0)

    def _scan_new_lines(self) -> None:
        """Read the log lines added since the last call, and remember the errors in them."""
        with self._log.open("rb") as log:
            log.seek(self._offset)
            for raw in log:
                if raw.endswith(b"\n"):  # an incomplete line is read again next time
                    self._offset += len(raw)
                line = raw.decode("utf-8", "replace").strip()
                self._last_line = line[:300] or self._last_line
                if resource_error := _RESOURCE_ERROR.search(line):
                    self._resource_error = resource_error[0]
                elif (setup_error := _SETUP_ERROR.search(line)) and not _TRANSIENT_ERROR.search(line):
                    self._setup_error = f"{setup_error[1]}: {setup_error[2][:300]}"
                elif _CRASH.match(line):
                    self._crash = self._crash or self._last_line


def _read_tail(log: Path) -> str:
    """Return the last `_LOG_TAIL_BYTES` of a log."""
    with log.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - _LOG_TAIL_BYTES))
        return file.read().decode("utf-8", "replace")


def _exit_status(pid: int) -> int | None:
    """Return a process's exit status in the format of `waitpid`, or None while it runs.

    The supervisor leaves an exited server as a zombie, so its status is still in /proc.
    """
    try:
        # proc_pid_stat(5). The state follows the name, which is in brackets and may contain any character.
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except FileNotFoundError, ProcessLookupError:
        return int(signal.SIGKILL)  # it was killed along with its supervisor
    return int(fields[49]) if fields[0] == "Z" else None
