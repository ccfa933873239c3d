"""The operator's leader replica: a reconcile loop for clusters, one for restores, and the watches."""

import asyncio
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial

from bao_backup.adapters.kubernetes.api.client import CLUSTER_KINDS, RESTORE_KINDS, KubernetesApi
from bao_backup.adapters.kubernetes.api.job_options import JobOptions
from bao_backup.adapters.kubernetes.cache.cluster import is_newer_version
from bao_backup.adapters.kubernetes.cache.restores import ClusterKey
from bao_backup.adapters.kubernetes.runtime.counters import (
    RestoreCounts,
    RunCounts,
    last_action_needed_times,
    last_restore_durations,
)
from bao_backup.adapters.kubernetes.runtime.events import EventBackfill
from bao_backup.adapters.kubernetes.runtime.restore_runtime import KubernetesRestoreRuntime
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.adapters.kubernetes.runtime.staleness import StalenessCheck
from bao_backup.adapters.kubernetes.runtime.stuck_jobs import StuckJobMonitor
from bao_backup.adapters.kubernetes.runtime.watch import Watches
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.errors.restore import SealKeyRetiredError
from bao_backup.core.formatting import format_count
from bao_backup.core.health.finding import CompleteCommands, leave_commands_unchanged
from bao_backup.core.reconcile.backup.observed import RecordEvent
from bao_backup.flows.manager.loop import Manager
from bao_backup.flows.manager.reconcile import reconcile_restore
from bao_backup.managers.logs import LineLog
from bao_backup.managers.metrics import ClusterMetrics, RestoreMetrics
from bao_backup.managers.operator_health import KubernetesClusters
from bao_backup.ports import Clock

#: The number of clusters that are reconciled at the same time. Most of the time, they wait for the API
#: server.
MAX_CONCURRENT_RECONCILES = 32
#: How often to check runs that may be stuck, in seconds.
RUN_CHECK_INTERVAL = 5.0
#: The delay before everything is listed again, in seconds: usually several watches are lost together.
RELIST_DELAY = 1.0
#: The watches begin after this number of seconds without a finished reconciliation.
CATCH_UP_STEP = 0.25
#: The backoff between failed listings, in seconds.
INITIAL_BACKOFF = 1.0
MAX_BACKOFF = 30.0
#: Seconds until a namespace that could not be listed is retried.
DENIED_RETRY_DELAY = 60.0
#: How often to check whether the API server's data were restored from a backup, and whether another
#: CRD was installed, in seconds.
DATA_CHECK_INTERVAL = 150.0


class DataRestoredError(Exception):
    """The API server's data was rolled back, as after a restore of etcd.

    Open watches report nothing until the versions have caught up, which may take days. So a new
    leader must list everything.
    """

    reason = "DataRestored"


