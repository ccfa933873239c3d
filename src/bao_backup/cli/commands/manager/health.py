"""`bao-backup health`: one line, and the exit code of a monitoring plugin."""

import dataclasses
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from enum import IntEnum
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click
from click.core import ParameterSource
from msgspec.structs import replace

from bao_backup.cli.commands.manager.fleet import completer_for, read_kubernetes_fleet, read_local_fleet
from bao_backup.cli.program import as_bao_backup_error
from bao_backup.cli.remedies import RemedyCompleter
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.manager import (
    ManagerSelection,
    import_with_operator_extra,
    manager_options,
    state_option,
)
from bao_backup.cli.selection.timeouts import Seconds
from bao_backup.cli.selection.watched import watched_clusters
from bao_backup.core import shell
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.unmanaged import retirement_hint
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import DeadlineError, one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_age, format_count
from bao_backup.core.health.finding import Code, Finding, Severity, worst_severity
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.targets import ObservedTarget, assess_targets
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.values import Value
from bao_backup.executor.targets.watched import list_targets
from bao_backup.flows.catalog.unmanaged import read_cluster_id
from bao_backup.flows.storage.read import map_concurrently
from bao_backup.host.blocking import call_with_timeout
from bao_backup.ports import Store
from bao_backup.terminal.output import output_option, print_error, print_result

EPILOG = """\b
Examples:
  bao-backup health
  bao-backup health --kubernetes --namespace team-a --output json
  bao-backup health --config clusters.yaml
  bao-backup health --target s3://backups --cluster default/vault --max-age 26h

\b
Exit codes:
  0 OK    1 warning    2 critical    3 unknown, or wrong usage
"""
_USAGE = "run bao-backup health"


class Verdict(IntEnum):
    """The exit codes of monitoring plugins."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


_VERDICT_BY_SEVERITY = {
    None: Verdict.OK,
    Severity.WARNING: Verdict.WARNING,
    Severity.CRITICAL: Verdict.CRITICAL,
}


class _Cluster(Value, frozen=True, kw_only=True, omit_defaults=False):
    namespace: str
    name: str
    last_backup_time: datetime | None
    findings: tuple[Finding, ...]


class _HealthResult(NamedTuple):
    """The result of querying the manager or the targets."""

    manager_findings: tuple[Finding, ...]
    clusters: list[_Cluster]
    #: What could not be checked about the manager, if anything.
    unchecked: str = ""


class _MonitoringCommand(click.Command):
    """Reports every error as UNKNOWN, because the usual exit codes would mean warning or critical."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        as_json = not {"json", "--output=json", "-ojson"}.isdisjoint(args)
        with _unknown_on_error(ctx, "json" if as_json else "table"):
            return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        with _unknown_on_error(ctx, ctx.params["output"]):
            return super().invoke(ctx)


@contextmanager
def _unknown_on_error(context: click.Context, output: str) -> Iterator[None]:
    try:
        yield
    except click.exceptions.Exit:
        raise
    except Exception as failure:  # noqa: BLE001 - a defect must not look like a verdict either
        error = as_bao_backup_error(failure)
        if context.obj.verbose:
            print_error(error, verbose=True)
        context.exit(_print_verdict(output, Verdict.UNKNOWN, f"{error.reason}: {error.message}"))


