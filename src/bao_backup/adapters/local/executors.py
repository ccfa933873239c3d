"""Starts, monitors and stops the executor processes of runs, including those of a previous manager.

This includes orphaned runs, which have no database row because the database was lost while they were running.
Never decides when a run starts; `core.reconcile` does.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Container, Mapping
from pathlib import Path

from bao_backup.adapters.local.processes import Processes
from bao_backup.adapters.local.run_folder import RunFolder, cluster_folder_name
from bao_backup.adapters.local.runs import RunRow, RunTable
from bao_backup.core.catalog.names import is_maintenance_run
from bao_backup.core.reconcile.backup.observed import Run, RunState
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.result import reword_for_manager
from bao_backup.ports import Clock

#: A run that has not exited this long after its deadline is killed.
KILL_GRACE_SECONDS = 60.0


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
        """Return the uids of clusters with orphaned runs. `list_uids` is only called if there are any."""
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
        if not self._folders:
            return set()
        ended = [folder for folder in self._folders if _remove_if_ended(folder)]
        self._folders = [folder for folder in self._folders if folder not in ended]
        return {folder.path.parent for folder in ended}


def _remove_if_ended(folder: RunFolder) -> bool:
    if folder.is_claimed():
        return False
    folder.remove()
    return True
