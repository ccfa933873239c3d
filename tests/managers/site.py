"""A manager's test environment: a state directory, documents, a Secret, a store and a server.

A manager writes the status and the lock first. Events (the log line, then the database row), new runs,
counters and the results of requests follow one by one. A test must therefore wait for exactly the thing that
it asserts.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace
from tests.harness import forks
from tests.harness.process import wait_until
from tests.harness.running import Running

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.local.clusters import ClusterRow, ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.adapters.local.events import EventRow, EventTable
from bao_backup.adapters.local.requests import TriggerRequests
from bao_backup.adapters.local.run_folder import RunFolder
from bao_backup.adapters.local.runtime import EnvironmentFactory, LocalRuntime
from bao_backup.adapters.system import SystemClock
from bao_backup.core.documents.status import BackupStatus, ObservedSchedule
from bao_backup.core.reconcile.backup.observed import Health
from bao_backup.core.schedule.cron import Schedule
from bao_backup.ports import Clock

#: A schedule with one slot in 20 years: the next never comes during a test, and the last is in the past.
SELDOM = "@every 175200h"
UID = "default/bao"
PROGRAM = Path(__file__).with_name("program.py")


class Site:
    """The folders and the server of one manager, with helpers that start it and inspect its state."""

    def __init__(self, folder: Path, server: DevelopmentServer) -> None:
        self.server = server
        self.config, self.state = folder / "config", folder / "state"
        self.store, self.secrets = folder / "store", folder / "secrets"
        self.log = folder / "manager.log"
        self.token = server.cluster.grant(("default", "snapshot"))
        for each in (self.config, self.store, self.secrets / "token"):
            each.mkdir(parents=True)
        (self.secrets / "token" / "token").write_text(self.token)

    def runtime(
        self,
        clock: Clock | None = None,
        environment: EnvironmentFactory = lambda *_: {},
    ) -> LocalRuntime:
        """Return an in-process runtime whose document check always passes and whose servers are ready."""
        return LocalRuntime(
            self.state,
            clock=clock or SystemClock(),
            check=lambda _: None,
            environment=environment,
            health=lambda _: Health(ready=True),
            report=lambda _, __: None,
        )

    # --- documents -----------------------------------------------------------------------------

    def document(self, name: str = "bao", schedule: str = SELDOM, **backup: Any) -> dict[str, Any]:
        """Return a cluster document for the site's server. `backup` holds extra fields of spec.backup."""
        return {
            "apiVersion": "openbao.org/v1alpha1",
            "kind": "OpenBaoCluster",
            "metadata": {"name": name},
            "spec": {
                "connection": {"addresses": [self.server.address]},
                "backup": {
                    "schedule": schedule,
                    "target": {"provider": "file", "path": str(self.store)},
                    "tokenSecretRef": {"name": "token"},
                    **backup,
                },
            },
        }

    def configure(self, *documents: Mapping[str, Any], file: str = "clusters.yaml") -> Path:
        """Atomically replace a configuration file with these documents, written as JSON (valid YAML)."""
        path = self.config / file
        temporary = path.with_name(f".{file}.new")
        temporary.write_text("\n---\n".join(json.dumps(each) for each in documents))
        temporary.replace(path)
        return path

    def let_a_slot_be_due(self, name: str = "bao") -> datetime:
        """Create the state of a manager that stopped just before the last slot of `SELDOM`.

        Return the slot.
        """
        now = datetime.now(UTC)
        slot = Schedule.parse(SELDOM).latest_between(now - timedelta(days=10_000), now)
        assert slot is not None
        since = ObservedSchedule(expression=SELDOM, time_zone="UTC", since=slot - timedelta(seconds=1))
        self.state.mkdir(exist_ok=True)
        with closing(Database(self.state / DATABASE_FILE)) as database:
            clusters, uid = ClusterTable(database), f"default/{name}"
            clusters.put_document(uid, "default", name, "{}")
            row = clusters.get(uid)
            assert row is not None
            assert clusters.save(uid, row.version, replace(row.status, schedule=since), None)
        return slot

    # --- the manager ---------------------------------------------------------------------------

    def start(self, *, die: str = "", most_runs: int = 4, grace: float = 30.0) -> ManagerProcess:
        """Start a manager in a separate process. `die` is where it kills itself, such as "after:save:1"."""
        command = [sys.executable, str(PROGRAM), str(self.config), str(self.secrets), str(self.state)]
        options = {"die": die, "mostRuns": most_runs, "grace": grace}
        with self.log.open("ab") as log:
            process = forks.start([*command, json.dumps(options)], stdout=log, stderr=log)
        return ManagerProcess(process, self)

    def trigger_backup(self, name: str = "bao") -> str:
        """Submit a backup request, as `bao-backup trigger` does, and return its ID."""
        with closing(Database(self.state / DATABASE_FILE)) as database:
            return TriggerRequests(database).submit(f"default/{name}")

    # --- inspecting the state ------------------------------------------------------------------

    def row(self, name: str = "bao") -> ClusterRow | None:
        """The manager's stored state of the cluster; None if there is none yet."""
        if not (self.state / DATABASE_FILE).exists():
            return None
        with closing(Database(self.state / DATABASE_FILE)) as database:
            return ClusterTable(database).get(f"default/{name}")

    def status(self, name: str = "bao") -> BackupStatus:
        """The cluster's status; empty before there is any."""
        row = self.row(name)
        return row.status if row else BackupStatus()

    def events(self, name: str = "bao") -> list[EventRow]:
        """The events of the cluster."""
        with closing(Database(self.state / DATABASE_FILE)) as database:
            return EventTable(database).newest(f"default/{name}", 200)

    def until_event(self, reason: str, words: str = "", *, name: str = "bao") -> EventRow:
        """Wait for an event with this reason whose message contains `words`, and return the first one."""

        def found() -> list[EventRow]:
            events = self.events(name) if self.row(name) else []
            return [event for event in events if event.reason == reason and words in event.message]

        self.until(f"the event {reason} {words}", found)
        return found()[0]

    def backups(self, name: str = "bao") -> list[str]:
        """The names of the cluster's backups that have a receipt."""
        files = {path.name for path in (self.store / "default" / name).glob("*") if path.is_file()}
        return sorted(file for file in files if file.endswith(".snap") and f"{file}.json" in files)

    def files(self) -> list[str]:
        """The paths of all files in the store, including hidden ones."""
        return sorted(str(path.relative_to(self.store)) for path in self.store.rglob("*") if path.is_file())

    def run_logs(self) -> list[str]:
        """The log of each run whose folder still exists."""
        return [path.read_text() for path in sorted(self.state.glob("runs/*/*/log"))]

    def streams(self) -> int:
        """The number of times that a run started to stream a snapshot."""
        return sum(log.count("streaming into") for log in self.run_logs())

    def run_pids(self) -> list[int]:
        """The PIDs that runs wrote into their claim files, whether or not they are still alive."""
        claims = (path.read_text() for path in self.state.glob("runs/*/*/claim"))
        return [int(pid) for pid in claims if pid]

    def end_runs(self) -> None:
        """Kill every active run, including one that has only just begun."""
        for claim in self.state.glob("runs/*/*/claim"):
            folder = RunFolder(claim.parent)
            wait_until(
                "a run to say its pid",
                partial(_is_known, folder),
                seconds=20,
            )
            pid = folder.holder_pid()
            if pid is not None:
                with suppress(ProcessLookupError):  # it has just exited
                    os.kill(pid, signal.SIGKILL)

    def until(self, what: str, probe: Callable[[], object], *, seconds: float = 60.0) -> None:
        """Wait until `probe` returns true; otherwise raise an error with the end of the manager's log."""
        wait_until(what, probe, seconds=seconds, every=0.02, log=self.log)

    def until_it_ends_or(self, manager: ManagerProcess, probe: Callable[[], object]) -> None:
        """Wait until the manager exits or `probe` returns true."""
        self.until("the manager's end", lambda: not manager.running or probe())

    def until_settled(self, name: str = "bao") -> BackupStatus:
        """Wait until the cluster's attempt has finished and been counted; return the status."""

        def settled() -> bool:
            row = self.row(name)
            attempt = row.status.attempt if row else None
            over = attempt is not None and not attempt.under_way
            return over and row is not None and row.succeeded + row.failed > 0

        self.until(f"{name}'s attempt to be over", settled)
        return self.status(name)

    def stop_the_schedule(self) -> None:
        """Replace a frequent schedule by `SELDOM`, and wait until its last run is over."""
        self.configure(self.document())
        self.until("the last run", lambda: (row := self.row()) and SELDOM in row.document and not row.lock)


def _is_known(folder: RunFolder) -> bool:
    """Whether the run's folder is unclaimed, or the claim already has a PID."""
    return not folder.is_claimed() or folder.holder_pid() is not None


class ManagerProcess(Running):
    """A manager process, which is killed when its `with` block exits."""

    def __init__(self, process: subprocess.Popen[bytes] | forks.Forked, site: Site) -> None:
        self._process = process
        self._site = site

    def stop(self) -> None:
        """Kill it, if it still runs."""
        self.kill()

    @property
    def pid(self) -> int:
        """The process ID."""
        return self._process.pid

    @property
    def running(self) -> bool:
        """Whether the process is still alive."""
        return self._process.poll() is None

    def kill(self) -> None:
        """Kill the process with SIGKILL, to simulate a crash."""
        self._process.kill()
        self._process.wait()

    def send(self, number: signal.Signals) -> None:
        """Send it a signal."""
        self._process.send_signal(number)

    def wait(self, seconds: float = 60.0) -> int:
        """Wait for the process to exit. Return its exit code, which is negative for a signal."""
        self._site.until("the manager's end", lambda: not self.running, seconds=seconds)
        return self._process.returncode