@click.command("health", cls=_MonitoringCommand, epilog=EPILOG)
@click.option(
    "--max-age",
    metavar="DURATION",
    help="Maximum age of the newest good backup, e.g. 26h. Checks the targets instead of the manager."
    " Default with --config: what the document's objective or schedule allows.",
)
@click.option(
    "--retired",
    multiple=True,
    metavar="[NAMESPACE/]NAME",
    help="When checking targets, ignore this renamed or decommissioned cluster. Repeatable.",
)
@click.option(
    "--timeout",
    type=Seconds(min=0, min_open=True),
    default=25,
    metavar="DURATION",
    help="Report UNKNOWN after this time, before the monitoring system kills the check. Default: 25s.",
)
@state_option()
@manager_options
@click.option(
    "--namespace", "namespaces", multiple=True, metavar="NAME", help="Only this namespace. Repeatable."
)
@selection_options
@output_option
def health_command(
    *,
    max_age: str | None,
    retired: tuple[str, ...],
    timeout: float,
    state: Path,
    manager: ManagerSelection | None,
    namespaces: tuple[str, ...],
    source: ClusterSelection,
    output: str,
) -> int:
    """Print one line that says whether all clusters are backed up, for monitoring and cron.

    By default, the command asks the manager (serve or the operator). If the manager is not running, the
    result is critical.

    With --config or --max-age, it checks the targets directly. A backup then does not count if it is marked
    as damaged, has no receipt, or is dated in the future. A backup in a fallback target counts. A target that
    fails, or that lacks a copy which is due, causes a warning.
    """
    now = datetime.now(UTC)
    try:
        query = partial(
            _query_health, max_age, retired, state, manager, namespaces, source, now, timeout=timeout
        )
        manager_findings, clusters, unchecked = call_with_timeout(timeout, query)
    except TimeoutError as error:
        subject = "the manager" if _uses_manager(max_age, source) else "the target"
        hint = f"check that {subject} is reachable through firewalls and network policies, or raise --timeout"
        raise DeadlineError(f"query {subject}", f"no response within {timeout:g} s", hint=hint) from error
    uses_manager = _uses_manager(max_age, source)
    complete = (
        completer_for(state, manager) if uses_manager else RemedyCompleter.for_current_command(source.config)
    )
    clusters = [
        replace(
            cluster,
            findings=complete.complete_findings(cluster.findings, f"{cluster.namespace}/{cluster.name}"),
        )
        for cluster in clusters
    ]
    labelled_findings = [("", finding) for finding in manager_findings]
    labelled_findings += [
        (f"{cluster.namespace}/{cluster.name} ", finding)
        for cluster in clusters
        for finding in cluster.findings
    ]
    verdict = _VERDICT_BY_SEVERITY[worst_severity(finding for _, finding in labelled_findings)]
    if not clusters and verdict is not Verdict.CRITICAL:
        hint = "check --cluster, --namespace and --retired, and that the documents exist"
        raise ConfigurationError("check the backups", "no cluster was found", hint=hint)
    summary = _describe_findings(labelled_findings) if labelled_findings else _describe_healthy(clusters, now)
    if unchecked:
        summary = f"{summary}; not checked: {unchecked}"
        verdict = Verdict.UNKNOWN if verdict is Verdict.OK else verdict
    return _print_verdict(output, verdict, summary, manager_findings, clusters)


def _uses_manager(max_age: str | None, source: ClusterSelection) -> bool:
    """Whether to query the manager rather than the targets.

    `--max-age` or `--config` selects the targets. `--config` only counts on the command line, because its
    environment variable may be meant for other commands.
    """
    return max_age is None and not source.config_is_explicit


def _query_health(
    max_age: str | None,
    retired: Sequence[str],
    state: Path,
    manager: ManagerSelection | None,
    namespaces: tuple[str, ...],
    source: ClusterSelection,
    now: datetime,
    *,
    timeout: float,
) -> _HealthResult:
    """Query the manager or the targets, depending on the options.

    `manager` selects an operator on Kubernetes. If it is None, the manager is `serve` on this machine.
    """
    manager_findings: tuple[Finding, ...] = ()
    unchecked = ""
    if not _uses_manager(max_age, source):
        option = "--config" if max_age is None else "--max-age"
        _reject_options(
            ("state", "kubernetes", "kubeconfig", "kube_context"),
            f"{option} checks the targets, so it cannot be combined with options that select a manager",
        )
        age = None if max_age is None else _parse_max_age(max_age)
        clusters = _query_targets(source, namespaces, retired, age, now, timeout)
    else:
        _reject_options(
            ("target", "target_name", "credentials", "trusted_keys", "retired"),
            "checking a target requires --max-age, such as 26h",
        )
        fleet = (
            _query_serve(state, namespaces, source)
            if manager is None
            else read_kubernetes_fleet(manager, namespaces)
        )
        if manager is not None:
            source = _qualify_cluster_name(source, manager, fleet)
        # Another team's removed cluster is not this check's concern.
        manager_findings = tuple(
            finding
            for finding in fleet.findings
            if finding.code is not Code.DOCUMENT_REMOVED or _is_selected(finding.subject, source, namespaces)
        )
        clusters = [
            _Cluster(
                namespace=cluster.namespace,
                name=cluster.name,
                last_backup_time=backup.time if (backup := cluster.status.restorable) else None,
                findings=cluster.findings,
            )
            for cluster in fleet.clusters
            if _is_selected(cluster.full_name, source, namespaces)
        ]
        messages = (message for name, message in fleet.unchecked if _is_selected(name, source, namespaces))
        unchecked = next(messages, "")
    return _HealthResult(manager_findings, clusters, unchecked)


