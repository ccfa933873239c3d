"""Prometheus metrics under the existing operator's names, computed from status and findings."""

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timedelta
from typing import NamedTuple

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import generate_latest
from prometheus_client.registry import Collector

from bao_backup.core.documents.status import BackupStatus
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.failure_reasons import failure_reasons
from bao_backup.core.health.finding import Finding, Severity, worst_severity
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.state import LastBackup, last_backup_state
from bao_backup.core.reconcile.backup.config_check import CONFIGURATION_PROVEN
from bao_backup.core.reconcile.backup.fallback import PRIMARY_WORKS
from bao_backup.core.reconcile.backup.maintenance_kinds import (
    MAINTENANCE_KINDS,
    SECONDARY_TARGET_KINDS,
    MaintenanceKind,
)
from bao_backup.core.schedule.duration import parse_duration

LABELS = ("namespace", "name")
READY_METRIC = "openbao_backup_manager_ready"
LEADING_METRIC = "openbao_backup_manager_leading"
REASON_METRIC = "openbao_backup_failure_reason"
FINDING_METRIC = "openbao_backup_finding"
MANAGER_FINDING_METRIC = "openbao_backup_manager_finding"
FINDING_LABELS = ("code", "severity", "subject")
_HEALTH_LEVELS = {None: 0, Severity.WARNING: 1, Severity.CRITICAL: 2}


class RestoreMetrics(NamedTuple):
    """The counts of one cluster's restores."""

    succeeded: int
    #: Includes unknown outcomes and sealed servers.
    failed: int
    unknown: int
    sealed: int
    #: The duration of the last successful restore.
    last_duration: timedelta | None = None
    #: When the last restore ended that counts as sealed, or has an unknown outcome.
    action_needed_at: datetime | None = None
    #: The same for SealKeyRetired alone. A backup does not mend that: it needs the retired key, too.
    key_retired_at: datetime | None = None


class ClusterMetrics(NamedTuple):
    """The values behind the metrics of one cluster."""

    namespace: str
    name: str
    status: BackupStatus
    succeeded: int
    failed: int
    dropped: int
    #: None: this manager does not execute restores.
    restores: RestoreMetrics | None = None


#: name -> help, value of a cluster (None: unknown)
GAUGES: dict[str, tuple[str, Callable[[ClusterMetrics], float | None]]] = {
    "openbao_backup_last_success_timestamp": (
        "Unix time at which the last good backup finished.",
        lambda cluster: (
            cluster.status.last_backup_time.timestamp() if cluster.status.last_backup_time else None
        ),
    ),
    "openbao_backup_last_attempt_timestamp": (
        "Unix time at which the last attempt started.",
        lambda cluster: (
            cluster.status.last_attempt_time.timestamp() if cluster.status.last_attempt_time else None
        ),
    ),
    "openbao_backup_last_duration_seconds": (
        "Duration of the last good backup.",
        lambda cluster: _parse_seconds(cluster.status.last_backup_duration),
    ),
    "openbao_backup_last_size_bytes": (
        "Size of the last good backup.",
        lambda cluster: cluster.status.last_backup_size if cluster.status.last_backup_time else None,
    ),
    "openbao_backup_consecutive_failures": (
        "Scheduled backups that failed since the last good backup.",
        lambda cluster: cluster.status.consecutive_failures,
    ),
    "openbao_backup_in_progress": (
        "1 while a run is in progress.",
        lambda cluster: last_backup_state(cluster.status) is LastBackup.RUNNING,
    ),
    "openbao_backup_next_scheduled_timestamp": (
        "Unix time of the next scheduled backup.",
        lambda cluster: (
            cluster.status.next_scheduled_backup.timestamp() if cluster.status.next_scheduled_backup else None
        ),
    ),
    "openbao_backup_state": (
        "0: no backup yet, 1: the last one is good, 2: the last one failed, 3: one is in progress.",
        lambda cluster: last_backup_state(cluster.status),
    ),
    "openbao_backup_configuration_proven": (
        "1 if the last configuration check succeeded, 0 if it failed.",
        lambda cluster: condition_value(cluster.status, CONFIGURATION_PROVEN),
    ),
    "openbao_backup_primary_target_works": (
        "0 while backups go to a fallback target, 1 once the primary target takes them again.",
        lambda cluster: condition_value(cluster.status, PRIMARY_WORKS),
    ),
    "openbao_backup_inventory_dropped": (
        "1 while the condition InventoryDropped is true: a backup has shrunk.",
        lambda cluster: condition_value(cluster.status, "InventoryDropped"),
    ),
    "openbao_backup_retention_enforced": (
        "1 while the condition RetentionEnforced is true, 0 when it is false.",
        lambda cluster: condition_value(cluster.status, "RetentionEnforced"),
    ),
    "openbao_restore_duration_seconds": (
        "Duration of the last successful restore of the cluster.",
        lambda cluster: (
            cluster.restores.last_duration.total_seconds()
            if cluster.restores and cluster.restores.last_duration
            else None
        ),
    ),
    "openbao_restore_action_needed_timestamp_seconds": (
        "Unix time of the last restore that left the server sealed, or has an unknown outcome.",
        lambda cluster: (
            cluster.restores.action_needed_at.timestamp()
            if cluster.restores and cluster.restores.action_needed_at
            else None
        ),
    ),
    "openbao_restore_seal_key_retired_timestamp_seconds": (
        "Unix time of a restore that ended with SealKeyRetired, until another one completes.",
        lambda cluster: (
            cluster.restores.key_retired_at.timestamp()
            if cluster.restores and cluster.restores.key_retired_at
            else None
        ),
    ),
}


