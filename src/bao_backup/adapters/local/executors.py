"""The executors of all runs: started, followed and ended, also those that an earlier manager started.

Never decides when a run starts: the manager's decision does.

Runs that the database does not have: it was lost while they were under way.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Container, Mapping
from pathlib import Path

from bao_backup.adapters.local.processes import Processes
from bao_backup.adapters.local.run_folder import RunFolder, cluster_folder_name
from bao_backup.adapters.local.runs import RunRow, RunTable
from bao_backup.core.catalog.names import is_upkeep
from bao_backup.core.reconcile.backup.observed import Run, RunState
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.result import for_manager
from bao_backup.ports import Clock

#: A run that is under way so many seconds after its deadline is killed: it did not end itself.
KILL_AFTER = 60.0


class Executors:
    """The processes of runs, as the database and the runs' folders show them.

    Args:
        folder: the folder of all runs. It has a folder for each cluster, with a folder for each run.
        runs: the runs in the database.
        clock: the time.
    """

    def __init__(self, folder: Path, runs: RunTable, clock: Clock) -> None:
        self._folder = folder
        self.runs = runs
        self._clock = clock
        self._processes = Processes()
        # A crash may leave folders of runs that just left the history: they are orphans, too.
        known = {self.folder_of(uid, name).path for uid, name in runs.names()}
        self._orphans = OrphanedRuns(folder, known)
        self._first_seen: dict[tuple[str, str], float] = {}

    def close(self) -> None:
        """Let the processes continue without this one."""
        self._processes.close()

    def folder_of(self, uid: str, name: str) -> RunFolder:
        """The folder of a run's files."""
        return RunFolder(self.cluster_folder(uid) / name)

    def cluster_folder(self, uid: str) -> Path:
        """The folder of a cluster's runs."""
        return self._folder / cluster_folder_name(uid)

    def start(
        self,
        uid: str,
        name: str,
        limit: float,
        environment: Mapping[str, str],
        command: tuple[str, ...] = ("backup",),
    ) -> None:
        """Start the run with this command, unless it was started before; `limit` is its deadline in seconds.

        Raises InternalError when the process cannot be started.
        """
        row = self.runs.add(uid, name, self._clock.now(), limit)
        folder = self.folder_of(uid, name)
        if row is None or row.started or self._processes.is_child(folder) or folder.result() is not None:
            return
        if self._processes.start(folder, environment, command):
            self.runs.mark_started(uid, name)

    def forget(self, uid: str, name: str) -> None:
        """Remove a finished run from memory. Its files stay."""
        self._processes.forget(self.folder_of(uid, name))
        self._first_seen.pop((uid, name), None)

    # --- their state ---------------------------------------------------------------------------

    def of(self, uid: str) -> list[Run]:
        """The cluster's runs as they are now, with those that the database does not have."""
        runs = [self.run(row) for row in self.runs.open(uid)]
        orphans = self._orphans.of(self.cluster_folder(uid))
        return [run for run in runs if run is not None] + [
            Run(name=orphan.path.name, state=RunState.UNFINISHED) for orphan in orphans
        ]

    def run(self, row: RunRow) -> Run | None:
        """The run as it is now; None if its process was never started: then it is started again."""
        if self.is_under_way(row):
            return Run(name=row.name, state=RunState.UNFINISHED)
        folder = self.folder_of(row.uid, row.name)
        result = for_manager(folder.result())
        if result is None and not row.started and not self._processes.is_child(folder):
            return None
        return Run(name=row.name, state=RunState.FINISHED, result=result or self._no_result(row, folder))

    def is_under_way(self, row: RunRow) -> bool:
        """Whether the run has a process now."""
        return self._processes.is_under_way(self.folder_of(row.uid, row.name))

    def count_open(self) -> int:
        """The number of runs of all clusters whose end is not in the status yet."""
        return len(self.runs.open()) + len(self._orphans.under_way())

    def _no_result(self, row: RunRow, folder: RunFolder) -> Result:
        """The result of a run whose process ended without one."""
        output = folder.last_output()
        how = self._processes.describe_end(folder) + (f"; last output: {output}" if output else "")
        return Result(
            outcome=Outcome.FAILED,
            reason="NoResult",
            message=f"the run {row.name} ended without a result: {how}",
            exit_code=8,
            started=row.begun,
            finished=self._clock.now(),
        )

    # --- runs that the database does not have --------------------------------------------------

    def with_orphans(self, uids: Callable[[], set[str]]) -> set[str]:
        """The clusters with orphaned runs. `uids` is only called if there are any."""
        if not self._orphans.under_way():
            return set()
        return {uid for uid in uids() if self._orphans.of(self.cluster_folder(uid))}

    def remove_ended_orphans(self) -> set[Path]:
        """Remove orphaned runs that ended since the last call; returns the folders of their clusters."""
        return self._orphans.remove_ended()

    # --- their end -----------------------------------------------------------------------------

    def kill_if_late(self, row: RunRow) -> None:
        """Kill a run long after its deadline, counted from when this manager first saw it."""
        now = self._clock.monotonic()
        seen = self._first_seen.setdefault((row.uid, row.name), now)
        if now - seen > row.deadline + KILL_AFTER:
            self._processes.send(self.folder_of(row.uid, row.name), signal.SIGKILL)

    def interrupt(self, uid: str, name: str) -> None:
        """Interrupt a run, if it is under way: it aborts its upload, and writes a result."""
        self._processes.send(self.folder_of(uid, name), signal.SIGTERM)

    def interrupt_upkeep(self) -> None:
        """Interrupt scheduled work beside the backups: the next run goes on with it."""
        for row in self.runs.open():
            if is_upkeep(row.name) and self.is_under_way(row):
                self._processes.send(self.folder_of(row.uid, row.name), signal.SIGTERM)

    def interrupt_all(self) -> None:
        """Interrupt every run: each aborts its upload, and writes a result."""
        for row in self.runs.open():
            if self.is_under_way(row):
                self._processes.send(self.folder_of(row.uid, row.name), signal.SIGTERM)
        for orphan in self._orphans.under_way():
            self._processes.send(orphan, signal.SIGTERM)


class OrphanedRuns:
    """Run folders without a row in the database. Those without a process are removed at once.

    Args:
        runs: the folder of all runs. It has a folder for each cluster, with a folder for each run.
        known: the folders of the runs in the database.
    """

    def __init__(self, runs: Path, known: Container[Path]) -> None:
        found = [RunFolder(path) for path in runs.glob("*/*") if path not in known]
        self._folders = [folder for folder in found if not _remove_if_ended(folder)]

    def under_way(self) -> list[RunFolder]:
        """The orphaned runs that still have a process."""
        return [folder for folder in self._folders if folder.is_claimed()]

    def of(self, cluster: Path) -> list[RunFolder]:
        """The orphaned runs in this cluster's folder that still have a process."""
        return [folder for folder in self.under_way() if folder.path.parent == cluster]

    def remove_ended(self) -> set[Path]:
        """Remove those that ended since the last call; returns the folders of their clusters."""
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
