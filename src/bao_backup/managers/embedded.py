"""The embedded manager (`serve`): wires up the document files, the reconcile loop and signal handling."""

import asyncio
import signal
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping
from contextlib import closing
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.manager_files import PublishedFindings
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.adapters.system import SystemClock, notify_systemd_ready
from bao_backup.core.catalog.names import run_nonce
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import StartRun
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.server import LeaderError, ServerAddressError, ServerUntrustedError
from bao_backup.core.formatting import format_count
from bao_backup.core.health.finding import Code
from bao_backup.core.health.manager import NO_DOCUMENTS, file_findings
from bao_backup.core.reconcile.backup.observed import Health, RecordEvent
from bao_backup.core.resolve.local import settings_from_document
from bao_backup.core.run.environment import to_environment
from bao_backup.flows.manager.loop import Manager
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, TimeoutCaller
from bao_backup.managers.document_check import check_runnable
from bao_backup.managers.embedded_health import IsolationWatch, LocalClusters, StateWatch
from bao_backup.managers.first_listing import FirstListings
from bao_backup.managers.health_board import HealthBoard
from bao_backup.managers.logs import LineLog
from bao_backup.managers.metrics import ClusterMetrics
from bao_backup.managers.safe_watch import FindOutdatedSafes, SafeWatch
from bao_backup.managers.watched_files import WatchedFiles
from bao_backup.ports.runtime import Runtime
from bao_backup.wiring import connect_for_run

#: How often to check files and the requests of other processes, in seconds.
POLL_INTERVAL = 0.5
#: How long interrupted runs may take to abort their uploads, in seconds.
ABORT_GRACE = 20.0
#: The loop wakes every second. It counts as hung after this many seconds without waking.
LIVENESS_TIMEOUT = 30.0
#: How long the start waits for the first listings, so that health is usually known from then on, in seconds.
LISTING_GRACE = 2.0


def read_cluster_metrics(database_file: Path) -> list[ClusterMetrics]:
    """Read the metrics of every cluster. Opens its own database connection, so any thread may call it."""
    with closing(Database(database_file, Access.READ)) as database:
        return [
            ClusterMetrics(
                namespace=row.namespace,
                name=row.name,
                status=row.status,
                succeeded=row.succeeded,
                failed=row.failed,
                dropped=row.dropped,
            )
            for row in ClusterTable(database).list_present()
        ]


