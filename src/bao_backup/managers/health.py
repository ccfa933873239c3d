"""The current findings of a manager and its clusters, for its HTTP server and its notifier."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.configuration import Problem
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import Finding, worst_first
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.ports import Clock


class KnownCluster(NamedTuple):
    """What a manager has of one cluster."""

    namespace: str
    name: str
    generation: int
    status: BackupStatus
    problems: tuple[Problem, ...]
    read_document: Callable[[], OpenBaoCluster | None]


class ClusterSource(Protocol):
    """A manager's clusters. Any thread may ask, and no request leaves the process."""

    #: False until all clusters were read once.
    complete: bool

    def versions(self) -> Mapping[str, object]:
        """For each uid a value that changes with the cluster's document and status."""
        ...

    def read(self, uids: Iterable[str]) -> Iterator[tuple[str, KnownCluster]]:
        """These clusters with their uids, except those that are gone."""
        ...

    def findings(self) -> tuple[Finding, ...]:
        """What is wrong with the place where they are kept."""
        ...


class _Assessed(NamedTuple):
    version: object
    generation: int
    known_since: datetime
    at: datetime
    changes_at: datetime | None
    health: ClusterHealth

    def holds(self, version: object, now: datetime) -> bool:
        in_time = self.at <= now and (self.changes_at is None or now < self.changes_at)
        return in_time and self.version == version


class HealthBoard:
    """Assesses a cluster again only if it has changed, or its time has come. Any thread may call it.

    It does not depend on the manager's loop: a backup becomes overdue also while the loop hangs.

    Attributes:
        source: the clusters. None while this manager does not lead.
    """

    def __init__(self, clock: Clock) -> None:
        self.source: ClusterSource | None = None
        self._clock = clock
        self._lock = threading.Lock()
        self._assessed: dict[str, _Assessed] = {}
        self._reported: dict[str, tuple[Finding, ...]] = {}

    def report(self, reporter: str, findings: Iterable[Finding]) -> None:
        """Replace the findings about the manager that `reporter` gave before. It never blocks.

        A finding that it gave before keeps its `since`.
        """
        began = {(each.code, each.subject): each.since for each in self._reported.get(reporter, ())}
        self._reported[reporter] = tuple(
            replace(each, since=began.get((each.code, each.subject), each.since)) for each in findings
        )

    def own_findings(self) -> tuple[Finding, ...]:
        """The findings about the manager itself, worst first. It never blocks."""
        source = self.source
        groups = (*self._reported.copy().values(), source.findings() if source is not None else ())
        return worst_first(each for findings in groups for each in findings)

    def fleet(self) -> Fleet:
        """The health of everything, now. Call it outside the event loop: the first call reads all documents.

        Raises BaoBackupError if the manager's state cannot be read.
        """
        with self._lock:
            source, now = self.source, self._clock.now()
            leads = source is not None and source.complete
            self._assessed = self._assess_all(source, now) if source is not None and leads else {}
            clusters = sorted((each.health for each in self._assessed.values()), key=lambda each: each[:2])
        return Fleet(at=now, clusters=tuple(clusters), findings=self.own_findings(), leads=leads)

    def _assess_all(self, source: ClusterSource, now: datetime) -> dict[str, _Assessed]:
        versions = source.versions()
        assessed = {
            uid: each
            for uid, each in self._assessed.items()
            if uid in versions and each.holds(versions[uid], now)
        }
        for uid, known in source.read(versions.keys() - assessed.keys()):
            before = self._assessed.get(uid)
            since = before.known_since if before and before.generation == known.generation else now
            document = known.read_document()
            result = assess(document, known.status, now, problems=known.problems, known_since=since)
            health = ClusterHealth(
                known.namespace,
                known.name,
                uid,
                known.status,
                result.findings,
                result.deadline,
                known.read_document,
                document.spec.backup.notify if document and document.spec.backup else (),
            )
            assessed[uid] = _Assessed(versions[uid], known.generation, since, now, result.changes_at, health)
        return assessed
