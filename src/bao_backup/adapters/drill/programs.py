"""Finds server programs on this machine, and asks each for its version."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

from bao_backup.adapters.drill.launcher import ANSWER_SECONDS, launcher_environment
from bao_backup.core.drill.server_choice import Release, ServerProgram, fits
from bao_backup.core.errors.drill import DrillServerMissingError
from bao_backup.core.products import OPENBAO, VAULT

_NAMES = ("bao", "vault")
#: "OpenBao v2.7.2 (...), built ..." and "Vault v1.21.2, built ...".
_VERSION = re.compile(rf"\b({OPENBAO}|{VAULT}) v(\d+\.\d+\.\d+[\w.+-]*)")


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