def _last_success_timestamp(status: BackupStatus, kind: MaintenanceKind) -> float | None:
    task_status = kind.get_status(status)
    return (
        task_status.last_success_time.timestamp() if task_status and task_status.last_success_time else None
    )


def _maintenance_gauges(
    kind: MaintenanceKind,
) -> dict[str, tuple[str, Callable[[ClusterMetrics], float | None]]]:
    """Return the gauge definitions for one kind of maintenance."""
    return {
        f"{kind.metric}_success": (
            f"1 while the condition {kind.condition} is true, 0 when it is false.",
            lambda cluster: condition_value(cluster.status, kind.condition),
        ),
        f"{kind.metric}_last_success_timestamp_seconds": (
            f"Unix time of the last successful {kind.task}.",
            lambda cluster: _last_success_timestamp(cluster.status, kind),
        ),
    }


for _kind in MAINTENANCE_KINDS:
    GAUGES |= _maintenance_gauges(_kind)

#: name -> help, value of each document, also of an invalid one (None: unknown)
HEALTH_GAUGES: dict[str, tuple[str, Callable[[ClusterHealth], float | None]]] = {
    "openbao_backup_health": (
        "0: no finding, 1: warnings, 2: a critical finding.",
        lambda cluster: _HEALTH_LEVELS[worst_severity(cluster.findings)],
    ),
    "openbao_backup_overdue_timestamp_seconds": (
        "Unix time at which the next backup becomes overdue.",
        lambda cluster: cluster.deadline.end.timestamp() if cluster.deadline else None,
    ),
}
#: name -> help, value of one kind of work on a secondary target (None: unknown)
TARGET_GAUGES: dict[str, tuple[str, Callable[[BackupStatus, MaintenanceKind], float | None]]] = {
    "openbao_backup_target_success": (
        "1 if the last `task` (copy, scrub, prune) on a secondary `target` succeeded in time, else 0.",
        lambda status, kind: condition_value(status, kind.condition),
    ),
    "openbao_backup_target_last_success_timestamp_seconds": (
        "Unix time of the last successful `task` on a secondary `target`.",
        _last_success_timestamp,
    ),
}
TARGET_LABELS = ("target", "task")
#: name -> help
FINDING_GAUGES = {
    FINDING_METRIC: "1 for each open finding of a cluster.",
    REASON_METRIC: "1 for the `reason` of the last failure behind a cluster's finding.",
    MANAGER_FINDING_METRIC: "1 for each open finding about the manager or its files.",
    LEADING_METRIC: "1 while the manager reports all findings, 0 while it starts or another replica leads.",
}

#: name -> help, value of a cluster (None: not counted by this manager)
COUNTERS: dict[str, tuple[str, Callable[[ClusterMetrics], int | None]]] = {
    "openbao_backup_success_total": ("Runs that stored a backup.", lambda cluster: cluster.succeeded),
    "openbao_backup_failure_total": ("Runs that failed.", lambda cluster: cluster.failed),
    "openbao_backup_retention_deleted_total": (
        "Backups that retention dropped.",
        lambda cluster: cluster.dropped,
    ),
    "openbao_restore_total": (
        "Finished restores of the cluster.",
        lambda cluster: cluster.restores.succeeded + cluster.restores.failed if cluster.restores else None,
    ),
    "openbao_restore_success_total": (
        "Restores that succeeded.",
        lambda cluster: cluster.restores.succeeded if cluster.restores else None,
    ),
    "openbao_restore_failure_total": (
        "Restores that failed, including unknown outcomes and sealed servers.",
        lambda cluster: cluster.restores.failed if cluster.restores else None,
    ),
    "openbao_restore_unknown_total": (
        "Restores with an unknown outcome.",
        lambda cluster: cluster.restores.unknown if cluster.restores else None,
    ),
    "openbao_restore_sealed_total": (
        "Restores after which the server is sealed, or would stay sealed after a restart.",
        lambda cluster: cluster.restores.sealed if cluster.restores else None,
    ),
}


def _sample_value(
    get_value: Callable[[ClusterMetrics], float | None], cluster: ClusterMetrics
) -> float | None:
    """Return a cluster's value as a float, or None if it is unknown or out of range.

    One bad value must not suppress the other metrics.
    """
    try:
        number = get_value(cluster)
        return None if number is None else float(number)
    except OverflowError, ValueError, OSError:
        return None