class OperatorLeader:
    """Manages clusters and restores. Call `begin` first, which lists them.

    Args:
        api: the API server.
        namespaces: the namespaces to manage. Empty: all.
        options: the options of all Jobs.
        clock: the time source.
        log: receives events and errors.
        max_runs: the maximum number of concurrent runs. 0: no limit.
        data_check_interval: how often to check whether the API server's data was restored, in seconds.
        complete: completes the commands in the condition `Ready`.
    """

    def __init__(
        self,
        api: KubernetesApi,
        namespaces: Sequence[str],
        *,
        options: JobOptions,
        clock: Clock,
        log: LineLog,
        max_runs: int,
        data_check_interval: float = DATA_CHECK_INTERVAL,
        complete: CompleteCommands = leave_commands_unchanged,
    ) -> None:
        self._api = api
        self._namespaces = tuple(namespaces)
        self._clock = clock
        self._log = log
        self._relist_requested = asyncio.Event()
        self._denied_retry_timer: asyncio.TimerHandle | None = None
        self._data_check_interval = data_check_interval
        self._runtime = KubernetesRuntime(
            api,
            clock=clock,
            options=options,
            report=self._log_event,
            on_change=self._cluster_changed,
            on_delete=self._cluster_gone,
            max_runs=max_runs,
            complete=complete,
        )
        self._staleness = StalenessCheck(api, self._runtime.cache, clock, partial(self._log_error, ""))
        self.source = KubernetesClusters(self._runtime, self._staleness, clock)
        self._clusters = Manager(
            self.source.reconcile, clock, self._log_error, workers=MAX_CONCURRENT_RECONCILES
        )
        self._restore_runtime = KubernetesRestoreRuntime(
            api,
            self._runtime,
            clock=clock,
            options=options,
            report=self._log_event,
            on_change=self._restore_changed,
            on_delete=self._restore_gone,
        )
        self._restores = Manager(
            partial(reconcile_restore, self._restore_runtime, clock), clock, self._log_error
        )

    def _cluster_changed(self, uid: str) -> None:
        self._clusters.add(uid)

    def _cluster_gone(self, uid: str) -> None:
        self._clusters.remove(uid)
        self.source.forget(uid)

    def _restore_changed(self, uid: str) -> None:
        self._restores.add(uid)

    def _restore_gone(self, uid: str) -> None:
        self._restores.remove(uid)

    # --- probes and metrics --------------------------------------------------------------------

    @property
    def alive_at(self) -> float:
        """When the slower of the two loops last woke, in monotonic seconds."""
        return min(self._clusters.alive_at, self._restores.alive_at)

    @property
    def can_write(self) -> bool:
        """Whether the API server accepts writes of the status, as far as is known."""
        return not self._runtime.write_failures.all_writes_fail

    def cluster_metrics(self) -> list[ClusterMetrics]:
        """Return the metrics of each cluster."""
        zero_counts = RunCounts()
        restores = self._runtime.cache.all_restores()
        durations = last_restore_durations(restores)
        action_times = last_action_needed_times(restores)
        retired_key_times = last_action_needed_times(restores, {SealKeyRetiredError.reason})
        metrics = []
        for cached in list(self._runtime.cache.clusters.values()):
            counts = self._runtime.counts.get(cached.uid, zero_counts)
            metrics.append(
                ClusterMetrics(
                    namespace=cached.namespace,
                    name=cached.name,
                    status=cached.read_status(),
                    succeeded=counts.succeeded,
                    failed=counts.failed,
                    dropped=counts.dropped,
                    restores=self._restore_metrics(
                        (cached.namespace, cached.name), durations, action_times, retired_key_times
                    ),
                )
            )
        return metrics

    def _restore_metrics(
        self,
        cluster_key: ClusterKey,
        durations: Mapping[ClusterKey, timedelta],
        action_times: Mapping[ClusterKey, datetime],
        retired_key_times: Mapping[ClusterKey, datetime],
    ) -> RestoreMetrics | None:
        """Return the metrics of a cluster's restores, or None if their CRD is not installed."""
        if not self._runtime.cache.has_restore_crd:
            return None
        counts = self._restore_runtime.counts.get(cluster_key) or RestoreCounts()
        return RestoreMetrics(
            succeeded=counts.succeeded,
            failed=counts.failed,
            unknown=counts.unknown,
            sealed=counts.sealed,
            last_duration=durations.get(cluster_key),
            action_needed_at=action_times.get(cluster_key),
            key_retired_at=retired_key_times.get(cluster_key),
        )

    # --- the loops ------------------------------------------------------------------------------

    async def begin(self) -> None:
        """Fill the cache with an initial listing, before anything is reconciled."""
        await self._list_all()
        self.source.complete = True
        scope = ", ".join(self._namespaces) if self._namespaces else "all namespaces"
        self._log.write(f"managing {format_count(len(self._runtime.cache.clusters), 'cluster')} in {scope}")
        self._clusters.alive_at = self._restores.alive_at = self._clock.monotonic()

    async def manage(self) -> None:
        """Run the loops and watches until cancelled.

        Raises DataRestoredError if a new leader must list everything again.
        """
        never_stop = asyncio.Event()
        event_backfill = EventBackfill(self._runtime.cache, self._clock.now())
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._clusters.run(never_stop))
                tasks.create_task(self._restores.run(never_stop))
                tasks.create_task(self._check_runs())
                tasks.create_task(self._detect_rollback())
                tasks.create_task(
                    event_backfill.run(self._api, self._namespaces, partial(self._log_error, ""))
                )
                await self._watch(tasks)
        except ExceptionGroup as group:
            raise group.exceptions[0] from group

    async def _watch(self, tasks: asyncio.TaskGroup) -> None:
        """Keep the cache current with watches, and list everything again whenever that is requested.

        If some clusters have no status yet, the watches only start after the first reconciliations. Otherwise
        each status that those write would come back as a watch event.
        """
        cache = self._runtime.cache
        if not all(cached.has_manager_status for cached in cache.clusters.values()):
            await self._clusters.wait_until_idle(CATCH_UP_STEP)
        watches = Watches(self._api, cache, self._relist_requested.set, partial(self._log_error, ""))
        tasks.create_task(self._staleness.run(watches))
        known_kinds = set(cache.kinds)
        while True:
            watches.sync_scopes(tasks)
            await self._relist_requested.wait()
            await asyncio.sleep(RELIST_DELAY)
            self._relist_requested.clear()
            await self._list_all()
            for version, plural in sorted(cache.kinds - known_kinds):
                self._log.write(f"{plural} of {version} are now served", reason="CrdInstalled", warning=True)
            known_kinds |= cache.kinds

    async def _check_runs(self) -> None:
        """Periodically start the waiting runs, and check for stuck ones."""
        stuck_job_monitor = StuckJobMonitor(self._api, self._runtime, self._clock)
        while True:
            try:
                self._runtime.requeue_waiting()
                await stuck_job_monitor.check_runs()
            except BaoBackupError as error:
                self._log_error("", error)
            except Exception as error:  # noqa: BLE001 - one broken run must not end the manager
                self._log_error("", InternalError.from_exception("check the runs", error))
            await asyncio.sleep(RUN_CHECK_INTERVAL)

    async def _detect_rollback(self) -> None:
        """Poll for new CRDs, and raise DataRestoredError if the API server's resource version goes backwards.

        The first comparison is with the listing, because the data may be restored right after it.
        """
        listed_versions = (
            version
            for scope, version in self._runtime.cache.list_versions.items()
            if scope[0] in CLUSTER_KINDS
        )
        last_version = next(filter(None, listed_versions), "")
        while True:
            await asyncio.sleep(self._data_check_interval)
            try:
                await self._detect_new_crds()
                kind = next(
                    candidate for candidate in CLUSTER_KINDS if candidate in self._runtime.cache.kinds
                )
                version = await self._api.current_resource_version(kind, next(iter(self._namespaces), ""))
            except KubernetesError as error:
                self._log_error("", error)
            else:
                if last_version and version != last_version and not is_newer_version(version, last_version):
                    raise DataRestoredError("the API server's data was rolled back")
                last_version = version

    async def _detect_new_crds(self) -> None:
        """Request a new listing if the API server serves one of our kinds that is not being watched."""
        for kind in sorted({*CLUSTER_KINDS, *RESTORE_KINDS} - self._runtime.cache.kinds):
            if await self._api.serves(kind):
                self._relist_requested.set()

    async def _list_all(self) -> None:
        """List everything, with backoff until that succeeds. Denied namespaces are retried later."""
        backoff = INITIAL_BACKOFF
        while True:
            try:
                denied = await self._runtime.initial_sync(self._namespaces or ("",))
            except KubernetesError as error:
                self._log_error("", error)
                self.source.record_listing_errors([error])
            else:
                self.source.record_listing_errors(list(denied.values()))
                for denial in denied.values():
                    self._log_error("", denial)
                if self._denied_retry_timer is not None:
                    self._denied_retry_timer.cancel()
                if denied:
                    loop = asyncio.get_running_loop()
                    self._denied_retry_timer = loop.call_later(DENIED_RETRY_DELAY, self._relist_requested.set)
                return
            await asyncio.sleep(backoff)
            backoff = min(backoff * 2, MAX_BACKOFF)

    # --- the log -------------------------------------------------------------------------------

    def _log_event(self, name: str, event: RecordEvent) -> None:
        self._log.write(event.message, cluster=name, reason=event.reason, warning=event.warning)

    def _log_error(self, uid: str, error: BaoBackupError) -> None:
        cached = self._runtime.cache.clusters.get(uid) or self._runtime.cache.find_restore(uid)
        name = f"{cached.namespace}/{cached.name}" if cached else uid
        self._log.write(error.message, cluster=name, reason=error.reason, warning=True, error=error)
