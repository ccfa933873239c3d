"""Metrics made from the status and the findings at each request, under the existing operator's names."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import timedelta
from typing import NamedTuple

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import generate_latest
from prometheus_client.registry import Collector

from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Finding, Severity, worst_of
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.state import LastBackup, last_backup_of
from bao_backup.core.reconcile.backup.config_check import CONDITION
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.maintenance_kinds import OF_TARGETS, UPKEEP, Upkeep
from bao_backup.core.schedule.duration import parse_duration

LABELS = ("namespace", "name")
READY = "openbao_backup_manager_ready"
FINDING = "openbao_backup_finding"
MANAGER_FINDING = "openbao_backup_manager_finding"
FINDING_LABELS = ("code", "severity", "subject")
_LEVELS = {None: 0, Severity.WARNING: 1, Severity.CRITICAL: 2}


class RestoreFigures(NamedTuple):
    """The counts of one cluster's restores."""

    succeeded: int
    #: Includes unknown outcomes and sealed servers.
    failed: int
    unknown: int
    sealed: int
    #: The duration of the last successful restore.
    last_duration: timedelta | None = None


class ClusterFigures(NamedTuple):
    """The values behind the metrics of one cluster."""

    namespace: str
    name: str
    status: BackupStatus
    succeeded: int
    failed: int
    dropped: int
    #: None: this manager does not execute restores.
    restores: RestoreFigures | None = None


#: name -> help, value of a cluster (None: unknown)
GAUGES: dict[str, tuple[str, Callable[[ClusterFigures], float | None]]] = {
    "openbao_backup_last_success_timestamp": (
        "Unix time at which the last good backup finished.",
        lambda c: c.status.last_backup_time.timestamp() if c.status.last_backup_time else None,
    ),
    "openbao_backup_last_attempt_timestamp": (
        "Unix time at which the last attempt started.",
        lambda c: c.status.last_attempt_time.timestamp() if c.status.last_attempt_time else None,
    ),
    "openbao_backup_last_duration_seconds": (
        "Duration of the last good backup.",
        lambda c: _seconds_of(c.status.last_backup_duration),
    ),
    "openbao_backup_last_size_bytes": (
        "Size of the last good backup.",
        lambda c: c.status.last_backup_size if c.status.last_backup_time else None,
    ),
    "openbao_backup_consecutive_failures": (
        "Scheduled backups that failed since the last good backup.",
        lambda c: c.status.consecutive_failures,
    ),
    "openbao_backup_in_progress": (
        "1 while a run is in progress.",
        lambda c: last_backup_of(c.status) is LastBackup.RUNNING,
    ),
    "openbao_backup_next_scheduled_timestamp": (
        "Unix time of the next scheduled backup.",
        lambda c: c.status.next_scheduled_backup.timestamp() if c.status.next_scheduled_backup else None,
    ),
    "openbao_backup_state": (
        "0: no backup yet, 1: the last one is good, 2: the last one failed, 3: one is in progress.",
        lambda c: last_backup_of(c.status),
    ),
    "openbao_backup_configuration_proven": (
        "1 if the last configuration check succeeded, 0 if it failed.",
        lambda c: verdict(c.status, CONDITION),
    ),
    "openbao_backup_primary_target_works": (
        "0 while backups go to a fallback target, 1 once the primary target takes them again.",
        lambda c: verdict(c.status, PRIMARY_WORKS),
    ),
    "openbao_backup_inventory_dropped": (
        "1 while the condition InventoryDropped is true: a backup has shrunk.",
        lambda c: verdict(c.status, "InventoryDropped"),
    ),
    "openbao_backup_retention_enforced": (
        "1 while the condition RetentionEnforced is true, 0 when it is false.",
        lambda c: verdict(c.status, "RetentionEnforced"),
    ),
    "openbao_restore_duration_seconds": (
        "Duration of the last successful restore of the cluster.",
        lambda c: (
            c.restores.last_duration.total_seconds() if c.restores and c.restores.last_duration else None
        ),
    ),
}


def _last_success(status: BackupStatus, kind: Upkeep) -> float | None:
    own = kind.status_in(status)
    return own.last_success_time.timestamp() if own and own.last_success_time else None


def _upkeep_gauges(kind: Upkeep) -> dict[str, tuple[str, Callable[[ClusterFigures], float | None]]]:
    """The gauges of one kind of scheduled work beside the backups."""
    return {
        f"{kind.metric}_success": (
            f"1 while the condition {kind.condition} is true, 0 when it is false.",
            lambda c: verdict(c.status, kind.condition),
        ),
        f"{kind.metric}_last_success_timestamp_seconds": (
            f"Unix time of the last successful {kind.task}.",
            lambda c: _last_success(c.status, kind),
        ),
    }


for _kind in UPKEEP:
    GAUGES |= _upkeep_gauges(_kind)

#: name -> help, value of each document, also of an invalid one (None: unknown)
HEALTH_GAUGES: dict[str, tuple[str, Callable[[ClusterHealth], float | None]]] = {
    "openbao_backup_health": (
        "0: no finding, 1: warnings, 2: a critical finding.",
        lambda c: _LEVELS[worst_of(c.findings)],
    ),
    "openbao_backup_overdue_timestamp_seconds": (
        "Unix time at which the next backup becomes overdue.",
        lambda c: c.deadline.end.timestamp() if c.deadline else None,
    ),
}
#: name -> help, value of one kind of work on a secondary target (None: unknown)
TARGET_GAUGES: dict[str, tuple[str, Callable[[BackupStatus, Upkeep], float | None]]] = {
    "openbao_backup_target_success": (
        "1 if the last `task` (copy, scrub, prune) on a secondary `target` succeeded in time, else 0.",
        lambda status, kind: verdict(status, kind.condition),
    ),
    "openbao_backup_target_last_success_timestamp_seconds": (
        "Unix time of the last successful `task` on a secondary `target`.",
        _last_success,
    ),
}
TARGET_LABELS = ("target", "task")
#: name -> help
FINDINGS = {
    FINDING: "1 for each open finding of a cluster.",
    MANAGER_FINDING: "1 for each open finding about the manager or its files.",
}

