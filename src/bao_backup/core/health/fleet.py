"""The health of everything that one manager is responsible for."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import NamedTuple

from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.health.deadlines import Deadline
from bao_backup.core.health.finding import Finding, Severity, worst_of


class ClusterHealth(NamedTuple):
    """One document, valid or not, with its status and findings."""

    namespace: str
    name: str
    uid: str
    status: BackupStatus
    #: Worst first. Empty: healthy.
    findings: tuple[Finding, ...]
    #: When the next backup is overdue. None without a schedule.
    deadline: Deadline | None
    #: Returns the valid document in force, or None. It may parse it: do not call it for every cluster.
    read_document: Callable[[], OpenBaoCluster | None]
    #: The receivers that the document chose.
    notify: tuple[str, ...] = ()

    @property
    def place(self) -> str:
        """NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"


class Delivery(NamedTuple):
    """An attempt to send a notification."""

    time: datetime
    receiver: str
    #: NAMESPACE/NAME, or empty for the manager, and a heading: one for each finding in it.
    notices: tuple[tuple[str, str], ...]
    #: Why it was not accepted. Empty: it was.
    error: str = ""


class Fleet(NamedTuple):
    """The health of a manager and of its clusters, at one moment."""

    at: datetime
    #: Sorted by namespace and name.
    clusters: tuple[ClusterHealth, ...] = ()
    #: About the manager itself, and about files that belong to no cluster. Worst first.
    findings: tuple[Finding, ...] = ()
    #: False while the manager starts, or another replica leads: a missing finding then says nothing.
    leads: bool = True
    #: The last notifications of this process, oldest first.
    deliveries: tuple[Delivery, ...] = ()
    #: NAMESPACE/NAME of a cluster, and what its receivers are told once.
    told_once: tuple[tuple[str, Finding], ...] = ()
    #: NAMESPACE/NAME of a cluster, and what a command could not find out about its manager.
    unchecked: tuple[tuple[str, str], ...] = ()

    @property
    def worst(self) -> Severity | None:
        """The highest severity of all findings. None: healthy."""
        return worst_of((*self.findings, *(each for cluster in self.clusters for each in cluster.findings)))
