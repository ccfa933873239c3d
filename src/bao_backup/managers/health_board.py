"""The current findings of a manager and its clusters, for its HTTP server and its notifier."""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import (
    Code,
    CompleteCommands,
    Finding,
    leave_commands_unchanged,
    with_completed_commands,
    worst_first,
)
from bao_backup.core.health.fleet import ClusterHealth, Delivery, Fleet
from bao_backup.core.health.manager import writes_refused_finding
from bao_backup.ports import Clock

#: A source that fails for less than this was only busy or under repair, and raises no finding.
SOURCE_FAILURE_GRACE = timedelta(seconds=5)


class KnownCluster(NamedTuple):
    """A cluster's document and status, as its manager holds them."""

    namespace: str
    name: str
    generation: int
    status: BackupStatus
    problems: tuple[Problem, ...]
    read_document: Callable[[], OpenBaoCluster | None]


class ClusterSource(Protocol):
    """A manager's clusters. Thread-safe, and sends no requests outside the process."""

    #: False until all clusters were read once.
    complete: bool

    def versions(self) -> Mapping[str, object]:
        """Return, by uid, a value that changes whenever the cluster's document or status does."""
        ...

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """Yield (uid, cluster) for each of these clusters that still exists."""
        ...

    def findings(self) -> tuple[Finding, ...]:
        """Return the findings about the source itself, such as failed listings or rejected writes."""
        ...


class _CachedAssessment(NamedTuple):
    version: object
    generation: int
    problems: tuple[Problem, ...]
    known_since: datetime
    assessed_at: datetime
    changes_at: datetime | None
    health: ClusterHealth

    def is_current(self, version: object, now: datetime) -> bool:
        """Whether the cluster is unchanged, and the assessment has not expired."""
        is_fresh = self.assessed_at <= now and (self.changes_at is None or now < self.changes_at)
        return is_fresh and self.version == version

    @property
    def cluster(self) -> KnownCluster:
        """The cluster as it was when it was assessed."""
        health = self.health
        return KnownCluster(
            health.namespace, health.name, self.generation, health.status, self.problems, health.read_document
        )


