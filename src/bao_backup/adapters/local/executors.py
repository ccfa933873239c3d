"""Starts, monitors and stops the executor processes of runs, including those of a previous manager.

Each executor runs in its own session, so that it outlives a crash of the manager. A run is orphaned if it has
no database row, because the database was lost while it was running.

Never decides when a run starts; `core.reconcile` does.
"""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Container, Mapping, Sequence
from pathlib import Path

from bao_backup.adapters.local.run_folder import CLAIM_VARIABLE, RunFolder, cluster_folder_name
from bao_backup.adapters.local.runs import RunRow, RunTable
from bao_backup.core.catalog.names import is_maintenance_run
from bao_backup.core.errors.base import InternalError
from bao_backup.core.reconcile.backup.observed import Run, RunState
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.result import reword_for_manager
from bao_backup.core.storage.settings import USER_LOGIN_VARIABLE
from bao_backup.host.ownership import open_file
from bao_backup.ports import Clock

#: A run that has not exited this long after its deadline is killed.
KILL_GRACE_SECONDS = 60.0

#: A run does not inherit the manager's variables with these prefixes, because they select a document.
EXCLUDED_VARIABLE_PREFIXES = ("BACKUP_", "BAO_BACKUP_", "CLUSTER_")
ALWAYS_INHERITED_VARIABLES = {"BAO_BACKUP_VERBOSE", USER_LOGIN_VARIABLE}

#: Children that keep running after `close`. Python warns if a running `Popen` is garbage-collected.
_detached_children: list[subprocess.Popen[bytes]] = []


