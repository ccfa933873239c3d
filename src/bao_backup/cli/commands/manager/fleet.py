"""Reads a manager's health from another process: from its state directory, or from the API server."""

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.adapters.local.clusters import ClusterRow, ClusterState, ClusterTable
from bao_backup.adapters.local.locks import is_manager_running
from bao_backup.adapters.local.manager_files import PublishedFindings, read_published_options
from bao_backup.cli.commands.manager.database import open_state
from bao_backup.cli.remedies import RemedyCompleter, path_options
from bao_backup.cli.selection.manager import ManagerSelection, import_with_operator_extra
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import worst_first
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.manager import file_findings, manager_down_finding, stale_status_findings


def read_local_fleet(state: Path, namespaces: Sequence[str] = ()) -> Fleet:
    """Read the health of `serve` and of its clusters in `namespaces` (empty: all)."""
    now = datetime.now(UTC)
    with closing(open_state(state)) as database:
        rows = ClusterTable(database).list_present()
        file_errors = database.file_problems()
        modified_at = datetime.fromtimestamp(database.file.stat().st_mtime, UTC)
    clusters = tuple(
        _assess_row(row, now)
        for row in rows
        if row.state is ClusterState.CONFIGURED and (not namespaces or row.namespace in namespaces)
    )
    if is_manager_running(state):
        manager_findings = (*stale_status_findings(clusters, now), *PublishedFindings(state).read())
    else:
        manager_findings = (
            manager_down_finding(modified_at, f"no manager is running with the state directory {state}"),
        )
    # Take file errors from the database too: it has them even if the manager is down, or an earlier release.
    findings = {
        (finding.code, finding.subject): finding
        for finding in (*file_findings(file_errors, modified_at), *manager_findings)
    }
    # Once a listing has failed, a finding says so.
    unchecked = tuple(
        (cluster.full_name, cluster.unknown_because)
        for cluster in clusters
        if cluster.unknown_because and not cluster.findings
    )
    return Fleet(at=now, clusters=clusters, findings=worst_first(findings.values()), unchecked=unchecked)


def read_kubernetes_fleet(manager: ManagerSelection, namespaces: Sequence[str] = ()) -> Fleet:
    """Read the health of the operators and of the clusters in `namespaces` (empty: all)."""
    on_kubernetes = import_with_operator_extra("bao_backup.cli.commands.manager.on_kubernetes")
    remote_health = import_with_operator_extra("bao_backup.adapters.kubernetes.runtime.remote_health")
    fleet: Fleet = on_kubernetes.with_api(
        manager,
        lambda api: remote_health.read_fleet(api, namespaces, datetime.now(UTC), manager.helm_options),
    )
    return fleet


def completer_for(state: Path, manager: ManagerSelection | None) -> RemedyCompleter:
    """Return a completer that adds the selected manager's options to the commands in remedies."""
    if manager is None:
        return RemedyCompleter.for_manager(read_published_options(state) | path_options({"--state": state}))
    options = {"--kubeconfig": manager.kubeconfig, "--context": manager.context}
    return RemedyCompleter.for_manager(
        {"--kubernetes": ""} | {name: value for name, value in options.items() if value}
    )


def _assess_row(row: ClusterRow, now: datetime) -> ClusterHealth:
    document: OpenBaoCluster | None = None
    with suppress(DocumentError):  # there never was a valid one; the status has the problems
        document = parse_cluster(json.loads(row.document), strict=False)
    result = assess(document, row.status, now)
    return ClusterHealth(
        row.namespace, row.name, row.uid, row.status, result.findings, result.deadline, lambda: document
    )
