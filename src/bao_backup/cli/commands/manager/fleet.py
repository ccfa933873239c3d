"""The health of a manager as seen from outside: from its state folder, or from the API server."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from datetime import UTC, datetime
from pathlib import Path

from bao_backup.adapters.local.clusters import ClusterRow, Clusters, ClusterState
from bao_backup.adapters.local.locks import manager_runs
from bao_backup.adapters.local.manager_files import PublishedFindings, published_options
from bao_backup.cli.commands.manager.database import open_state
from bao_backup.cli.remedies import RemedyCompleter, path_options
from bao_backup.cli.selection.manager import ManagerSelection, load
from bao_backup.core.documents.cluster import OpenBaoCluster, parse_cluster
from bao_backup.core.errors.configuration import DocumentError
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import worst_first
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.health.manager import file_findings, manager_down, unattended


def local_fleet(state: Path, namespaces: Sequence[str] = ()) -> Fleet:
    """The health of `serve`, and of its clusters in these namespaces, or in all."""
    now = datetime.now(UTC)
    with closing(open_state(state)) as database:
        rows, complaints = Clusters(database).present(), database.complaints()
        written = datetime.fromtimestamp(database.file.stat().st_mtime, UTC)
    clusters = tuple(
        _health_of(row, now)
        for row in rows
        if row.state is ClusterState.CONFIGURED and (not namespaces or row.namespace in namespaces)
    )
    if manager_runs(state):
        own = (*unattended(clusters, now), *PublishedFindings(state).read())
    else:
        own = (manager_down(written, f"no manager is running with the state directory {state}"),)
    # The database has the complaints, too: also of a manager that is down, or of an earlier release.
    findings = {(each.code, each.subject): each for each in (*file_findings(complaints, written), *own)}
    return Fleet(at=now, clusters=clusters, findings=worst_first(findings.values()))


def kubernetes_fleet(manager: ManagerSelection, namespaces: Sequence[str] = ()) -> Fleet:
    """The health of the operators, and of the clusters in these namespaces, or in all."""
    there = load("bao_backup.cli.commands.manager.on_kubernetes")
    outside = load("bao_backup.adapters.kubernetes.runtime.remote_health")
    fleet: Fleet = there.with_api(
        manager, lambda api: outside.read_fleet(api, namespaces, datetime.now(UTC), manager.helm_options)
    )
    return fleet


def completer_for(state: Path, manager: ManagerSelection | None) -> RemedyCompleter:
    """Completes the remedies of the manager that a command asks."""
    if manager is None:
        return RemedyCompleter.of_manager(published_options(state) | path_options({"--state": state}))
    chosen = {"--kubeconfig": manager.kubeconfig, "--context": manager.context}
    return RemedyCompleter.of_manager(
        {"--kubernetes": ""} | {name: value for name, value in chosen.items() if value}
    )


def _health_of(row: ClusterRow, now: datetime) -> ClusterHealth:
    document: OpenBaoCluster | None = None
    with suppress(DocumentError):  # there never was a valid one; the status has the problems
        document = parse_cluster(json.loads(row.document), strict=False)
    result = assess(document, row.status, now)
    return ClusterHealth(
        row.namespace, row.name, row.uid, row.status, result.findings, result.deadline, lambda: document
    )