def _parse_seconds(duration: str) -> float | None:
    """Parse a duration into seconds. Returns None if it is invalid: another program may have written it."""
    try:
        return parse_duration(duration).total_seconds() if duration else None
    except ConfigurationError:
        return None


def condition_value(status: BackupStatus, type_: str) -> float | None:
    """Return a condition as a gauge value: 1 for True, 0 for False, None for unknown."""
    condition = status.condition(type_)
    return {"True": 1.0, "False": 0.0}.get(condition.status) if condition is not None else None


class StatusCollector(Collector):
    """Builds the metric families at each scrape."""

    def __init__(
        self, read_metrics: Callable[[], Iterable[ClusterMetrics]], *, ready: bool, fleet: Fleet | None
    ) -> None:
        self._fleet = fleet
        self._read_metrics = read_metrics
        self._ready = ready

    def collect(self) -> Iterator[Metric]:
        clusters = list(self._read_metrics())
        yield GaugeMetricFamily(
            READY_METRIC, "1 while the manager is ready, as reported by /readyz.", value=self._ready
        )
        for name, (help_text, get_value) in GAUGES.items():
            gauge = GaugeMetricFamily(name, help_text, labels=LABELS)
            for cluster in clusters:
                if (sample := _sample_value(get_value, cluster)) is not None:
                    gauge.add_metric((cluster.namespace, cluster.name), sample)
            yield gauge
        for name, (help_text, get_count) in COUNTERS.items():
            counter = CounterMetricFamily(name, help_text, labels=LABELS)
            for cluster in clusters:
                if (total := _sample_value(get_count, cluster)) is not None:
                    counter.add_metric((cluster.namespace, cluster.name), total)
            yield counter
        yield from _target_metrics(clusters)
        if self._fleet is not None:
            yield from _health_metrics(self._fleet)


def _target_metrics(clusters: Iterable[ClusterMetrics]) -> Iterator[Metric]:
    tasks = [
        (cluster, kind.for_target(target.name))
        for cluster in clusters
        for target in cluster.status.secondary_targets
        for kind in SECONDARY_TARGET_KINDS
    ]
    for name, (help_text, get_value) in TARGET_GAUGES.items():
        gauge = GaugeMetricFamily(name, help_text, labels=LABELS + TARGET_LABELS)
        for cluster, kind in tasks:
            if (sample := get_value(cluster.status, kind)) is not None:
                gauge.add_metric((cluster.namespace, cluster.name, kind.target, kind.task), sample)
        yield gauge


def _health_metrics(fleet: Fleet) -> Iterator[Metric]:
    for name, (help_text, get_value) in HEALTH_GAUGES.items():
        gauge = GaugeMetricFamily(name, help_text, labels=LABELS)
        for cluster in fleet.clusters:
            if (sample := get_value(cluster)) is not None:
                gauge.add_metric((cluster.namespace, cluster.name), sample)
        yield gauge
    cluster_findings = (
        ((cluster.namespace, cluster.name), finding)
        for cluster in fleet.clusters
        for finding in cluster.findings
    )
    manager_findings = (((), finding) for finding in fleet.findings)
    yield _finding_metric(FINDING_METRIC, LABELS, cluster_findings)
    yield _finding_metric(MANAGER_FINDING_METRIC, (), manager_findings)
    yield _reason_metric(fleet.clusters)
    yield GaugeMetricFamily(LEADING_METRIC, FINDING_GAUGES[LEADING_METRIC], value=fleet.is_leader)


def _reason_metric(clusters: Iterable[ClusterHealth]) -> Metric:
    labels = (*LABELS, "code", "subject", "reason")
    gauge = GaugeMetricFamily(REASON_METRIC, FINDING_GAUGES[REASON_METRIC], labels=labels)
    for cluster in clusters:
        for (code, subject), reason in failure_reasons(cluster.findings, cluster.status).items():
            gauge.add_metric((cluster.namespace, cluster.name, str(code), subject, reason), 1)
    return gauge


def _finding_metric(
    name: str, labels: tuple[str, ...], findings: Iterable[tuple[tuple[str, ...], Finding]]
) -> Metric:
    """Build the gauge `name`, with one series of value 1 for each finding.

    `findings` holds (label values, finding) pairs, whose values correspond to the label names in `labels`.
    The finding's code, severity and subject are added as further labels.
    """
    gauge = GaugeMetricFamily(name, FINDING_GAUGES[name], labels=labels + FINDING_LABELS)
    series = (
        (*label_values, finding.code, finding.severity, finding.subject) for label_values, finding in findings
    )
    # Prometheus rejects duplicate series.
    for values in dict.fromkeys(series):
        gauge.add_metric(tuple(map(str, values)), 1)
    return gauge


def render_metrics(
    read_metrics: Callable[[], Iterable[ClusterMetrics]], *, ready: bool = True, fleet: Fleet | None = None
) -> bytes:
    """Render the metrics in the Prometheus text format."""
    registry = CollectorRegistry()
    registry.register(StatusCollector(read_metrics, ready=ready, fleet=fleet))
    return generate_latest(registry)
