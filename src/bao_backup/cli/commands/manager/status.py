"""`bao-backup status`: the state of all clusters, from the embedded manager's database or from Kubernetes.

With `--watch`, the output is refreshed until Ctrl-C.
"""

import time
from collections.abc import Callable
from contextlib import closing
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click

from bao_backup.adapters.local.clusters import ClusterState, ClusterTable
from bao_backup.adapters.local.database import Database
from bao_backup.adapters.local.events import EventRow, EventTable
from bao_backup.adapters.local.locks import is_manager_running
from bao_backup.cli.commands.manager.database import open_state
from bao_backup.cli.commands.manager.fleet import completer_for, read_kubernetes_fleet, read_local_fleet
from bao_backup.cli.remedies import RemedyCompleter
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.cli.selection.manager import (
    ManagerSelection,
    import_with_operator_extra,
    manager_options,
    state_option,
)
from bao_backup.core.documents.restore import RestorePhase, RestoreStatus
from bao_backup.core.documents.status import BackupStatus, OperationLock
from bao_backup.core.errors.base import BaoBackupError, one_line
from bao_backup.core.formatting import format_age, format_size
from bao_backup.core.health.finding import Finding
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.manager import reports_missing_role
from bao_backup.core.health.state import TargetState, summarize_state, target_states
from bao_backup.core.reconcile.backup.conditions import find_pending_pods_condition
from bao_backup.core.reconcile.restore.warnings import status_warnings
from bao_backup.core.values import Value
from bao_backup.host.signals import until_interrupted
from bao_backup.terminal.output import (
    OUTPUT_DISCARDED,
    output_option,
    print_error,
    print_json,
    print_table,
    terminal_width,
    write_err,
    write_out,
)

#: How long finished restores are shown.
RECENT_RESTORE_WINDOW = timedelta(days=7)
#: For how many clusters the same remedy is printed, each time with that cluster's commands.
MAX_REMEDY_LINES = 3


EPILOG = """\b
Examples:
  bao-backup status
  bao-backup status --events 20 --watch
  bao-backup status --state /var/lib/bao-backup --output json
  bao-backup status --kubernetes --namespace team-a
"""


class ClusterView(NamedTuple):
    """A manager's state of one cluster."""

    namespace: str
    name: str
    #: Whether the cluster still has a document.
    state: ClusterState
    status: BackupStatus
    lock: OperationLock | None
    events: list[EventRow]

    @property
    def key(self) -> tuple[str, str]:
        """The namespace and the name."""
        return self.namespace, self.name


class RestoreView(Value, frozen=True, kw_only=True, omit_defaults=False):
    """The state of one restore on Kubernetes."""

    namespace: str
    name: str
    cluster: str
    created: datetime
    status: RestoreStatus


class _Report(NamedTuple):
    """The result of one query of a manager."""

    clusters: list[ClusterView]
    fleet: Fleet
    restores: list[RestoreView]
    file_errors: tuple[str, ...] = ()
    #: Whether `serve` runs. None on Kubernetes.
    running: bool | None = None

    def findings(self) -> dict[tuple[str, str], tuple[Finding, ...]]:
        """Return the findings of each cluster that has a document, by namespace and name."""
        return {(cluster.namespace, cluster.name): cluster.findings for cluster in self.fleet.clusters}

    def unchecked(self) -> list[str]:
        """Return the distinct messages about what could not be checked."""
        return list(dict.fromkeys(message for _, message in self.fleet.unchecked))


@click.command("status", epilog=EPILOG)
@state_option()
@manager_options
@output_option
@verbose_option
@click.option(
    "--events",
    type=click.IntRange(1, 200),
    metavar="N",
    help="Also show the newest N events of each cluster.",
)
@click.option(
    "--namespace", "namespaces", multiple=True, metavar="NAME", help="Only this namespace. Repeatable."
)
@click.option("--watch", "-w", is_flag=True, help="Keep updating until Ctrl-C. In a pipe, print each change.")
def status_command(
    *,
    state: Path,
    manager: ManagerSelection | None,
    output: str,
    events: int | None,
    namespaces: tuple[str, ...],
    watch: bool,
) -> None:
    """Show the last and next backup of each cluster, and any problems with their remedies.

    The state comes from the manager: serve, or the operator with --kubernetes. On Kubernetes, restores that
    are in progress or ended in the last week are shown too.

    Problems do not change the exit code. For monitoring, use `bao-backup health`.
    """

    def read_report() -> _Report:
        if manager is not None:
            clusters = _read_kubernetes_clusters(manager, namespaces, events or 0)
            fleet = read_kubernetes_fleet(manager, namespaces)
            return _Report(clusters, fleet, _read_recent_restores(manager, namespaces, fleet.at))
        with closing(open_state(state)) as database:
            clusters = _read_local_clusters(database, namespaces, events or 0)
            file_errors = database.file_problems()
        return _Report(
            clusters, read_local_fleet(state, namespaces), [], file_errors, is_manager_running(state)
        )

    show = partial(_print_json if output == "json" else _print_tables, complete=completer_for(state, manager))
    if watch:
        redraw = output != "json" and terminal_width() is not None
        poll_and_show(read_report, show, _change_key, interval=2.0 if manager is None else 5.0, redraw=redraw)
    else:
        show(read_report())