def _query_serve(state: Path, namespaces: Sequence[str], source: ClusterSelection) -> Fleet:
    """Read the health of `serve`. If it is not running, point out that BAO_BACKUP_CONFIG was not used."""
    if source.config is None:
        return read_local_fleet(state, namespaces)
    config = shell.quote(str(source.config))
    hint = f"BAO_BACKUP_CONFIG is not enough to check the targets: pass --config {config}"
    try:
        fleet = read_local_fleet(state, namespaces)
    except ConfigurationError as error:
        error.hint = f"{error.hint}; {hint}"
        raise
    findings = tuple(
        replace(finding, message=f"{finding.message}; {hint}")
        if finding.code is Code.MANAGER_DOWN
        else finding
        for finding in fleet.findings
    )
    return fleet._replace(findings=findings)


def _qualify_cluster_name(
    source: ClusterSelection, manager: ManagerSelection, fleet: Fleet
) -> ClusterSelection:
    """Prefix a bare cluster name with the namespace of the kubeconfig's context.

    The name is left as it is if `default` has, or recently had, a cluster with that name.
    """
    known_names = {cluster.full_name for cluster in fleet.clusters} | {
        finding.subject for finding in fleet.findings
    }
    if not source.cluster or "/" in source.cluster or f"default/{source.cluster}" in known_names:
        return source
    namespace = import_with_operator_extra(
        "bao_backup.cli.commands.manager.on_kubernetes"
    ).namespace_of_context(manager)
    return dataclasses.replace(source, cluster=f"{namespace or 'default'}/{source.cluster}")


def _is_selected(full_name: str, source: ClusterSelection, namespaces: Sequence[str]) -> bool:
    """Whether `--cluster` and `--namespace` select this NAMESPACE/NAME."""
    name_matches = not source.cluster or full_name in {source.cluster, f"default/{source.cluster}"}
    return name_matches and (not namespaces or full_name.partition("/")[0] in namespaces)


def _reject_options(names: Sequence[str], why: str) -> None:
    """Raise ConfigurationError with `why` if any of these options was given on the command line.

    Options set through environment variables are tolerated, because those may be meant for other commands.
    """
    get_source = click.get_current_context().get_parameter_source
    if any(get_source(name) is ParameterSource.COMMANDLINE for name in names):
        raise ConfigurationError(_USAGE, why, hint="see bao-backup health --help")


def _parse_max_age(text: str) -> timedelta:
    age = parse_duration(text)
    if age <= timedelta():
        raise ConfigurationError(_USAGE, "--max-age must be more than 0", hint="pass a duration such as 26h")
    return age