class LocalManager:
    """`bao-backup serve`, without its command line.

    Args:
        config: file or folder with documents.
        secrets: folder with a folder for each Secret.
        state: folder of the manager's database and of the runs.
        log: receives events and errors.
        grace: how long runs may continue after SIGTERM, in seconds.
        max_runs: the maximum number of concurrent runs.
        find_outdated_safes: compares the host's files with the records of its safes.
        wrap: for tests: wraps the runtime of the loop.

    Raises AnotherManagerError, and ConfigurationError when `config` cannot be read at all.
    """

    def __init__(
        self,
        *,
        config: Path,
        secrets: str,
        state: Path,
        log: LineLog,
        grace: float = 300.0,
        max_runs: int = 4,
        find_outdated_safes: FindOutdatedSafes = dict,
        wrap: Callable[[Runtime], Runtime] = lambda runtime: runtime,
    ) -> None:
        self._secrets = secrets
        self._probes: dict[str, TimeoutCaller] = defaultdict(TimeoutCaller)
        self._log = log
        self._grace = grace
        self._files = WatchedFiles(
            config, lambda line: log.write(line, reason="InvalidConfiguration", warning=True)
        )
        self.runtime = LocalRuntime(
            state,
            clock=SystemClock(),
            check=self._validate_document,
            environment=self._build_run_environment,
            health=self._probe_health,
            report=self._log_event,
            max_runs=max_runs,
        )
        clock = SystemClock()
        self.loop = Manager(partial(reconcile, wrap(self.runtime), clock), clock, self._log_error)
        self.health = HealthBoard(clock)
        self._started = False
        self._state = StateWatch(self.runtime, self.health, log, clock)
        self._isolation = IsolationWatch(self.health, log, clock)
        self._listings = FirstListings(self.runtime, secrets, clock, self._log_error)
        self._safes = SafeWatch(self.runtime, find_outdated_safes, self._log_error)
        if copy := self.runtime.database.pre_migration_copy:
            message = f"the manager's state was migrated; the previous state is kept in {copy} for a rollback"
            log.write(message, reason="StateMigrated")

    def close(self) -> None:
        """Release the state folder."""
        self.runtime.close()

    # --- what the runtime calls ----------------------------------------------------------------

    def _validate_document(self, document: OpenBaoCluster) -> None:
        if document.spec.backup is not None:
            check_runnable(document, self._secrets)

    def _build_run_environment(
        self, document: OpenBaoCluster, run: StartRun, cluster_id: str
    ) -> Mapping[str, str]:
        settings = settings_from_document(document, self._secrets)
        nonce = run_nonce(document.identity + self.runtime.database.secret, run.key)
        return to_environment(
            replace(
                settings,
                key=run.key,
                nonce=nonce,
                slot=run.slot,
                trigger=run.trigger,
                number=run.number,
                earlier=run.earlier,
                fallback=run.target,
                cluster_id=cluster_id,
            )
        )

    def _probe_health(self, document: OpenBaoCluster) -> Health:
        """Check whether a backup can start, by looking for the cluster's leader. Errors mean not ready."""
        try:
            settings = settings_from_document(document, self._secrets)
            connect = partial(connect_for_run, settings)
            client = self._probes[document.identity].call(SMALL_FILE_TIMEOUT, connect)
            client.find_leader()
        except TimeoutError as error:
            message = f"cannot read the Secrets in {self._secrets}: {error.strerror}; check their disk"
            return Health(ready=False, reason=ConfigurationError.reason, message=message)
        except (ServerAddressError, ServerUntrustedError) as error:
            # Include the hint: waiting does not help, and no run will start that could report it.
            return Health(ready=False, reason=error.reason, message=f"{error.why}; {error.hint}")
        except LeaderError as error:
            return Health(ready=False, reason=error.reason, message=error.why)
        except BaoBackupError as error:
            return Health(ready=False, reason=error.reason, message=error.message)
        return Health(ready=True)

    def _log_event(self, cluster: str, event: RecordEvent) -> None:
        self._log.write(event.message, cluster=cluster, reason=event.reason, warning=event.warning)

    def _log_error(self, uid: str, error: BaoBackupError) -> None:
        self._log.write(error.message, cluster=uid, reason=error.reason, warning=True, error=error)

    # --- probes --------------------------------------------------------------------------------

    def alive(self) -> bool:
        """Whether the loop is responsive. True before it starts."""
        return SystemClock().monotonic() - self.loop.alive_at < LIVENESS_TIMEOUT

    def ready(self) -> bool:
        """Whether the manager can start runs.

        It must have loaded its documents, be responsive, be able to save its state, and not be stopping.
        """
        cannot_write = any(finding.code is Code.WRITES_REFUSED for finding in self.health.manager_findings())
        return self._started and self.alive() and not cannot_write and not self.runtime.stopping

    # --- the loop ------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run until SIGTERM or SIGINT, then wait up to the grace period for runs in progress.

        A second signal ends the wait: runs are interrupted, and abort their uploads.
        """
        stop_requested = asyncio.Event()
        abort_requested = asyncio.Event()
        drained = asyncio.Event()

        def on_signal() -> None:
            if stop_requested.is_set():
                abort_requested.set()
            else:
                stop_requested.set()

        for signum in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(signum, on_signal)
        self._reload_documents()
        self._listings.start(self.runtime.documents.entries)
        watching_safes = asyncio.create_task(self._safes.run())
        await self._listings.wait(LISTING_GRACE)
        self.health.source = LocalClusters(self.runtime)
        self._started = True
        notify_systemd_ready()
        clusters = format_count(len(self.runtime.documents.entries), "cluster")
        self._log.write(f"managing {clusters} from {self._files.path}")
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.loop.run(drained))
            polling = tasks.create_task(self._poll())
            try:
                await stop_requested.wait()
                self.runtime.stopping = True
                await self._drain(abort_requested)
            finally:
                drained.set()
                polling.cancel()
                watching_safes.cancel()

    async def _poll(self) -> None:
        """Poll for changed files, state and requests, and publish the manager's findings, until cancelled."""
        published = PublishedFindings(self.runtime.database.file.parent)
        while True:
            try:
                self._state.check()
                self._reload_documents()
                self._isolation.check()
                self.loop.requeue(self.runtime.poll())
                self.loop.set_tracked(self.runtime.managed_uids())
            except BaoBackupError as error:
                self._log_error("", error)
            except Exception as error:  # noqa: BLE001 - otherwise no change would be noticed any more
                wrapped = InternalError("check for changes", f"{type(error).__name__}: {error}")
                wrapped.__cause__ = error
                self._log_error("", wrapped)
            published.write(self.health.manager_findings())
            await asyncio.sleep(POLL_INTERVAL)

    def _reload_documents(self) -> None:
        """Reload the documents if any file has changed. An invalid one does not affect other clusters."""
        changes = self._files.poll_changes()
        if changes is None:
            return
        changed = self.runtime.apply_documents(
            changes.contents, changes.errors, changes.locate, changes.unparsed
        )
        errors = self.runtime.documents.file_problems
        if not self.runtime.documents.entries:
            message = f"{NO_DOCUMENTS} in {self._files.path}: no backup is scheduled"
            self._log.write(message, reason="NoDocuments", warning=True)
            errors += (message,)
            self.runtime.database.set_file_problems(errors)
        self.health.report("files", file_findings(errors, SystemClock().now()))
        self._files.mark_applied(changes)
        self._isolation.update_documents(self.runtime.documents.entries.values())
        self.loop.set_tracked(self.runtime.managed_uids())
        self.loop.requeue(changed)
        self._listings.start(changed)

    # --- shutdown ------------------------------------------------------------------------------

    async def _drain(self, abort_requested: asyncio.Event) -> None:
        """Wait up to the grace period for the runs, then interrupt them. The loop records their results."""
        self.runtime.executors.interrupt_maintenance()
        running = self.runtime.executors.count_open()
        if running:
            self._log.write(
                f"waiting up to {self._grace:g} s for {running} runs to end; a second signal aborts them"
            )
            await self._wait_for_runs(self._grace, abort_requested.wait)
        if self.runtime.executors.count_open():
            self._log.write("interrupting the runs", warning=True)
            await self._wait_for_runs(ABORT_GRACE, self._interrupt_repeatedly)
        remaining = self.runtime.executors.count_open()
        detail = f"{remaining} runs continue under the next manager" if remaining else "no run is in progress"
        self._log.write(f"stopped; {detail}")

    async def _wait_for_runs(
        self, timeout_seconds: float, concurrent_task: Callable[[], Awaitable[object]]
    ) -> None:
        """Wait until no run is in progress, the timeout expires, or `concurrent_task` finishes."""
        tasks = [asyncio.ensure_future(self._wait_until_idle()), asyncio.ensure_future(concurrent_task())]
        await asyncio.wait(tasks, timeout=timeout_seconds, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _wait_until_idle(self) -> None:
        while self.runtime.executors.count_open():  # noqa: ASYNC110 - waits for other processes
            await asyncio.sleep(0.1)

    async def _interrupt_repeatedly(self) -> None:
        """Interrupt the runs every second, because a run that has just started may miss the first signal."""
        while True:
            self.runtime.executors.interrupt_all()
            await asyncio.sleep(1.0)