def _change_key(report: _Report) -> object:
    """Return what `--watch` compares to detect a change: the report without query-dependent times."""
    findings_by_owner = (("", report.fleet.findings), *report.findings().items())
    finding_keys = [
        (owner, finding.code, finding.severity, finding.message)
        for owner, findings in findings_by_owner
        for finding in findings
    ]
    return report.clusters, report.restores, finding_keys, report.fleet.unchecked


def _print_json(report: _Report, complete: RemedyCompleter) -> None:
    kubernetes_fields = {"restores": report.restores, "notChecked": report.unchecked()}
    manager_fields = kubernetes_fields if report.running is None else {"managerRuns": report.running}
    findings = {
        key: complete.complete_findings(cluster_findings, "/".join(key))
        for key, cluster_findings in report.findings().items()
    }
    clusters = [_cluster_json(cluster, findings.get(cluster.key, ())) for cluster in report.clusters]
    print_json(
        {
            **manager_fields,
            "complaints": report.file_errors,
            "findings": report.fleet.findings,
            "clusters": clusters,
        }
    )


def _print_tables(report: _Report, complete: RemedyCompleter) -> None:
    findings = report.findings()
    now = report.fleet.at
    columns = ("CLUSTER", "STATE", "LAST BACKUP", "SIZE", "FAILURES", "NEXT", "WHY")
    rows = (_cluster_row(cluster, findings.get(cluster.key, ()), report.fleet) for cluster in report.clusters)
    print_table(columns, rows, right=("SIZE", "FAILURES"), text="WHY", optional=("SIZE", "FAILURES"))
    if not report.clusters and report.running is None:
        write_err("no clusters found; kubectl get baoc -A lists those of all namespaces")
    targets = [
        (f"{cluster.namespace}/{cluster.name}", *_target_row(target, now))
        for cluster in report.clusters
        for target in target_states(cluster.status, findings.get(cluster.key, ()))
    ]
    if targets:
        write_out("")
        target_columns = ("CLUSTER", "TARGET", "LAST BACKUP", "LAST COPY", "LAST SCRUB", "FINDINGS")
        print_table(target_columns, targets, text="FINDINGS", optional=("LAST SCRUB",))
    if report.restores:
        write_out("")
        restore_columns = ("RESTORE", "CLUSTER", "PHASE", "REQUESTED", "BACKUP", "WHY")
        restores = (_restore_row(restore, now) for restore in report.restores)
        print_table(restore_columns, restores, text="WHY", optional=("REQUESTED",))
    for cluster in report.clusters:
        for event in cluster.events:
            mark = "!" if event.warning else " "
            message = one_line(f"{event.reason}: {event.message}")
            write_out(f"{mark} {event.time} {cluster.namespace}/{cluster.name} {message}")
    for line in _remedy_lines(findings, complete):
        write_out(line)
    for message in report.unchecked():
        write_out(f"not checked: {message}")
    for finding in report.fleet.findings:
        write_err(f"! {finding.code}: {finding.message}; {finding.remedy}")


def _remedy_lines(
    findings: dict[tuple[str, str], tuple[Finding, ...]], complete: RemedyCompleter
) -> list[str]:
    """Return the distinct remedy lines for the clusters' findings.

    A remedy is repeated for each cluster that needs it, with that cluster's name in its commands. If more
    than `MAX_REMEDY_LINES` clusters need it, it appears once, with the placeholder NAMESPACE/NAME.
    """
    needed_by: dict[tuple[str, str], list[str]] = {}
    for key, cluster_findings in findings.items():
        for finding in cluster_findings:
            needed_by.setdefault((finding.code, finding.remedy), []).append("/".join(key))
    lines = (
        f"-> {code}: {complete(remedy, cluster)}"
        for (code, remedy), clusters in needed_by.items()
        for cluster in (clusters if len(clusters) <= MAX_REMEDY_LINES else ["NAMESPACE/NAME"])
    )
    return list(dict.fromkeys(lines))


def _read_local_clusters(
    database: Database, namespaces: tuple[str, ...], max_events: int
) -> list[ClusterView]:
    events = EventTable(database)
    return [
        ClusterView(
            row.namespace,
            row.name,
            row.state,
            row.status,
            row.lock,
            events.newest(row.uid, max_events) if max_events else [],
        )
        for row in ClusterTable(database).list_present()
        if not namespaces or row.namespace in namespaces
    ]


def _read_kubernetes_clusters(
    manager: ManagerSelection, namespaces: tuple[str, ...], max_events: int
) -> list[ClusterView]:
    on_kubernetes = import_with_operator_extra("bao_backup.cli.commands.manager.on_kubernetes")
    return [
        ClusterView(
            cached.namespace,
            cached.name,
            ClusterState.CONFIGURED,
            cached.read_status(),
            cached.read_lock(),
            on_kubernetes.fetch_events(manager, cached, max_events) if max_events else [],
        )
        for cached in on_kubernetes.fetch_clusters(manager, namespaces)
    ]


