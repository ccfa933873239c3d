"""Finds server programs on this machine, and asks each for its version.

Finds the executable behind a command, which may be a launcher: a script, a shim or a multi-call program.

The command is asked for the status of a server at a socket of ours. The process that connects is the program.
"""

from __future__ import annotations

import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from bao_backup.adapters.drill.isolation import peer_process
from bao_backup.core.drill.server_choice import Release, ServerProgram, fits
from bao_backup.core.errors.drill import DrillServerMissingError
from bao_backup.core.products import OPENBAO, VAULT

_NAMES = ("bao", "vault")
#: "OpenBao v2.7.2 (...), built ..." and "Vault v1.21.2, built ...".
_VERSION = re.compile(rf"\b({OPENBAO}|{VAULT}) v(\d+\.\d+\.\d+[\w.+-]*)")

#: A launcher may need any variable, but no credential and no setting of a client.
_WITHHELD = re.compile(
    r"^(AWS|AZURE|GOOGLE|BACKUP)_|^(BAO|VAULT)_(ADDR|AGENT|CA|CLIENT|HEADERS)|TOKEN|SECRET|PASSWORD|KEY|PROXY",
    re.IGNORECASE,
)
ANSWER_SECONDS = 60


def _find_programs(on_broken: Callable[[str], None]) -> Iterator[ServerProgram]:
    """Each program `bao` and `vault` on the PATH, in its order. A broken one is passed to `on_broken`."""
    found = (shutil.which(name, path=folder) for folder in os.get_exec_path() for name in _NAMES)
    for path in dict.fromkeys(filter(None, found)):
        try:
            yield read_program(Path(path))
        except DrillServerMissingError as error:
            on_broken(f"{path} ({error.why})")


def find_program(named: Path | None, backup: Release) -> ServerProgram:
    """The named program, or the first on the PATH that fits the backup. Raises DrillServerMissingError."""
    unfit, hint = list[str](), None
    for program in [read_program(named)] if named else _find_programs(unfit.append):
        if fits(program, backup, named=named is not None):
            return program
        unfit.append(f"{program.path} ({program})")
        if program.is_other_product(backup):
            hint = f"install {backup.product}; to test a migration, set --server-binary to the other product"
    why = f"the backup is from {backup}; server binaries found: {', '.join(unfit) or 'none on the PATH'}"
    raise DrillServerMissingError("find a server for the drill", why, hint=hint)


def read_program(path: Path) -> ServerProgram:
    """Ask a program for its version. Raises DrillServerMissingError if it is no server."""
    doing = f"get the version of {path}"
    try:
        done = subprocess.run(  # noqa: S603 - no shell
            [path.absolute(), "version"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
            timeout=ANSWER_SECONDS,
            env=launcher_environment(),
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        why = (getattr(error, "strerror", "") or "timed out").lower()
        raise DrillServerMissingError(doing, why) from error
    found = _VERSION.search(done.stdout)
    if not found:
        said = done.stderr.strip().rpartition("\n")[2][:200] if done.returncode else ""
        raise DrillServerMissingError(doing, said or "the program is neither OpenBao nor Vault")
    return ServerProgram(path=str(path.absolute()), product=found[1], version=found[2])


class Executable(NamedTuple):
    """A file that the kernel can execute."""

    path: Path
    #: The LD_LIBRARY_PATH that it runs with.
    library_path: str = ""


def launcher_environment() -> dict[str, str]:
    """The variables for a command that runs outside of the isolation."""
    kept = {name: value for name, value in os.environ.items() if not _WITHHELD.search(name)}
    # Without a token, the program would ask the user's token helper for one.
    return kept | {"BAO_TOKEN": "none", "VAULT_TOKEN": "none"}


def find_executable(command: str) -> Executable:
    """The executable that the command ends in. The command's own file if it does not reveal one."""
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
                found = _wait_for_caller(listener, process)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
    return found or Executable(Path(command).resolve(), os.environ.get("LD_LIBRARY_PATH", ""))


def _wait_for_caller(listener: socket.socket, process: subprocess.Popen[bytes]) -> Executable | None:
    until = time.monotonic() + ANSWER_SECONDS
    while process.poll() is None and time.monotonic() < until:
        with suppress(TimeoutError, ProcessLookupError), listener.accept()[0] as stream:
            pid = peer_process(stream)
            # Any user can connect to an abstract socket.
            if pid and os.getsid(pid) == process.pid:
                return _executable_of(Path(f"/proc/{pid}"))
    return None


def _executable_of(process: Path) -> Executable | None:
    try:
        path, variables = (process / "exe").readlink(), (process / "environ").read_bytes().split(b"\0")
    except PermissionError:
        # A file with capabilities hides both, and Vault's packages set cap_ipc_lock.
        named = shutil.which(os.fsdecode((process / "cmdline").read_bytes().partition(b"\0")[0]))
        return Executable(Path(named).resolve()) if named else None
    values = dict(os.fsdecode(each).partition("=")[::2] for each in variables)
    return Executable(path, values.get("LD_LIBRARY_PATH", ""))
