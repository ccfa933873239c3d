"""Processes of runs, in sessions of their own, so that they outlive a crash of the manager."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from bao_backup.adapters.local.run_folder import CLAIM_VARIABLE, RunFolder
from bao_backup.core.errors.base import InternalError
from bao_backup.core.storage.settings import USER_LOGIN
from bao_backup.ownership import open_file

#: Variables that a run does not inherit from the manager: they choose a document.
OWN_VARIABLES = ("BACKUP_", "BAO_BACKUP_", "CLUSTER_")
KEPT_VARIABLES = {"BAO_BACKUP_VERBOSE", USER_LOGIN}

#: Runs that continue after `close`. Python warns when the object of a living process is collected.
_continuing: list[subprocess.Popen[bytes]] = []


class Processes:
    """The processes of runs: our children, and those that an earlier manager started."""

    def __init__(self) -> None:
        self._children: dict[Path, subprocess.Popen[bytes]] = {}

    def start(
        self, folder: RunFolder, environment: Mapping[str, str], command: Sequence[str] = ("backup",)
    ) -> bool:
        """Start the executor of a run with this command; False when the run has a process already.

        Raises InternalError when the process cannot be started.
        """
        claim = folder.claim()
        if claim is None:
            return False
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(OWN_VARIABLES) or name in KEPT_VARIABLES
        }
        own = {CLAIM_VARIABLE: str(claim), "BACKUP_RESULT_PATH": str(folder.result_file)}
        try:
            with open(folder.log_file, "ab", opener=open_file) as log:
                self._children[folder.path] = subprocess.Popen(  # noqa: S603 - our own program
                    [sys.executable, "-P", "-m", "bao_backup", *command],
                    env={**inherited, **environment, **own},
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    pass_fds=(claim,),
                    start_new_session=True,
                )
        except OSError as error:
            raise InternalError(f"start the run in {folder.path}", error.strerror or "failed") from error
        finally:
            os.close(claim)
        return True

    def is_child(self, folder: RunFolder) -> bool:
        """Whether this process started the run."""
        return folder.path in self._children

    def is_under_way(self, folder: RunFolder) -> bool:
        """Whether the run has a process now."""
        child = self._children.get(folder.path)
        return (child is not None and child.poll() is None) or folder.is_claimed()

    def send(self, folder: RunFolder, number: signal.Signals) -> None:
        """Send a signal to the process of the run, if there is one."""
        child = self._children.get(folder.path)
        pid = child.pid if child is not None and child.poll() is None else folder.claimed_by()
        if pid is not None:
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                return  # it has just ended

    def describe_end(self, folder: RunFolder) -> str:
        """Describe how the process ended."""
        child = self._children.get(folder.path)
        code = child.poll() if child is not None else None
        if code is None:
            return "the process no longer exists"
        if code < 0:
            return f"the process was killed by {signal.Signals(-code).name}"
        return f"the process exited with {code}"

    def close(self) -> None:
        """Let the processes continue without this one."""
        _continuing.extend(child for child in self._children.values() if child.poll() is None)
        self._children.clear()

    def forget(self, folder: RunFolder) -> None:
        """Remove a finished run from memory."""
        child = self._children.pop(folder.path, None)
        if child is not None:
            child.wait()
