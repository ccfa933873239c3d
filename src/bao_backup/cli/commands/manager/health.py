"""`bao-backup health`: one line, and the exit code of a monitoring plugin."""

from __future__ import annotations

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

from bao_backup.blocking import within
from bao_backup.cli.commands.manager.fleet import completer_for, kubernetes_fleet, local_fleet
from bao_backup.cli.commands.manager.health_targets import ask_targets, watched_clusters
from bao_backup.cli.program import as_our_error
from bao_backup.cli.remedies import RemedyCompleter
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.manager import ManagerSelection, load, manager_options, state_option
from bao_backup.cli.selection.timeouts import Seconds
from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.unmanaged import retirement_hint
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import DeadlineError, one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.health.finding import Code, Finding, Severity, worst_of
from bao_backup.core.health.fleet import Fleet
from bao_backup.core.health.targets import SeenTarget, findings_across
from bao_backup.core.schedule.duration import parse_duration
from bao_backup.core.text import age_in_words, count_in_words
from bao_backup.core.values import Value
from bao_backup.flows.catalog.unmanaged import cluster_id_of
from bao_backup.flows.storage.read import concurrently
from bao_backup.ports import Store
from bao_backup.terminal.output import discard_output, output_option, print_error, print_result

EPILOG = """\b
Examples:
  bao-backup health
  bao-backup health --kubernetes --namespace team-a --output json
  bao-backup health --config clusters.yaml
  bao-backup health --target s3://backups/team-a --max-age 26h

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


_VERDICTS = {None: Verdict.OK, Severity.WARNING: Verdict.WARNING, Severity.CRITICAL: Verdict.CRITICAL}


class _Cluster(Value, frozen=True, kw_only=True, omit_defaults=False):
    namespace: str
    name: str
    last_backup_time: datetime | None
    findings: tuple[Finding, ...]


class _Response(NamedTuple):
    """What the manager or the targets say."""

    of_manager: tuple[Finding, ...]
    clusters: list[_Cluster]
    #: What could not be found out about the manager. Empty: nothing.
    unchecked: str = ""


class _Plugin(click.Command):
    """Ends every error as UNKNOWN. The program's own exit codes would read as warning or critical."""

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
        error = as_our_error(failure)
        if context.obj.verbose:
            print_error(error, verbose=True)
        context.exit(_answer(output, Verdict.UNKNOWN, f"{error.reason}: {error.message}"))


@click.command("health", cls=_Plugin, epilog=EPILOG)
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
        ask = partial(_ask, max_age, retired, state, manager, namespaces, source, now, timeout=timeout)
        of_manager, clusters, unchecked = within(timeout, ask)
    except TimeoutError as error:
        whom = "the manager" if _asks_manager(max_age, source) else "the target"
        hint = f"check that {whom} is reachable, or raise --timeout"
        raise DeadlineError(f"query {whom}", f"no response within {timeout:g} s", hint=hint) from error
    asks_manager = _asks_manager(max_age, source)
    complete = completer_for(state, manager) if asks_manager else RemedyCompleter.of_command(source.config)
    clusters = [
        replace(cluster, findings=complete.findings(cluster.findings, f"{cluster.namespace}/{cluster.name}"))
        for cluster in clusters
    ]
    named = [("", each) for each in of_manager]
    named += [(f"{each.namespace}/{each.name} ", finding) for each in clusters for finding in each.findings]
    verdict = _VERDICTS[worst_of(finding for _, finding in named)]
    if not clusters and verdict is not Verdict.CRITICAL:
        hint = "check --cluster, --namespace and --retired, and that the documents exist"
        raise ConfigurationError("check the backups", "no cluster was found", hint=hint)
    words = _describe_findings(named) if named else _describe_healthy(clusters, now)
    if unchecked:
        words = f"{words}; not checked: {unchecked}"
        verdict = Verdict.UNKNOWN if verdict is Verdict.OK else verdict
    return _answer(output, verdict, words, of_manager, clusters)


def _asks_manager(max_age: str | None, source: ClusterSelection) -> bool:
    """A configuration in a variable may be meant for other commands."""
    return max_age is None and not source.config_by_hand


def _ask(
    max_age: str | None,
    retired: Sequence[str],
    state: Path,
    manager: ManagerSelection | None,
    namespaces: tuple[str, ...],
    source: ClusterSelection,
    now: datetime,
    *,
    timeout: float,
) -> _Response:
    """Ask the manager, or the targets."""
    of_manager, unchecked = tuple[Finding, ...](), ""
    if not _asks_manager(max_age, source):
        option = "--config" if max_age is None else "--max-age"
        _refuse(
            ("state", "kubernetes", "kubeconfig", "kube_context"),
            f"{option} checks the targets, so it cannot be combined with options that select a manager",
        )
        age = None if max_age is None else _parse_age(max_age)
        clusters = _ask_target(source, namespaces, retired, age, now, timeout)
    else:
        _refuse(
            ("target", "target_name", "credentials", "trusted_keys", "retired"),
            "checking a target requires --max-age, such as 26h",
        )
        fleet = local_fleet(state, namespaces) if manager is None else kubernetes_fleet(manager, namespaces)
        if manager is not None:
            source = _in_context(source, manager, fleet)
        # Another team's removed cluster is not this check's concern.
        of_manager = tuple(
            each
            for each in fleet.findings
            if each.code is not Code.DOCUMENT_REMOVED or _is_asked(each.subject, source, namespaces)
        )
        clusters = [
            _Cluster(
                namespace=each.namespace,
                name=each.name,
                last_backup_time=each.status.last_backup_time,
                findings=each.findings,
            )
            for each in fleet.clusters
            if _is_asked(each.place, source, namespaces)
        ]
        doubts = (doubt for place, doubt in fleet.unchecked if _is_asked(place, source, namespaces))
        unchecked = next(doubts, "")
    return _Response(of_manager, clusters, unchecked)