def _query_targets(
    source: ClusterSelection,
    namespaces: Sequence[str],
    retired: Sequence[str],
    max_age: timedelta | None,
    now: datetime,
    timeout: float,
) -> list[_Cluster]:
    """Assess the selected clusters from the listings of their targets.

    Only `retired` can exclude a decommissioned cluster, so that write access to the bucket cannot silence its
    monitoring.
    """
    ignored = {name if "/" in name else f"default/{name}" for name in retired}
    started = time.monotonic()
    selected = {
        name: watched
        for name, watched in watched_clusters(source).items()
        if name not in ignored and (not namespaces or watched.namespace in namespaces)
    }
    # Use only part of the time, so that there is still a result if a target hangs.
    remaining = max(timeout - (time.monotonic() - started), 0)
    listings = list_targets(selected, now, round(remaining * 0.6, 1))
    clusters = {}
    for name, watched in selected.items():
        newest, findings = assess_targets(listings[name], watched.spec, max_age, now)
        clusters[name] = _Cluster(
            namespace=watched.namespace,
            name=watched.name,
            last_backup_time=newest.taken if newest else None,
            findings=findings,
        )
    if source.target is not None and not source.cluster:  # no document says which names are expected
        primary_listings = {}
        for name, results in listings.items():
            primary = results[PRIMARY]
            if isinstance(primary, ObservedTarget):
                primary_listings[name] = (selected[name].targets[PRIMARY].select().store, primary.backups)
        _add_retirement_hints(clusters, primary_listings)
    return list(clusters.values())


def _add_retirement_hints(
    clusters: dict[str, _Cluster], listings: Mapping[str, tuple[Store, Sequence[StoredBackup]]]
) -> None:
    """Extend the `BackupOverdue` findings in `clusters` with a hint on how to retire the cluster.

    A cluster whose backups have stopped may have been decommissioned or renamed. If its cluster id is now
    backed up under another name, the hint includes that name. Clusters without a good backup get no hint.
    `listings` holds the store and the backups of each cluster's primary target.
    """
    overdue_names = {
        name
        for name, cluster in clusters.items()
        if any(finding.code is Code.BACKUP_OVERDUE for finding in cluster.findings)
    }
    stopped_names = [name for name in overdue_names if clusters[name].last_backup_time]
    cluster_ids = (
        map_concurrently(lambda name: read_cluster_id(*listings[name]), list(listings))
        if stopped_names
        else {}
    )
    active_name_by_id = {
        cluster_id: name
        for name, cluster_id in cluster_ids.items()
        if cluster_id and name not in overdue_names
    }
    for name in stopped_names:
        hint = retirement_hint(name, len(listings[name][1]), active_name_by_id.get(cluster_ids[name], ""))
        first, *others = clusters[name].findings  # no finding is worse than BackupOverdue
        clusters[name] = replace(
            clusters[name], findings=(replace(first, message=f"{first.message}; {hint}"), *others)
        )


def _describe_findings(labelled_findings: Sequence[tuple[str, Finding]]) -> str:
    """Describe the worst finding in full, followed by the codes of up to three others."""
    (cluster, worst), *others = sorted(labelled_findings, key=lambda labelled: not labelled[1].critical)
    other_codes = [f"{name}{finding.code} {finding.subject}".rstrip() for name, finding in others[:3]]
    if len(others) > len(other_codes):
        other_codes.append(f"{len(others) - len(other_codes)} more")
    return f"{cluster}{worst.code}: {worst.message}" + (
        f" (also: {', '.join(other_codes)})" if other_codes else ""
    )


def _describe_healthy(clusters: Sequence[_Cluster], now: datetime) -> str:
    times = [cluster.last_backup_time for cluster in clusters if cluster.last_backup_time]
    parts = [f"{format_count(len(clusters), 'cluster')} without findings"]
    if times:
        parts.append(f"{'oldest ' if len(times) > 1 else ''}last backup {format_age(min(times), now)}")
    if len(times) < len(clusters):
        parts.append(f"{len(clusters) - len(times)} waiting for a backup")
    return "; ".join(parts)


def _print_verdict(
    output: str,
    verdict: Verdict,
    summary: str,
    findings: Sequence[Finding] = (),
    clusters: Sequence[_Cluster] = (),
) -> int:
    """Print the verdict and return its exit code."""
    message = one_line(summary)
    fields = {"status": verdict.name, "exitCode": verdict.value, "message": message}
    # Nagios-compatible systems treat everything after a | as performance data.
    line = f"{verdict.name}: {message.replace('|', '/')}"
    print_result(output, line, {**fields, "findings": findings, "clusters": clusters})
    return verdict.value
