"""Measures the operator with thousands of clusters on a real API server."""

import time
from collections import Counter, deque
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

from bench.comparison import alone, counted
from bench.operator.clusters import USER, Clusters, Job, Place
from bench.operator.requests import Requests, in_words, succeeded
from bench.plan import Scale
from bench.report import Row, Section, seconds
from bench.usage.figures import ContenderError, Usage
from bench.usage.processes import peak_memory, processor_seconds
from tests.cluster.operator.program import Operator
from tests.harness.kubernetes.control_plane import ControlPlane, Part
from tests.harness.kubernetes.pod_fates import Succeeds
from tests.harness.kubernetes.stand_in_node import StandInNode
from tests.harness.process import wait_until

from bao_backup.adapters.kubernetes.api.objects import CLUSTER_LABEL

START, PEAK, STARTED = 60, 300, 30
STATUS, JOB, TIME_TO_LIVE = "patch openbaoclusters/status", "create jobs", "patch jobs"
WATCH = "watch openbaoclusters"
TIMEOUT = 600.0
#: The manager is idle if it uses less than AT_REST of a processor over LOOKS samples, LOOK seconds apart.
AT_REST, LOOKS, LOOK = 0.1, 8, 0.25

MEANING = """\
A real control plane has {clusters:,} clusters; pods are stand-ins. Watches and the Lease do not count as
requests. A manager also asks every few minutes whether etcd was restored: a short measurement can miss that.
Rounds of the restart: {restarts}."""


def operator(folder: Path, scale: Scale, say: Callable[[str], None]) -> Section:
    """Measure the first start, restarts, an idle period, and many backups that are due in the same minute."""
    plane = ControlPlane(folder / "plane", parts=(Part.CONTROLLER_MANAGER,), audit=True)
    with plane, StandInNode(plane, default=Succeeds(after=scale.run), quick=True):
        return _Round(plane, folder, scale, say).section()


