"""The leading manager on Kubernetes: a loop for clusters, a loop for restores, and the watches."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import partial

from bao_backup.adapters.kubernetes.api.client import CLUSTER_KINDS, RESTORE_KINDS, KubernetesApi
from bao_backup.adapters.kubernetes.api.options import JobOptions
from bao_backup.adapters.kubernetes.cache.cluster import is_newer
from bao_backup.adapters.kubernetes.cache.restores import Place
from bao_backup.adapters.kubernetes.runtime.counters import RestoreCounts, RunCounts, last_durations
from bao_backup.adapters.kubernetes.runtime.events import LostEvents
from bao_backup.adapters.kubernetes.runtime.restore_runtime import KubernetesRestores
from bao_backup.adapters.kubernetes.runtime.runtime import KubernetesRuntime
from bao_backup.adapters.kubernetes.runtime.staleness import StalenessCheck
from bao_backup.adapters.kubernetes.runtime.stuck_jobs import RunWatch
from bao_backup.adapters.kubernetes.runtime.watch import Watches
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.kubernetes import KubernetesError
from bao_backup.core.health.finding import CompleteCommands, as_written
from bao_backup.core.reconcile.backup.observed import RecordEvent
from bao_backup.core.text import count_in_words
from bao_backup.flows.manager.loop import Manager
from bao_backup.flows.manager.reconcile import reconcile_restore
from bao_backup.managers.logs import LineLog
from bao_backup.managers.metrics import ClusterFigures, RestoreFigures
from bao_backup.managers.operator_health import KubernetesClusters
from bao_backup.ports import Clock

#: The number of clusters that are reconciled at the same time. Most of the time, they wait for the API
#: server.
AT_ONCE = 32
#: How often to check runs that may be stuck, in seconds.
CHECK_RUNS_EVERY = 5.0
#: The delay before everything is listed again, in seconds: usually several watches are lost together.
SETTLE = 1.0
#: The watches begin after this number of seconds without a finished reconciliation.
CATCH_UP_STEP = 0.25
FIRST_PAUSE, LONGEST_PAUSE = 1.0, 30.0
#: Seconds until a namespace that could not be listed is tried again.
RETRY_REFUSED_AFTER = 60.0
#: How often to check whether the API server's data were restored from a backup, and whether another
#: CRD was installed, in seconds.
CHECK_DATA_EVERY = 150.0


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
        clock: the time.
        log: gets events and errors.
        most_runs: the limit on runs at once. 0: no limit.
        check_data_every: how often to check whether the API server's data were restored, in seconds.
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
        most_runs: int,
        check_data_every: float = CHECK_DATA_EVERY,
        complete: CompleteCommands = as_written,
    ) -> None:
        self._api = api
        self._namespaces = tuple(namespaces)
        self._clock = clock
        self._log = log
        self._relist_requested = asyncio.Event()
        self._retry_refused: asyncio.TimerHandle | None = None
        self._check_data_every = check_data_every
        self._runtime = KubernetesRuntime(
            api,
            clock=clock,
            options=options,
            report=self._report,
            changed=self._cluster_changed,
            gone=self._cluster_gone,
            most_runs=most_runs,
            complete=complete,
        )
        self._staleness = StalenessCheck(api, self._runtime.cache, clock, partial(self._log_error, ""))
        self.source = KubernetesClusters(self._runtime, self._staleness, clock)
        self._clusters = Manager(self.source.reconcile, clock, self._log_error, at_once=AT_ONCE)
        self._restore_runtime = KubernetesRestores(
            api,
            self._runtime,
            clock=clock,
            options=options,
            report=self._report,
            changed=self._restore_changed,
            gone=self._restore_gone,
        )
        self._restores = Manager(
            partial(reconcile_restore, self._restore_runtime, clock), clock, self._log_error
        )

    def _cluster_changed(self, uid: str) -> None:
        self._clusters.add(uid)

    def _cluster_gone(self, uid: str) -> None:
        self._clusters.drop(uid)
        self.source.forget(uid)

    def _restore_changed(self, uid: str) -> None:
        self._restores.add(uid)

    def _restore_gone(self, uid: str) -> None:
        self._restores.drop(uid)

    # --- probes and metrics --------------------------------------------------------------------

    @property
    def alive_at(self) -> float:
        """When the slower of both loops last woke."""
        return min(self._clusters.alive_at, self._restores.alive_at)

    @property
    def writes(self) -> bool:
        """Whether the API server accepts writes of the status, as far as is known."""
        return not self._runtime.refusals.total

    def figures(self) -> list[ClusterFigures]:
        """The figures of each cluster, for metrics."""
        nothing = RunCounts()
        durations = last_durations(self._runtime.cache.all_restores())
        found = []
        for cached in list(self._runtime.cache.clusters.values()):
            counted = self._runtime.counted.get(cached.uid, nothing)
            found.append(
                ClusterFigures(
                    namespace=cached.namespace,
                    name=cached.name,
                    status=cached.read_status(),
                    succeeded=counted.succeeded,
                    failed=counted.failed,
                    dropped=counted.dropped,
                    restores=self._restore_figures((cached.namespace, cached.name), durations),
                )
            )
        return found

    def _restore_figures(self, place: Place, durations: Mapping[Place, timedelta]) -> RestoreFigures | None:
        """The figures of its restores. None if their CRD is not installed."""
        if not self._runtime.cache.has_restores:
            return None
        counted = self._restore_runtime.counted.get(place) or RestoreCounts()
        return RestoreFigures(
            succeeded=counted.succeeded,
            failed=counted.failed,
            unknown=counted.unknown,
            sealed=counted.sealed,
            last_duration=durations.get(place),
        )

    # --- the loops ------------------------------------------------------------------------------

    async def begin(self) -> None:
        """List everything, before anything is decided."""
        await self._list()
        self.source.complete = True
        where = ", ".join(self._namespaces) if self._namespaces else "all namespaces"
        self._log.write(f"managing {count_in_words(len(self._runtime.cache.clusters), 'cluster')} in {where}")
        self._clusters.alive_at = self._restores.alive_at = self._clock.monotonic()

    async def manage(self) -> None:
        """Manage until this is cancelled.

        Raises DataRestoredError when everything must be listed anew, by another leader.
        """
        never, lost = asyncio.Event(), LostEvents(self._runtime.cache, self._clock.now())
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._clusters.run(never))
                tasks.create_task(self._restores.run(never))
                tasks.create_task(self._check_runs())
                tasks.create_task(self._check_data())
                tasks.create_task(lost.write(self._api, self._namespaces, partial(self._log_error, "")))
                await self._watch(tasks)
        except ExceptionGroup as group:
            raise group.exceptions[0] from group

    async def _watch(self, tasks: asyncio.TaskGroup) -> None:
        """Watch what was listed, and list again on request.

        With new clusters, the watches begin after the first reconciliations: each written status is an event.
        """
        cache = self._runtime.cache
        if not all(cached.is_remembered for cached in cache.clusters.values()):
            await self._clusters.caught_up(CATCH_UP_STEP)
        watches = Watches(self._api, cache, self._relist_requested.set, partial(self._log_error, ""))
        tasks.create_task(self._staleness.run(watches))
        known = set(cache.kinds)
        while True:
            watches.follow(tasks)
            await self._relist_requested.wait()
            await asyncio.sleep(SETTLE)
            self._relist_requested.clear()
            await self._list()
            for version, plural in sorted(cache.kinds - known):
                self._log.write(f"{plural} of {version} are now served", reason="CrdInstalled", warning=True)
            known |= cache.kinds

    async def _check_runs(self) -> None:
        run_watch = RunWatch(self._api, self._runtime, self._clock)
        while True:
            try:
                self._runtime.start_waiting()
                await run_watch.check_runs()
            except BaoBackupError as error:
                self._log_error("", error)
            except Exception as error:  # noqa: BLE001 - one broken run must not end the manager
                self._log_error("", InternalError.unforeseen("check the runs", error))
            await asyncio.sleep(CHECK_RUNS_EVERY)

    async def _check_data(self) -> None:
        """The first comparison is with the listing: the data may be restored right after it."""
        listed = (each for scope, each in self._runtime.cache.listed_at.items() if scope[0] in CLUSTER_KINDS)
        newest = next(filter(None, listed), "")
        while True:
            await asyncio.sleep(self._check_data_every)
            try:
                await self._check_kinds()
                kind = next(each for each in CLUSTER_KINDS if each in self._runtime.cache.kinds)
                version = await self._api.data_version(kind, next(iter(self._namespaces), ""))
            except KubernetesError as error:
                self._log_error("", error)
            else:
                if newest and version != newest and not is_newer(version, newest):
                    raise DataRestoredError("the API server's data was rolled back")
                newest = version

    async def _check_kinds(self) -> None:
        """Have everything listed again if a kind is installed that is not watched."""
        for kind in sorted({*CLUSTER_KINDS, *RESTORE_KINDS} - self._runtime.cache.kinds):
            if await self._api.serves(kind):
                self._relist_requested.set()

    async def _list(self) -> None:
        """List everything; repeats until the API server answers."""
        pause = FIRST_PAUSE
        while True:
            try:
                refused = await self._runtime.begin(self._namespaces or ("",))
            except KubernetesError as error:
                self._log_error("", error)
                self.source.note_unlisted([error])
            else:
                self.source.note_unlisted(list(refused.values()))
                for refusal in refused.values():
                    self._log_error("", refusal)
                if self._retry_refused is not None:
                    self._retry_refused.cancel()
                if refused:
                    loop = asyncio.get_running_loop()
                    self._retry_refused = loop.call_later(RETRY_REFUSED_AFTER, self._relist_requested.set)
                return
            await asyncio.sleep(pause)
            pause = min(pause * 2, LONGEST_PAUSE)

    # --- the log -------------------------------------------------------------------------------

    def _report(self, name: str, event: RecordEvent) -> None:
        self._log.write(event.message, cluster=name, reason=event.reason, warning=event.warning)

    def _log_error(self, uid: str, error: BaoBackupError) -> None:
        cached = self._runtime.cache.clusters.get(uid) or self._runtime.cache.find_restore(uid)
        name = f"{cached.namespace}/{cached.name}" if cached else uid
        self._log.write(error.message, cluster=name, reason=error.reason, warning=True, error=error)