def _in_context(source: ClusterSelection, manager: ManagerSelection, fleet: Fleet) -> ClusterSelection:
    """A name alone is one of the context's namespace, unless `default` has or just had such a cluster."""
    known = {each.place for each in fleet.clusters} | {each.subject for each in fleet.findings}
    if not source.cluster or "/" in source.cluster or f"default/{source.cluster}" in known:
        return source
    namespace = load("bao_backup.cli.commands.manager.on_kubernetes").namespace_of_context(manager)
    return dataclasses.replace(source, cluster=f"{namespace or 'default'}/{source.cluster}")


def _is_asked(place: str, source: ClusterSelection, namespaces: Sequence[str]) -> bool:
    named = not source.cluster or place in {source.cluster, f"default/{source.cluster}"}
    return named and (not namespaces or place.partition("/")[0] in namespaces)


def _refuse(names: Sequence[str], why: str) -> None:
    """Refuse these options on the command line. Their variables may be meant for other commands."""
    given_as = click.get_current_context().get_parameter_source
    if any(given_as(name) is ParameterSource.COMMANDLINE for name in names):
        raise ConfigurationError(_USAGE, why, hint="see bao-backup health --help")


def _parse_age(text: str) -> timedelta:
    age = parse_duration(text)
    if age <= timedelta():
        raise ConfigurationError(_USAGE, "--max-age must be more than 0", hint="pass a duration such as 26h")
    return age


def _ask_target(
    source: ClusterSelection,
    namespaces: Sequence[str],
    retired: Sequence[str],
    max_age: timedelta | None,
    now: datetime,
    timeout: float,
) -> list[_Cluster]:
    """Only the caller retires a name: whoever writes to the bucket must not silence its watchdog."""
    ignored = {name if "/" in name else f"default/{name}" for name in retired}
    started = time.monotonic()
    asked = {
        name: watched
        for name, watched in watched_clusters(source).items()
        if name not in ignored and (not namespaces or watched.namespace in namespaces)
    }
    # A dead target must leave time for the answer.
    seen = ask_targets(asked, now, round(max(timeout - (time.monotonic() - started), 0) * 0.6, 1))
    clusters = {}
    for name, watched in asked.items():
        newest, findings = findings_across(seen[name], watched.spec, max_age, now)
        clusters[name] = _Cluster(
            namespace=watched.namespace,
            name=watched.name,
            last_backup_time=newest.taken if newest else None,
            findings=findings,
        )
    if source.target is not None and not source.cluster:  # no document says which names are expected
        listed = {
            name: (asked[name].targets[PRIMARY].select().store, held.backups)
            for name, answers in seen.items()
            if isinstance(held := answers[PRIMARY], SeenTarget)
        }
        _explain_ended_names(clusters, listed)
    return list(clusters.values())


def _explain_ended_names(
    clusters: dict[str, _Cluster], listed: Mapping[str, tuple[Store, Sequence[StoredBackup]]]
) -> None:
    """Add to each overdue name how to retire it, and which name its server has now."""
    late = {
        name for name, each in clusters.items() if any(f.code is Code.BACKUP_OVERDUE for f in each.findings)
    }
    ended = [name for name in late if clusters[name].last_backup_time]
    ids = concurrently(lambda name: cluster_id_of(*listed[name]), list(listed)) if ended else {}
    current = {cluster_id: name for name, cluster_id in ids.items() if cluster_id and name not in late}
    for name in ended:
        hint = retirement_hint(name, len(listed[name][1]), current.get(ids[name], ""))
        first, *others = clusters[name].findings  # no finding is worse than BackupOverdue
        clusters[name] = replace(
            clusters[name], findings=(replace(first, message=f"{first.message}; {hint}"), *others)
        )


def _describe_findings(named: Sequence[tuple[str, Finding]]) -> str:
    """The worst finding in full, then the codes of a few others."""
    (cluster, worst), *others = sorted(named, key=lambda each: not each[1].critical)
    also = [f"{name}{finding.code} {finding.subject}".rstrip() for name, finding in others[:3]]
    if len(others) > len(also):
        also.append(f"{len(others) - len(also)} more")
    return f"{cluster}{worst.code}: {worst.message}" + (f" (also: {', '.join(also)})" if also else "")


def _describe_healthy(clusters: Sequence[_Cluster], now: datetime) -> str:
    times = [each.last_backup_time for each in clusters if each.last_backup_time]
    parts = [f"{count_in_words(len(clusters), 'cluster')} without findings"]
    if times:
        parts.append(f"{'oldest ' if len(times) > 1 else ''}last backup {age_in_words(min(times), now)}")
    if len(times) < len(clusters):
        parts.append(f"{len(clusters) - len(times)} that the manager has not backed up yet")
    return "; ".join(parts)


def _answer(
    output: str,
    verdict: Verdict,
    words: str,
    findings: Sequence[Finding] = (),
    clusters: Sequence[_Cluster] = (),
) -> int:
    """Print the answer, and return its exit code, also if nobody reads the output."""
    message = one_line(words)
    fields = {"status": verdict.name, "exitCode": verdict.value, "message": message}
    # For Nagios and its relatives, performance data begin at a bar.
    line = f"{verdict.name}: {message.replace('|', '/')}"
    try:
        print_result(output, line, {**fields, "findings": findings, "clusters": clusters})
    except BrokenPipeError:
        discard_output()
    return verdict.value