class Executors:
    """Manages the processes of runs, using the database and the run folders.

    Args:
        folder: the folder of all runs. It has a folder for each cluster, with a folder for each run.
        runs: the runs in the database.
        clock: the source of time.
    """

    def __init__(self, folder: Path, runs: RunTable, clock: Clock) -> None:
        self._folder = folder
        self.runs = runs
        self._clock = clock
        self._processes = Processes()
        # A crash may leave folders of runs that just left the history: they are orphans, too.
        tracked = {self.run_folder(uid, name).path for uid, name in runs.list_names()}
        self._orphans = OrphanedRuns(folder, tracked)
        self._first_seen: dict[tuple[str, str], float] = {}

    def close(self) -> None:
        """Detach from the processes, which keep running."""
        self._processes.close()

    def run_folder(self, uid: str, name: str) -> RunFolder:
        """Return the folder with a run's files."""
        return RunFolder(self.cluster_folder(uid) / name)

    def cluster_folder(self, uid: str) -> Path:
        """Return the folder with a cluster's runs."""
        return self._folder / cluster_folder_name(uid)

    def start(
        self,
        uid: str,
        name: str,
        deadline_seconds: float,
        environment: Mapping[str, str],
        command: tuple[str, ...] = ("backup",),
    ) -> None:
        """Start the run's process with this command, unless it was started before.

        Raises InternalError when the process cannot be started.
        """
        row = self.runs.add(uid, name, self._clock.now(), deadline_seconds)
        folder = self.run_folder(uid, name)
        if row is None or row.started or self._processes.is_child(folder) or folder.read_result() is not None:
            return
        if self._processes.start(folder, environment, command):
            self.runs.mark_started(uid, name)

    def forget(self, uid: str, name: str) -> None:
        """Remove a finished run from memory. Its files stay."""
        self._processes.forget(self.run_folder(uid, name))
        self._first_seen.pop((uid, name), None)

    # --- observing runs ------------------------------------------------------------------------

    def observe_runs(self, uid: str) -> list[Run]:
        """Return the current state of the cluster's open runs, including orphaned ones."""
        runs = [self.observe_run(row) for row in self.runs.list_open(uid)]
        orphans = self._orphans.running_in(self.cluster_folder(uid))
        return [run for run in runs if run is not None] + [
            Run(name=orphan.path.name, state=RunState.UNFINISHED) for orphan in orphans
        ]

    def observe_run(self, row: RunRow) -> Run | None:
        """Return the run's current state, or None if its process never started, so that it is restarted."""
        if self.is_running(row):
            return Run(name=row.name, state=RunState.UNFINISHED)
        folder = self.run_folder(row.uid, row.name)
        result = reword_for_manager(folder.read_result())
        if result is None and not row.started and not self._processes.is_child(folder):
            return None
        return Run(
            name=row.name, state=RunState.FINISHED, result=result or self._build_missing_result(row, folder)
        )

    def is_running(self, row: RunRow) -> bool:
        """Return whether the run has a live process."""
        return self._processes.is_running(self.run_folder(row.uid, row.name))

    def count_open(self) -> int:
        """Return the number of runs, across all clusters, whose result is not in the status yet."""
        return len(self.runs.list_open()) + len(self._orphans.running())

    def _build_missing_result(self, row: RunRow, folder: RunFolder) -> Result:
        """Build a failed result for a run whose process exited without one."""
        output = folder.last_output()
        detail = self._processes.describe_exit(folder)
        if output:
            detail += f"; last output: {output}"
        return Result(
            outcome=Outcome.FAILED,
            reason="NoResult",
            message=f"the run {row.name} ended without a result: {detail}",
            exit_code=8,
            started=row.created_at,
            finished=self._clock.now(),
        )

    # --- orphaned runs -------------------------------------------------------------------------

    def clusters_with_orphans(self, list_uids: Callable[[], set[str]]) -> set[str]:
        """Return the uids of the clusters that have a running process without a row in the database.

        `list_uids` returns the uids of all clusters. It is only called if such an orphaned run exists.
        """
        if not self._orphans.running():
            return set()
        return {uid for uid in list_uids() if self._orphans.running_in(self.cluster_folder(uid))}

    def remove_ended_orphans(self) -> set[Path]:
        """Delete the orphaned runs that ended since the last call. Return their clusters' folders."""
        return self._orphans.remove_ended()

    # --- stopping runs -------------------------------------------------------------------------

    def kill_if_overdue(self, row: RunRow) -> None:
        """Kill a run that has exceeded its deadline and grace period since this manager first saw it."""
        now = self._clock.monotonic()
        first_seen = self._first_seen.setdefault((row.uid, row.name), now)
        if now - first_seen > row.deadline + KILL_GRACE_SECONDS:
            self._processes.send_signal(self.run_folder(row.uid, row.name), signal.SIGKILL)

    def interrupt(self, uid: str, name: str) -> None:
        """Send SIGTERM to the run if it is running. It aborts its upload, and writes a result."""
        self._processes.send_signal(self.run_folder(uid, name), signal.SIGTERM)

    def interrupt_maintenance(self) -> None:
        """Send SIGTERM to all maintenance runs. The next run resumes their work."""
        for row in self.runs.list_open():
            if is_maintenance_run(row.name) and self.is_running(row):
                self._processes.send_signal(self.run_folder(row.uid, row.name), signal.SIGTERM)

    def interrupt_all(self) -> None:
        """Send SIGTERM to every run. Each aborts its upload, and writes a result."""
        for row in self.runs.list_open():
            if self.is_running(row):
                self._processes.send_signal(self.run_folder(row.uid, row.name), signal.SIGTERM)
        for orphan in self._orphans.running():
            self._processes.send_signal(orphan, signal.SIGTERM)


class OrphanedRuns:
    """Run folders without a row in the database. Those without a process are removed immediately.

    Args:
        runs_folder: the folder of all runs. It has a folder for each cluster, with a folder for each run.
        tracked: the folders of the runs in the database.
    """

    def __init__(self, runs_folder: Path, tracked: Container[Path]) -> None:
        orphans = [RunFolder(path) for path in runs_folder.glob("*/*") if path not in tracked]
        self._folders = [folder for folder in orphans if not _remove_if_ended(folder)]

    def running(self) -> list[RunFolder]:
        """Return the orphaned runs that still have a process."""
        return [folder for folder in self._folders if folder.is_claimed()]

    def running_in(self, cluster_folder: Path) -> list[RunFolder]:
        """Return the orphaned runs in a cluster's folder that still have a process."""
        return [folder for folder in self.running() if folder.path.parent == cluster_folder]

    def remove_ended(self) -> set[Path]:
        """Delete the orphaned runs that ended since the last call. Return their clusters' folders."""
        ended = [folder for folder in self._folders if _remove_if_ended(folder)]
        self._folders = [folder for folder in self._folders if folder not in ended]
        return {folder.path.parent for folder in ended}


def _remove_if_ended(folder: RunFolder) -> bool:
    if folder.is_claimed():
        return False
    folder.remove()
    return True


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
            try:
                return f"the process was killed by {signal.Signals(-code).name}"
            except ValueError:  # most real-time signals have no name
                return f"the process was killed by signal {-code}"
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