class HealthBoard:
    """A thread-safe cache of findings. A cluster is reassessed when it changes or its assessment expires.

    The board depends on neither the manager's loop nor its state, so a backup becomes overdue even while the
    loop hangs or the state is unreadable.

    Attributes:
        source: the clusters. None while this manager is not the leader.
        complete: completes the commands in findings. Set it before the manager runs.
        deliveries: the most recent notifications.
        one_time_findings: returns `Fleet.one_time_findings` for a given time. Only called on the leader.
    """

    def __init__(self, clock: Clock) -> None:
        self.source: ClusterSource | None = None
        self.complete: CompleteCommands = leave_commands_unchanged
        self.deliveries: tuple[Delivery, ...] = ()
        self.one_time_findings: Callable[[datetime], Iterable[tuple[str, Finding]]] = lambda _: ()
        self._clock = clock
        #: Since when the source has been failing, and the finding once the grace period is over.
        self._source_failing_since: datetime | None = None
        self._source_failure_findings: tuple[Finding, ...] = ()
        self._lock = threading.Lock()
        self._assessments: dict[str, _CachedAssessment] = {}
        self._reported: dict[str, tuple[Finding, ...]] = {}

    def report(self, reporter: str, findings: Iterable[Finding]) -> None:
        """Set the current findings about the manager from one of its components. Never blocks.

        `reporter` names the component, such as "lease", whose previous findings are replaced. A finding that
        was already reported keeps its `since`.
        """
        previous = self._reported.get(reporter, ())
        start_times = {(finding.code, finding.subject): finding.since for finding in previous}
        updated = []
        for finding in findings:
            since = start_times.get((finding.code, finding.subject), finding.since)
            updated.append(with_completed_commands(replace(finding, since=since), "", self.complete))
        self._reported[reporter] = tuple(updated)

    def manager_findings(self) -> tuple[Finding, ...]:
        """Return the findings about the manager itself, worst first. Never blocks."""
        source = self.source
        findings = [finding for reported in self._reported.copy().values() for finding in reported]
        if source is not None:
            findings += source.findings()
        if not any(finding.code is Code.WRITES_REFUSED for finding in findings):
            findings += self._source_failure_findings
        return worst_first(findings)

    def fleet(self) -> Fleet:
        """Return the current health of the manager and all its clusters.

        Call this outside the event loop: the first call reads all documents. While the source fails, the last
        known clusters are used. If there are none, the fleet's `is_leader` is False.
        """
        with self._lock:
            source = self.source
            now = self._clock.now()
            if source is not None and source.complete:
                is_leader = self._assess_all(source, now) or bool(self._assessments)
            else:
                is_leader = False
                self._assessments = {}
                self._clear_source_failure()
            clusters = [assessment.health for assessment in self._assessments.values()]
            clusters.sort(key=lambda cluster: (cluster.namespace, cluster.name))
        one_time = self.one_time_findings(now) if is_leader else ()
        completed = tuple(
            (name, with_completed_commands(finding, name, self.complete)) for name, finding in one_time
        )
        findings = self.manager_findings()
        return Fleet(
            now, tuple(clusters), findings, is_leader, self.deliveries, completed, complete=self.complete
        )

    def _assess_all(self, source: ClusterSource, now: datetime) -> bool:
        """Refresh the outdated assessments. Returns whether the source could be read."""
        previous = self._assessments
        try:
            versions = source.versions()
            assessed = {
                uid: cached
                for uid, cached in previous.items()
                if uid in versions and cached.is_current(versions[uid], now)
            }
            for uid, cluster in source.read(versions.keys() - assessed.keys()):
                assessed[uid] = self._assess(uid, cluster, versions[uid], now)
        except Exception as failure:  # noqa: BLE001 - whatever broke, it must be reported
            self._record_source_failure(failure, now)
            self._assessments = {
                uid: self._reassess_if_expired(uid, cached, now) for uid, cached in previous.items()
            }
            return False
        self._assessments = assessed
        self._clear_source_failure()
        return True

    def _reassess_if_expired(self, uid: str, cached: _CachedAssessment, now: datetime) -> _CachedAssessment:
        """Return an assessment that is valid at `now`, from the cluster's last known state."""
        if cached.is_current(cached.version, now):
            return cached
        return self._assess(uid, cached.cluster, cached.version, now)

    def _clear_source_failure(self) -> None:
        self._source_failing_since = None
        self._source_failure_findings = ()

    def _record_source_failure(self, failure: Exception, now: datetime) -> None:
        """Record that reading the clusters failed. After `SOURCE_FAILURE_GRACE`, this becomes a finding."""
        since = self._source_failing_since or now
        self._source_failing_since = since
        if abs(now - since) >= SOURCE_FAILURE_GRACE:
            internal_error = InternalError.from_exception("read the manager's state", failure)
            self._source_failure_findings = (
                writes_refused_finding(
                    since, failure if isinstance(failure, BaoBackupError) else internal_error
                ),
            )

    def _assess(self, uid: str, cluster: KnownCluster, version: object, now: datetime) -> _CachedAssessment:
        previous = self._assessments.get(uid)
        since = previous.known_since if previous and previous.generation == cluster.generation else now
        document = cluster.read_document()
        result = assess(document, cluster.status, now, problems=cluster.problems, known_since=since)
        full_name = f"{cluster.namespace}/{cluster.name}"
        health = ClusterHealth(
            cluster.namespace,
            cluster.name,
            uid,
            cluster.status,
            tuple(with_completed_commands(finding, full_name, self.complete) for finding in result.findings),
            result.deadline,
            cluster.read_document,
            document.spec.backup.notify if document and document.spec.backup else (),
        )
        return _CachedAssessment(
            version, cluster.generation, cluster.problems, since, now, result.changes_at, health
        )