class _Round:
    """One pass through all phases, each of which adds its rows."""

    def __init__(self, plane: ControlPlane, folder: Path, scale: Scale, say: Callable[[str], None]) -> None:
        assert plane.audit_log is not None
        self._scale = scale
        self._say = say
        self._clusters = Clusters(plane, scale.clusters, scale.namespaces)
        self._clusters.install()
        self._requests = Requests(plane.audit_log, USER)
        self._operator = self._clusters.operator(folder / "manager.log")
        self._peak = 0
        #: The minimum number of seconds between changing the schedules and their first slot.
        self._notice = 30 + scale.due / 100
        self.rows: list[Row] = []

    def section(self) -> Section:
        """Run all phases, and return their rows as a section."""
        self._say(f"creating {self._scale.clusters:,} clusters")
        self._clusters.create(_not_soon)
        time.sleep(self._settling)  # the API server's remaining work must not count against the manager
        try:
            self._start()
            self._restart()
            self._rest()
            self._slots()
            self._note_memory()
        finally:
            if self._operator.running:
                self._operator.kill()
        self._operator.check_log()
        self._memory_and_errors()
        meaning = MEANING.format(clusters=self._scale.clusters, restarts=self._scale.restarts)
        return Section("The manager on Kubernetes", meaning, self.rows)

    # --- phases --------------------------------------------------------------------------------

    def _start(self) -> None:
        """Measure the first start, until each cluster has an up-to-date status."""
        mark, begun = len(self._requests), datetime.now(UTC)
        self._operator.start(wait=False)
        self._requests.wait_for(STATUS, self._scale.clusters, mark, TIMEOUT)
        _until_at_rest(self._operator)
        wait_until(
            "all statuses to be right",
            lambda: all(cluster.is_right for cluster in self._clusters.all().values()),
            seconds=60,
        )
        patches = list(succeeded(self._requests.read(mark), STATUS))
        taken = (patches[-1].stage_timestamp - begun).total_seconds()
        self.rows += [
            Row("start, until all statuses are right", seconds(taken), "", taken, START, " s"),
            counted("writes of each status", len(patches) / self._scale.clusters, 1),
        ]
        self._note_memory()

    def _restart(self) -> None:
        """Measure restarts with nothing to do, in which the manager should only list and watch."""
        ours: list[tuple[Usage, int]] = []
        for _ in range(self._scale.restarts):
            self._operator.stop()
            ours.append(self._time_to_rest(self._operator))
            self._note_memory()
        restart = alone("restart, until idle", [usage.wall for usage, _ in ours])
        # On a busy machine the manager may lose its Lease and start over.
        self._notice = max(self._notice, 2 * restart.value)
        self.rows += [
            restart,
            alone("its CPU time", [usage.processor for usage, _ in ours]),
            counted("writes of a restart", max(writes for _, writes in ours), 0),
        ]

    def _time_to_rest(self, manager: Operator) -> tuple[Usage, int]:
        """Start a manager, and return its resource usage and its number of writes until it is idle."""
        mark, begun = len(self._requests), time.monotonic()
        manager.start()
        # The manager can appear idle while it waits for the Lease or for a list.
        wait_until("its watch", lambda: any(r.what == WATCH for r in self._requests.read(mark)), seconds=120)
        took = _until_at_rest(manager) - begun
        requests = self._requests.read(mark)
        self._say(f"at rest after {took:.1f} s and {in_words(requests)}")
        writes = sum(not each.is_quiet and each.verb not in ("list", "get") for each in requests)
        return Usage(0, took, processor_seconds(_pid(manager)), 0), writes

    def _rest(self) -> None:
        """Count the manager's requests while no backup is due."""
        mark = len(self._requests)
        time.sleep(self._scale.rest)
        loud = [each for each in self._requests.read(mark) if not each.is_quiet]
        self._say(f"requests at rest: {in_words(loud)}")
        self.rows.append(counted(f"requests in {self._scale.rest:g} s at rest", len(loud), 6))

    def _slots(self) -> None:
        """Measure how long it takes to start many backups that are due in the same minute."""
        due = self._due_places()
        mark = len(self._requests)
        slot = _minute_after(datetime.now(UTC) + timedelta(seconds=self._notice))
        self._say(f"{len(due):,} clusters are due at {slot:%H:%M:%S}")
        self._clusters.set_schedule(due, f"{slot.minute} {slot.hour} * * *")
        self._requests.wait_for(STATUS, len(due), mark, TIMEOUT)
        if datetime.now(UTC) >= slot:
            raise ContenderError("this machine was too slow: the slot came before its schedule was seen")
        time.sleep(max((slot - datetime.now(UTC)).total_seconds(), 0))
        self._requests.wait_for(JOB, len(due), mark, TIMEOUT)
        self._requests.wait_for(TIME_TO_LIVE, len(due), mark, TIMEOUT)
        wait_until("all results to be in status", lambda: self._all_backed_up(due, slot), seconds=TIMEOUT)
        started = list(succeeded(self._requests.read(mark), JOB))
        taken = (started[-1].stage_timestamp - slot).total_seconds()
        self.rows.append(Row(f"starting {len(due):,} runs at once", seconds(taken), "", taken, STARTED, " s"))
        time.sleep(self._settling)  # a duplicate Job would appear late
        self._count_jobs(due)

    def _count_jobs(self, due: list[Place]) -> None:
        found = Counter(_cluster_of(job) for job in self._clusters.jobs())
        lost, twice = len(set(due) - set(found)), sum(count > 1 for count in found.values())
        self.rows.append(counted("slots lost or started twice", lost + twice, 0))
        if others := set(found) - set(due):
            raise ContenderError(f"{len(others)} runs of clusters that were not due")

    def _memory_and_errors(self) -> None:
        warnings = [line["message"] for line in self._operator.lines() if line["level"] != "info"]
        self.rows += [
            Row("peak memory", f"{self._peak / 1e6:.0f} MB", "", self._peak / 1e6, PEAK, " MB"),
            counted("errors and warnings", len(warnings), 0),
        ]
        if warnings:
            self._say(f"the first warning: {warnings[0]}")

    # --- helpers -------------------------------------------------------------------------------

    @property
    def _settling(self) -> float:
        return min(self._scale.rest, 5)

    def _due_places(self) -> list[Place]:
        places = self._clusters.places
        return places[:: len(places) // self._scale.due][: self._scale.due]

    def _all_backed_up(self, due: list[Place], slot: datetime) -> bool:
        clusters = self._clusters.all()
        return all(clusters[place].was_backed_up_at(slot) for place in due)

    def _note_memory(self) -> None:
        self._peak = max(self._peak, peak_memory(_pid(self._operator)))


def _pid(manager: Operator) -> int:
    return manager._process.pid  # noqa: SLF001 - the tests need no public pid


def _until_at_rest(manager: Operator) -> float:
    """Wait until the manager is idle, and return the monotonic time at which it became idle."""
    looks: deque[tuple[float, float]] = deque(maxlen=LOOKS + 1)

    def rests() -> bool:
        looks.append((time.monotonic(), processor_seconds(_pid(manager))))
        (since, before), (now, used) = looks[0], looks[-1]
        return len(looks) > LOOKS and used - before < AT_REST * (now - since) and manager.is_ready()

    wait_until("the manager to rest", rests, seconds=TIMEOUT / 4, every=LOOK, log=manager.log)
    return looks[0][0]


def _not_soon(number: int) -> str:
    """Return a daily schedule that is not due in the next hours, in either time zone of the clusters."""
    hour = (datetime.now(UTC).hour + 4 + number // 60 % 17) % 24
    return f"{number % 60} {hour} * * *"


def _minute_after(moment: datetime) -> datetime:
    return moment.replace(second=0, microsecond=0) + timedelta(minutes=1)


def _cluster_of(job: Job) -> Place:
    return job.metadata.namespace, job.metadata.labels[CLUSTER_LABEL]
