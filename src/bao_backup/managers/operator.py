"""The manager on Kubernetes: leader election between its replicas, and their probes."""

import asyncio
import signal
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AbstractContextManager, AsyncExitStack, nullcontext
from datetime import timedelta
from typing import Any

from kubernetes_asyncio.client import Configuration

from bao_backup.adapters.kubernetes.api.client import KubernetesApi
from bao_backup.adapters.kubernetes.api.connection import open_client
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.runtime.leader_election import LeaderElector
from bao_backup.adapters.kubernetes.runtime.write_failures import is_persistent_error
from bao_backup.adapters.system import SystemClock
from bao_backup.core.health.manager import writes_refused_finding
from bao_backup.core.values import Value
from bao_backup.managers.health_board import HealthBoard
from bao_backup.managers.leader import DataRestoredError, OperatorLeader
from bao_backup.managers.logs import LineLog
from bao_backup.managers.metrics import ClusterMetrics

#: The loop wakes every second. It counts as hung after this many seconds without waking.
LIVENESS_TIMEOUT = 30.0
#: How often to report why this replica does not have the Lease, in seconds.
LEASE_POLL_INTERVAL = 1.0
#: A shorter API server outage counts as a restart: a replica that waits for the Lease raises no finding.
API_RESTART_GRACE = timedelta(minutes=3)


class LeaseNames(Value, frozen=True, kw_only=True):
    """The Lease that decides which replica leads, and the identity of this one."""

    namespace: str
    name: str
    identity: str


class _LeaseLostError(Exception):
    """Another replica may lead from now on."""


