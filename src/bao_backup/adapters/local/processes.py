"""Spawns executor processes in their own sessions, so that they outlive a crash of the manager."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from bao_backup.adapters.local.run_folder import CLAIM_VARIABLE, RunFolder
from bao_backup.core.errors.base import InternalError
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE
from bao_backup.ownership import open_file

#: A run does not inherit the manager's variables with these prefixes, because they select a document.
EXCLUDED_VARIABLE_PREFIXES = ("BACKUP_", "BAO_BACKUP_", "CLUSTER_")
ALWAYS_INHERITED_VARIABLES = {"BAO_BACKUP_VERBOSE", USER_LOGIN_VARIABLE}

#: Children that keep running after `close`. Python warns if a running `Popen` is garbage-collected.
_detached_children: list[subprocess.Popen[bytes]] = []


class Processes:
    """The processes of runs: our children, and those that an earlier manager started."""

    def __init__(self) -> None:
        self._children: dict[Path, subprocess.Popen[bytes]] = {}

    def start(
        self, folder: RunFolder, environment: Mapping[str, str], command: Sequence[str] = ("backup",)
    ) -> bool:
        """Start the run's executor with this command. Return False if the run already has a process.

        Raises InternalError when the process cannot be started.
        """
        claim = folder.claim()
        if claim is None:
            return False
        inherited = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(EXCLUDED_VARIABLE_PREFIXES) or name in ALWAYS_INHERITED_VARIABLES
        }
        run_variables = {CLAIM_VARIABLE: str(claim), "BACKUP_RESULT_PATH": str(folder.result_file)}
        try:
            with open(folder.log_file, "ab", opener=open_file) as log:
                self._children[folder.path] = subprocess.Popen(  # noqa: S603 - our own program
                    [sys.executable, "-P", "-m", "bao_backup", *command],
                    env={**inherited, **environment, **run_variables},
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
        """Return whether this process started the run."""
        return folder.path in self._children

    def is_running(self, folder: RunFolder) -> bool:
        """Return whether the run has a live process."""
        child = self._children.get(folder.path)
        return (child is not None and child.poll() is None) or folder.is_claimed()

    def send_signal(self, folder: RunFolder, signum: signal.Signals) -> None:
        """Send a signal to the process of the run, if there is one."""
        child = self._children.get(folder.path)
        pid = child.pid if child is not None and child.poll() is None else folder.holder_pid()
        if pid is not None:
            try:
                os.kill(pid, signum)
            except ProcessLookupError:
                return  # it has just exited

    def describe_exit(self, folder: RunFolder) -> str:
        """Describe how the process exited."""
        child = self._children.get(folder.path)
        code = child.poll() if child is not None else None
        if code is None:
            return "the process no longer exists"
        if code < 0:
            return f"the process was killed by {signal.Signals(-code).name}"
        return f"the process exited with {code}"

    def close(self) -> None:
        """Detach from the child processes, which keep running."""
        _detached_children.extend(child for child in self._children.values() if child.poll() is None)
        self._children.clear()

    def forget(self, folder: RunFolder) -> None:
        """Reap the child process of a finished run, and stop tracking it."""
        child = self._children.pop(folder.path, None)
        if child is not None:
            child.wait()
