"""The current findings of a manager and its clusters, for its HTTP server and its notifier."""

from __future__ import annotations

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
    as_written,
    with_commands,
    worst_first,
)
from bao_backup.core.health.fleet import ClusterHealth, Delivery, Fleet
from bao_backup.core.health.manager import writes_refused
from bao_backup.ports import Clock

#: A source that fails for a shorter time than this was busy, or is being repaired.
PATIENCE = timedelta(seconds=5)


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
    problems: tuple[Problem, ...]
    known_since: datetime
    at: datetime
    changes_at: datetime | None
    health: ClusterHealth

    def holds(self, version: object, now: datetime) -> bool:
        in_time = self.at <= now and (self.changes_at is None or now < self.changes_at)
        return in_time and self.version == version

    @property
    def known(self) -> KnownCluster:
        each = self.health
        return KnownCluster(*each[:2], self.generation, each.status, self.problems, each.read_document)


class HealthBoard:
    """Assesses a cluster again only if it has changed, or its time has come. Any thread may call it.

    It depends neither on the manager's loop nor on its state: a backup becomes overdue also while the loop
    hangs, or the state cannot be read.

    Attributes:
        source: the clusters. None while this manager does not lead.
        complete: completes the commands in findings. Set it before the manager runs.
        deliveries: the last notifications.
        told_once: gives `Fleet.told_once` for a time, while this manager leads.
    """

    def __init__(self, clock: Clock) -> None:
        self.source: ClusterSource | None = None
        self.complete: CompleteCommands = as_written
        self.deliveries: tuple[Delivery, ...] = ()
        self.told_once: Callable[[datetime], Iterable[tuple[str, Finding]]] = lambda _: ()
        self._clock = clock
        #: Since when the source fails, and the finding once that has lasted.
        self._unread_since: datetime | None = None
        self._unread: tuple[Finding, ...] = ()
        self._lock = threading.Lock()
        self._assessed: dict[str, _Assessed] = {}
        self._reported: dict[str, tuple[Finding, ...]] = {}

    def report(self, reporter: str, findings: Iterable[Finding]) -> None:
        """Replace the findings about the manager that `reporter` gave before. It never blocks.

        A finding that it gave before keeps its `since`.
        """
        began = {(each.code, each.subject): each.since for each in self._reported.get(reporter, ())}
        self._reported[reporter] = tuple(
            with_commands(
                replace(each, since=began.get((each.code, each.subject), each.since)), "", self.complete
            )
            for each in findings
        )

    def own_findings(self) -> tuple[Finding, ...]:
        """The findings about the manager itself, worst first. It never blocks."""
        source = self.source
        groups = (*self._reported.copy().values(), source.findings() if source is not None else ())
        own = [each for findings in groups for each in findings]
        refused = any(each.code is Code.WRITES_REFUSED for each in own)
        return worst_first(own if refused else (*own, *self._unread))

    def fleet(self) -> Fleet:
        """The health of everything, now. Call it outside the event loop: the first call reads all documents.

        While the source fails, the clusters are those that it last showed. Without any, it does not lead.
        """
        with self._lock:
            source, now = self.source, self._clock.now()
            leads = source is not None and source.complete
            if source is not None and leads:
                leads = self._assess_all(source, now) or bool(self._assessed)
            else:
                self._assessed, self._unread_since, self._unread = {}, None, ()
            clusters = sorted((each.health for each in self._assessed.values()), key=lambda each: each[:2])
        told = self.told_once(now) if leads else ()
        once = tuple((place, with_commands(finding, place, self.complete)) for place, finding in told)
        return Fleet(now, tuple(clusters), self.own_findings(), leads, self.deliveries, once)

    def _assess_all(self, source: ClusterSource, now: datetime) -> bool:
        """Returns whether the source could be read."""
        before = self._assessed
        try:
            versions = source.versions()
            assessed = {
                uid: each
                for uid, each in before.items()
                if uid in versions and each.holds(versions[uid], now)
            }
            for uid, known in source.read(versions.keys() - assessed.keys()):
                assessed[uid] = self._assess(uid, known, versions[uid], now)
        except Exception as failure:  # noqa: BLE001 - whatever broke, people must be told
            self._note_unread(failure, now)
            self._assessed = {
                uid: each
                if each.holds(each.version, now)
                else self._assess(uid, each.known, each.version, now)
                for uid, each in before.items()
            }
            return False
        self._assessed, self._unread_since, self._unread = assessed, None, ()
        return True

    def _note_unread(self, failure: Exception, now: datetime) -> None:
        since = self._unread_since = self._unread_since or now
        if abs(now - since) >= PATIENCE:
            unforeseen = InternalError.unforeseen("read the manager's state", failure)
            self._unread = (
                writes_refused(since, failure if isinstance(failure, BaoBackupError) else unforeseen),
            )

    def _assess(self, uid: str, known: KnownCluster, version: object, now: datetime) -> _Assessed:
        before = self._assessed.get(uid)
        since = before.known_since if before and before.generation == known.generation else now
        document = known.read_document()
        result = assess(document, known.status, now, problems=known.problems, known_since=since)
        place = f"{known.namespace}/{known.name}"
        health = ClusterHealth(
            known.namespace,
            known.name,
            uid,
            known.status,
            tuple(with_commands(finding, place, self.complete) for finding in result.findings),
            result.deadline,
            known.read_document,
            document.spec.backup.notify if document and document.spec.backup else (),
        )
        return _Assessed(version, known.generation, known.problems, since, now, result.changes_at, health)
