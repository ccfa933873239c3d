"""Finds the server programs on this machine, with their versions and their real executables.

A command may be a launcher: a script, a shim or a multi-call program. To find the executable behind it, its
`status` command is pointed at a temporary socket: the process that connects is the real program.
"""

import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.drill.isolation import peer_pid
from bao_backup.core.drill.server_choice import Release, ServerProgram, can_drill
from bao_backup.core.errors.drill import DrillServerMissingError
from bao_backup.core.products import OPENBAO, VAULT

_COMMAND_NAMES = ("bao", "vault")
#: "OpenBao v2.7.2 (...), built ..." and "Vault v1.21.2, built ...".
_VERSION_PATTERN = re.compile(rf"\b({OPENBAO}|{VAULT}) v(\d+\.\d+\.\d+[\w.+-]*)")

#: A launcher may need any variable, but no credential and no setting of a client.
_REMOVED_VARIABLES = re.compile(
    r"^(AWS|AZURE|GOOGLE|BACKUP)_|^(BAO|VAULT)_(ADDR|AGENT|CA|CLIENT|HEADERS)|TOKEN|SECRET|PASSWORD|KEY|PROXY",
    re.IGNORECASE,
)
COMMAND_TIMEOUT = 60


def _find_programs(on_broken: Callable[[str], None]) -> Iterator[ServerProgram]:
    """Yield each `bao` and `vault` on the PATH, in order. A broken one is reported to `on_broken`."""
    paths = (shutil.which(name, path=folder) for folder in os.get_exec_path() for name in _COMMAND_NAMES)
    for path in dict.fromkeys(filter(None, paths)):
        try:
            yield identify_program(Path(path))
        except DrillServerMissingError as error:
            on_broken(f"{path} ({error.why})")


def find_program(explicit_path: Path | None, backup: Release) -> ServerProgram:
    """Return the program at `explicit_path`, or else the first on the PATH that can drill the backup.

    Raises DrillServerMissingError.
    """
    rejected: list[str] = []
    hint = None
    programs: Iterable[ServerProgram] = (
        [identify_program(explicit_path)] if explicit_path else _find_programs(rejected.append)
    )
    for program in programs:
        if can_drill(program, backup, explicit=explicit_path is not None):
            return program
        rejected.append(f"{program.path} ({program})")
        if program.is_other_product(backup):
            hint = f"install {backup.product}; to test a migration, set --server-binary to the other product"
    why = f"the backup is from {backup}; server binaries found: {', '.join(rejected) or 'none on the PATH'}"
    raise DrillServerMissingError("find a server for the drill", why, hint=hint)


def identify_program(path: Path) -> ServerProgram:
    """Run a program's `version` command, and parse it. Raises DrillServerMissingError for a non-server."""
    doing = f"get the version of {path}"
    try:
        result = subprocess.run(  # noqa: S603 - no shell
            [path.absolute(), "version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
            timeout=COMMAND_TIMEOUT,
            env=launcher_environment(),
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        why = (getattr(error, "strerror", "") or "timed out").lower()
        raise DrillServerMissingError(doing, why) from error
    match = _VERSION_PATTERN.search(result.stdout)
    if not match:
        last_line = result.stderr.strip().rpartition("\n")[2][:200] if result.returncode else ""
        raise DrillServerMissingError(doing, last_line or "the program is neither OpenBao nor Vault")
    return ServerProgram(path=str(path.absolute()), product=match[1], version=match[2])


class Executable(NamedTuple):
    """A file that the kernel can execute."""

    path: Path
    #: The LD_LIBRARY_PATH that it runs with.
    library_path: str = ""


def launcher_environment() -> dict[str, str]:
    """Return the environment for a command that runs outside the isolation, without credentials."""
    kept = {name: value for name, value in os.environ.items() if not _REMOVED_VARIABLES.search(name)}
    # Without a token, the program would ask the user's token helper for one.
    return kept | {"BAO_TOKEN": "none", "VAULT_TOKEN": "none"}


def find_executable(command: str) -> Executable:
    """Return the executable behind a command, which may be a wrapper script or a shim.

    Runs `COMMAND status` against a temporary socket: the process that connects is the real program. If none
    connects, returns the command's own file.
    """
    name = f"bao-backup-{secrets.token_hex(8)}"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"\0{name}")  # Go writes an abstract address with "@"
        listener.listen()
        listener.settimeout(0.05)
        with subprocess.Popen(  # noqa: S603 - no shell
            [command, "status", f"-address=unix://@{name}"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=launcher_environment(),
            start_new_session=True,
        ) as process:
            try:
                executable = _wait_for_client(listener, process)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
    return executable or Executable(Path(command).resolve(), os.environ.get("LD_LIBRARY_PATH", ""))


def _wait_for_client(listener: socket.socket, process: subprocess.Popen[bytes]) -> Executable | None:
    """Wait until `process` or a descendant connects, and return its executable. None if none does."""
    deadline = time.monotonic() + COMMAND_TIMEOUT
    while process.poll() is None and time.monotonic() < deadline:
        with suppress(TimeoutError, ProcessLookupError), listener.accept()[0] as stream:
            pid = peer_pid(stream)
            # Any user can connect to an abstract socket.
            if pid and os.getsid(pid) == process.pid:
                return _read_executable(Path(f"/proc/{pid}"))
    return None


def _read_executable(proc_folder: Path) -> Executable | None:
    """Read the executable and the library path of a process from its folder in /proc."""
    try:
        path = (proc_folder / "exe").readlink()
        variables = (proc_folder / "environ").read_bytes().split(b"\0")
    except PermissionError:
        # A file with capabilities hides both, and Vault's packages set cap_ipc_lock.
        command = os.fsdecode((proc_folder / "cmdline").read_bytes().partition(b"\0")[0])
        command_path = shutil.which(command)
        return Executable(Path(command_path).resolve()) if command_path else None
    assignments = (os.fsdecode(variable).partition("=") for variable in variables)
    environment = {name: value for name, _, value in assignments}
    return Executable(path, environment.get("LD_LIBRARY_PATH", ""))