def _read_recent_restores(
    manager: ManagerSelection, namespaces: tuple[str, ...], now: datetime
) -> list[RestoreView]:
    """Read the restores that are unfinished or ended recently."""
    on_kubernetes = import_with_operator_extra("bao_backup.cli.commands.manager.on_kubernetes")
    restores = [
        RestoreView(
            namespace=cached.namespace,
            name=cached.name,
            cluster=cached.cluster,
            created=cached.created,
            status=cached.read_status(),
        )
        for cached in on_kubernetes.fetch_restores(manager, namespaces)
    ]
    return [
        restore
        for restore in restores
        if now - (restore.status.completion_time or now) < RECENT_RESTORE_WINDOW
    ]


def _target_row(target: TargetState, now: datetime) -> tuple[str, ...]:
    work = target.work
    last_copy = work.copy.last_success_time if work.copy else None
    last_scrub = work.scrub.last_success_time if work.scrub else None
    ages = (
        format_age(moment, now) if moment else "-" for moment in (target.backed_up, last_copy, last_scrub)
    )
    return work.name, *ages, ", ".join(finding.code for finding in target.findings)


def _restore_row(restore: RestoreView, now: datetime) -> tuple[str, ...]:
    status = restore.status
    why = f"{status.reason}: {status.message}" if status.reason else status.message
    return (
        f"{restore.namespace}/{restore.name}",
        restore.cluster,
        status.phase,
        format_age(restore.created, now),
        status.snapshot_key or "-",
        "; ".join(status_warnings(status)) if status.phase is RestorePhase.COMPLETED else why,
    )


def _cluster_json(cluster: ClusterView, findings: tuple[Finding, ...]) -> dict[str, Any]:
    return {
        "namespace": cluster.namespace,
        "name": cluster.name,
        "state": cluster.state,
        "status": {"backup": cluster.status, "operationLock": cluster.lock},
        "findings": findings,
        "events": [event._asdict() for event in cluster.events],
    }


def _cluster_row(cluster: ClusterView, findings: tuple[Finding, ...], fleet: Fleet) -> tuple[str, ...]:
    status = cluster.status
    state = summarize_state(status, findings, fleet.findings)
    if cluster.state is ClusterState.LEAVING and state != "Running":
        state = "Removed"
    unmanaged = any(reports_missing_role(finding, cluster.namespace) for finding in fleet.findings)
    if unmanaged:
        state = "Unknown"
    activity = {
        "Running": status.attempt.name if status.attempt else "",
        "Blocked": f"{status.waiting.reason}: {status.waiting.message}" if status.waiting else "",
        "Removed": "the document was removed",
        "Unknown": "the manager has no Role in its namespace" if unmanaged else "",
        "Waiting": "no backup is known in the target; `list` also shows manual backups",
    }.get(state, "")
    why = [f"{finding.code}: {finding.message_without_remedy}" for finding in findings]
    if activity and not any(activity in f"{finding.code}: {finding.message}" for finding in findings):
        why.insert(0, activity)
    if pending := find_pending_pods_condition(status):
        why.insert(0, f"{pending.reason}: {pending.message}")
    # The document allows these on purpose, so they are not findings.
    verification_conditions = filter(None, map(status.condition, ("StoreVerified", "ServerVerified")))
    why += [
        condition.message.partition(" (")[0]
        for condition in verification_conditions
        if condition.status == "False"
    ]
    backup = status.restorable
    no_backup = "-" if status.last_backup_time else "never"
    return (
        f"{cluster.namespace}/{cluster.name}",
        state,
        format_age(backup.time, fleet.at) if backup else no_backup,
        format_size(backup.size) if backup else "-",
        str(status.consecutive_failures),
        format_age(status.next_scheduled_backup, fleet.at),
        "; ".join(why),
    )


def poll_and_show[T](
    fetch: Callable[[], T],
    show: Callable[[T], None],
    change_key: Callable[[T], object],
    *,
    interval: float,
    redraw: bool,
) -> None:
    """Call `fetch` every `interval` seconds and show the result, until Ctrl-C or until its reader leaves.

    With `redraw`, each result replaces the screen. Otherwise it is only shown if its `change_key` differs. An
    error of the first call is raised; later ones are printed.
    """
    result: T | BaoBackupError = fetch()
    previous_key: object = None
    with until_interrupted():
        while not OUTPUT_DISCARDED.is_set():
            key = result.message if isinstance(result, BaoBackupError) else change_key(result)
            if redraw:
                click.clear()
            if redraw or key != previous_key:
                if isinstance(result, BaoBackupError):
                    print_error(result)
                else:
                    show(result)
            previous_key = key
            time.sleep(interval)
            try:
                result = fetch()
            except BaoBackupError as error:
                result = error