#: name -> help, value of a cluster (None: not counted by this manager)
COUNTERS: dict[str, tuple[str, Callable[[ClusterFigures], int | None]]] = {
    "openbao_backup_success_total": ("Runs that stored a backup.", lambda c: c.succeeded),
    "openbao_backup_failure_total": ("Runs that failed.", lambda c: c.failed),
    "openbao_backup_retention_deleted_total": ("Backups that retention dropped.", lambda c: c.dropped),
    "openbao_restore_total": (
        "Finished restores of the cluster.",
        lambda c: c.restores.succeeded + c.restores.failed if c.restores else None,
    ),
    "openbao_restore_success_total": (
        "Restores that succeeded.",
        lambda c: c.restores.succeeded if c.restores else None,
    ),
    "openbao_restore_failure_total": (
        "Restores that failed, including unknown outcomes and sealed servers.",
        lambda c: c.restores.failed if c.restores else None,
    ),
    "openbao_restore_unknown_total": (
        "Restores with an unknown outcome.",
        lambda c: c.restores.unknown if c.restores else None,
    ),
    "openbao_restore_sealed_total": (
        "Restores after which the server is sealed, and must be unsealed.",
        lambda c: c.restores.sealed if c.restores else None,
    ),
}


def _number(value: Callable[[ClusterFigures], float | None], cluster: ClusterFigures) -> float | None:
    """The value for Prometheus. None if it is out of range, so that the other metrics still appear."""
    try:
        found = value(cluster)
        return None if found is None else float(found)
    except (OverflowError, ValueError, OSError):
        return None


def _seconds_of(duration: str) -> float | None:
    """The seconds. None for an invalid duration, which another program may have written."""
    try:
        return parse_duration(duration).total_seconds() if duration else None
    except ConfigurationError:
        return None


def verdict(status: BackupStatus, type_: str) -> float | None:
    """The number of a condition: 1 for True, 0 for False, None for unknown."""
    condition = status.condition(type_)
    return {"True": 1.0, "False": 0.0}.get(condition.status) if condition is not None else None


class StatusCollector(Collector):
    """Makes the metrics from the figures at each request."""

    def __init__(
        self, figures: Callable[[], Iterable[ClusterFigures]], *, ready: bool, fleet: Fleet | None
    ) -> None:
        self._fleet = fleet
        self._figures = figures
        self._ready = ready

    def collect(self) -> Iterator[Metric]:
        clusters = list(self._figures())
        yield GaugeMetricFamily(
            READY, "1 while the manager is ready, as reported by /readyz.", value=self._ready
        )
        for name, (words, value) in GAUGES.items():
            gauge = GaugeMetricFamily(name, words, labels=LABELS)
            for cluster in clusters:
                if (known := _number(value, cluster)) is not None:
                    gauge.add_metric((cluster.namespace, cluster.name), known)
            yield gauge
        for name, (words, count) in COUNTERS.items():
            counter = CounterMetricFamily(name, words, labels=LABELS)
            for cluster in clusters:
                if (counted := _number(count, cluster)) is not None:
                    counter.add_metric((cluster.namespace, cluster.name), counted)
            yield counter
        yield from _target_metrics(clusters)
        if self._fleet is not None:
            yield from _health_metrics(self._fleet)


def _target_metrics(clusters: Iterable[ClusterFigures]) -> Iterator[Metric]:
    work = [
        (c, kind.at(each.name))
        for c in clusters
        for each in c.status.secondary_targets
        for kind in OF_TARGETS
    ]
    for name, (words, value) in TARGET_GAUGES.items():
        gauge = GaugeMetricFamily(name, words, labels=LABELS + TARGET_LABELS)
        for cluster, kind in work:
            if (known := value(cluster.status, kind)) is not None:
                gauge.add_metric((cluster.namespace, cluster.name, kind.target, kind.task), known)
        yield gauge


def _health_metrics(fleet: Fleet) -> Iterator[Metric]:
    for name, (words, value) in HEALTH_GAUGES.items():
        gauge = GaugeMetricFamily(name, words, labels=LABELS)
        for cluster in fleet.clusters:
            if (known := value(cluster)) is not None:
                gauge.add_metric((cluster.namespace, cluster.name), known)
        yield gauge
    of_clusters = (((c.namespace, c.name), each) for c in fleet.clusters for each in c.findings)
    yield _finding_metric(FINDING, LABELS, of_clusters)
    yield _finding_metric(MANAGER_FINDING, (), (((), each) for each in fleet.findings))


def _finding_metric(
    name: str, labels: tuple[str, ...], findings: Iterable[tuple[tuple[str, ...], Finding]]
) -> Metric:
    gauge = GaugeMetricFamily(name, FINDINGS[name], labels=labels + FINDING_LABELS)
    # Each series once: Prometheus refuses a repeated one.
    for values in dict.fromkeys((*of, each.code, each.severity, each.subject) for of, each in findings):
        gauge.add_metric(tuple(map(str, values)), 1)
    return gauge


def exposition(
    figures: Callable[[], Iterable[ClusterFigures]], *, ready: bool = True, fleet: Fleet | None = None
) -> bytes:
    """The metrics in Prometheus' text format."""
    registry = CollectorRegistry()
    registry.register(StatusCollector(figures, ready=ready, fleet=fleet))
    return generate_latest(registry)