class KubernetesManager:
    """`bao-backup operator`, without its command line.

    Args:
        configuration: the connection to the API server.
        namespaces: the namespaces to manage. Empty: all.
        options: the options of all Jobs.
        lease: decides which replica manages. None: there is only one replica.
        log: receives events and errors.
        max_runs: the maximum number of concurrent runs. 0: no limit.
    """

    def __init__(
        self,
        configuration: Configuration,
        *,
        namespaces: Sequence[str],
        options: JobOptions,
        lease: LeaseNames | None,
        log: LineLog,
        max_runs: int = 0,
    ) -> None:
        self._configuration = configuration
        self._namespaces = tuple(namespaces)
        self._options = options
        self._lease_names = lease
        self._log = log
        self._max_runs = max_runs
        self._clock = SystemClock()
        self.health = HealthBoard(self._clock)
        self._lease: LeaderElector | None = None
        self._leader: OperatorLeader | None = None
        self._stop = asyncio.Event()

    # --- probes and metrics --------------------------------------------------------------------

    def alive(self) -> bool:
        """Whether the leader's loops are responsive. Always true for a standby replica."""
        leader = self._leader
        return leader is None or self._clock.monotonic() - leader.alive_at < LIVENESS_TIMEOUT

    def ready(self) -> bool:
        """Whether this replica is the leader and can write, or is a standby that can read the Lease."""
        if self._stop.is_set() or not self.alive():
            return False
        lease = self._lease
        names = self._lease_names
        if self._leader is not None or lease is None or names is None:
            return self._leader is not None and self._leader.can_write
        return lease.last_error is None and lease.holder not in {"", names.identity}

    @property
    def is_leader(self) -> bool:
        """Whether this replica is the leader."""
        return self._leader is not None

    def cluster_metrics(self) -> list[ClusterMetrics]:
        """Return the metrics of each cluster, or [] if this replica is not the leader."""
        return self._leader.cluster_metrics() if self._leader is not None else []

    # --- the program ----------------------------------------------------------------------------

    async def run(
        self, api_context: Callable[[KubernetesApi], AbstractContextManager[None]] = lambda _: nullcontext()
    ) -> None:
        """Manage the clusters until SIGTERM or SIGINT.

        Backups and restores in progress are Jobs, so they continue afterwards, and the next manager finds
        them. `api_context` creates a context manager that stays entered while the API client is open.
        """
        self._log.capture("kubernetes_asyncio", "aiohttp", "asyncio")
        for signum in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(signum, self._stop.set)
        async with open_client(self._configuration) as client, AsyncExitStack() as stack:
            api = KubernetesApi(client)
            stack.enter_context(api_context(api))
            try:
                while not self._stop.is_set():
                    try:
                        if self._lease_names is None:
                            await self._run_until_stopped(self._lead(api, None))
                        else:
                            await self._run_with_lease(api, self._lease_names)
                    except* DataRestoredError as causes:
                        message = f"{causes.exceptions[0]}: listing everything again"
                        self._log.write(message, reason=DataRestoredError.reason, warning=True)
            except ExceptionGroup as group:
                raise group.exceptions[0] from group
        self._log.write("stopped; runs in progress continue")

    async def _run_until_stopped(self, work: Coroutine[Any, Any, None]) -> None:
        """Await `work`, and cancel it if a stop signal arrives first."""
        task = asyncio.ensure_future(work)
        stop = asyncio.ensure_future(self._stop.wait())
        try:
            await asyncio.wait((task, stop), return_when=asyncio.FIRST_COMPLETED)
        finally:
            task.cancel()
            stop.cancel()
            await asyncio.gather(stop, return_exceptions=True)
        try:
            await task
        except asyncio.CancelledError:
            if not self._stop.is_set():
                raise

    async def _run_with_lease(self, api: KubernetesApi, names: LeaseNames) -> None:
        """Acquire the Lease, lead while this replica holds it, and release it on shutdown."""
        lease = self._lease = LeaderElector(
            api,
            names.namespace,
            names.name,
            names.identity,
            self._clock,
            managed_namespaces=self._namespaces,
            findings=self.health.manager_findings,
        )
        self._log.write(f"waiting for the Lease {names.namespace}/{names.name} as {names.identity}")
        await self._run_until_stopped(self._acquire_lease(lease))
        if self._stop.is_set():
            return
        self._log.write("leading: this replica holds the Lease")
        try:
            await self._run_until_stopped(self._lead(api, lease))
        except* _LeaseLostError:
            why = (
                f"{lease.holder} holds it" if lease.holder != names.identity else "it was not renewed in time"
            )
            self._log.write(f"the Lease was lost: {why}", reason="LeaseLost", warning=True)
        if self._stop.is_set():
            await lease.release()

    async def _acquire_lease(self, lease: LeaderElector) -> None:
        """Wait for the Lease. Meanwhile, log its errors, and report persistent ones as a finding."""
        logged_message = ""
        failing_since = None
        denied_since = None
        acquiring = asyncio.ensure_future(lease.acquire())
        try:
            while not acquiring.done():
                await asyncio.wait((acquiring,), timeout=LEASE_POLL_INTERVAL)
                error = lease.last_error
                if error is not None and error.message != logged_message:
                    self._log.write(error.message, reason=error.reason, warning=True, error=error)
                logged_message = error.message if error is not None else ""
                now = self._clock.now()
                findings = []
                if error is None:
                    failing_since = denied_since = None
                else:
                    failing_since = failing_since or now
                    denied_since = None if error.transient else denied_since or now
                    is_denied = denied_since is not None and is_persistent_error(error, denied_since, now)
                    if is_denied or now - failing_since >= API_RESTART_GRACE:
                        findings.append(writes_refused_finding(failing_since, error))
                self.health.report("lease", findings)
            acquiring.result()
        finally:
            acquiring.cancel()
            await asyncio.gather(acquiring, return_exceptions=True)

    async def _lead(self, api: KubernetesApi, lease: LeaderElector | None) -> None:
        """Act as the leader until the Lease is lost or the task is cancelled."""
        leader = OperatorLeader(
            api,
            self._namespaces,
            options=self._options,
            clock=self._clock,
            log=self._log,
            max_runs=self._max_runs,
            complete=self.health.complete,
        )
        try:
            async with asyncio.TaskGroup() as tasks:
                if lease is not None:
                    tasks.create_task(self._renew_until_lost(lease))
                self.health.source = leader.source
                self.health.one_time_findings = leader.source.restore_findings
                await leader.begin()
                self._leader = leader
                await leader.manage()
        finally:
            self._leader = None
            self.health.source = None

    async def _renew_until_lost(self, lease: LeaderElector) -> None:
        await lease.renew_until_lost()
        raise _LeaseLostError
