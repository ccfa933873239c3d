"""Adds --notify, --ping and --silent to commands that cron runs, and notifies receivers of the outcome."""

import functools
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import redirect_stdout, suppress
from dataclasses import replace
from io import StringIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bao_backup.cli.selection.cluster import ClusterSelection, read_name_and_receivers
from bao_backup.cli.selection.notify import NotifyOptions, notify_options
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import build_failure_result
from bao_backup.core.run.settings import Audience
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, call_with_timeout
from bao_backup.terminal.output import print_message, print_warnings, write_data
from bao_backup.terminal.warnings import collected_warnings, collecting_warnings

if TYPE_CHECKING:
    from bao_backup.core.health.finding import Finding
    from bao_backup.core.notify.run_findings import RunReport
    from bao_backup.core.schedule.cron import Schedule
    from bao_backup.flows.notify.cron_run import Job

Command = Callable[..., Any]
#: Keys in the `meta` of the click context.
_RESULT_KEY = "bao_backup.result"
_SCHEDULE_KEY = "bao_backup.schedule"
_TARGETS_KEY = "bao_backup.targets"
_FAILED_COPIES_KEY = "bao_backup.failed_copies"
_AUDIENCE_KEY = "bao_backup.audience"
_SAFE_KEY = "bao_backup.safe"
_HAS_RECEIVERS_KEY = "bao_backup.has_receivers"


def record_run_result(result: Result, schedule: Schedule | None = None) -> None:
    """Record the run's result, and the backups' schedule if it is known, for `with_notifications` to send."""
    meta = click.get_current_context().meta
    meta[_RESULT_KEY] = result
    meta[_SCHEDULE_KEY] = schedule


def record_run_targets(covered: Collection[str], tried: Mapping[str, Result] | None = None) -> None:
    """Record the targets of this command and their results, for `with_notifications` to send.

    `covered` names all targets that the command is responsible for. `tried` maps the targets that it has
    worked on to their results; without it, the command's result is that of its only target. Both are read
    when the command ends, so it may still add to them.
    """
    click.get_current_context().meta[_TARGETS_KEY] = covered, tried


def report_safe_findings(findings: tuple[Finding, ...] | None) -> None:
    """Record the findings about the safe for the receivers, or print them if there is no receiver."""
    meta = click.get_current_context().meta
    meta[_SAFE_KEY] = findings
    if findings and not meta.get(_HAS_RECEIVERS_KEY):
        print_warnings(f"{finding.message}; {finding.remedy}" for finding in findings)


def failed_copies_reader() -> Callable[[], Collection[str]]:
    """Return a function that lists the targets with an unresolved `CopyFailed` finding.

    Any thread may call that function.
    """
    read: Callable[[], Collection[str]] = click.get_current_context().meta.get(_FAILED_COPIES_KEY, tuple)
    return read


def audience_reader() -> Callable[[], Audience]:
    """Return a function that tells who learns of a standalone run's warnings. Any thread may call it."""
    meta = click.get_current_context().meta
    read: Callable[[], Audience] = meta.get(_AUDIENCE_KEY, lambda: Audience.TERMINAL)
    return read


def recorded_run_result() -> Result | None:
    """Return the result last passed to `record_run_result`, if any."""
    result: Result | None = click.get_current_context().meta.get(_RESULT_KEY)
    return result


def with_notifications(name: str) -> Callable[[Command], Command]:
    """Return a decorator that adds the notification options to a command, and sends its outcome.

    Apply it below the command's options. The command must take `source` and `quiet`, and must either call
    `record_run_result` or raise.
    """

    def decorate(command: Command) -> Command:
        @click.option("--silent", is_flag=True, help="On success, print only warnings. Useful for cron.")
        @functools.wraps(command)
        @collecting_warnings()
        def wrapper(*arguments: Any, notify: NotifyOptions, silent: bool, **options: Any) -> Any:
            options["quiet"] |= silent
            run = functools.partial(command, *arguments, **options)
            if silent:
                run = functools.partial(_run_silently, run)
            if any(notify) and not options.get("dry_run"):
                return _run_and_notify(name, run, notify, options)
            return run()

        return notify_options(wrapper)

    return decorate


def _run_silently(run: Callable[[], Any]) -> Any:
    """Run the command, and print its standard output only if it fails."""
    output = StringIO()
    code = True  # stays truthy if `run` raises
    try:
        with redirect_stdout(output):
            code = run()
        return code
    finally:
        if code and output.getvalue():
            write_data(output.getvalue().removesuffix("\n"))


def _run_and_notify(name: str, run: Callable[[], Any], notify: NotifyOptions, options: dict[str, Any]) -> Any:
    """Run the command, and notify the receivers of its start and its outcome."""
    import socket

    from bao_backup.adapters.system import SystemClock
    from bao_backup.cli.remedies import RemedyCompleter
    from bao_backup.flows.notify.cron_run import RunNotifications, job_found_primary_emptied

    def warn(error: BaoBackupError) -> None:
        print_message(f"warning: {error.message}")

    notifiers = notify.receivers(command=name).read()
    for notifier in notifiers.values():
        if isinstance(notifier, BaoBackupError):
            warn(notifier)
    clock = SystemClock()
    meta = click.get_current_context().meta
    source = options["source"]
    sender = f"{name} on {socket.gethostname()}"
    notifications = RunNotifications(name, notifiers, _build_job(name, options, notify), sender, clock, warn)
    meta[_FAILED_COPIES_KEY] = notifications.failed_copies
    meta[_AUDIENCE_KEY] = notifications.audience
    meta[_HAS_RECEIVERS_KEY] = notifications.has_receivers
    started = clock.now()
    notifications.begin()
    try:
        return run()
    except Exception as error:
        wrapped = error if isinstance(error, BaoBackupError) else InternalError.from_exception(name, error)
        meta.setdefault(
            _RESULT_KEY,
            build_failure_result(
                wrapped, started=started, finished=clock.now(), warnings=collected_warnings()
            ),
        )
        raise
    finally:
        if _RESULT_KEY in meta:
            covered, tried = meta.get(_TARGETS_KEY, (None, None))
            run_report = _build_report(name, options, meta[_RESULT_KEY], covered, tried)
            run_report = run_report._replace(
                schedule=meta.get(_SCHEDULE_KEY), safe_findings=meta.get(_SAFE_KEY)
            )
            if name != "backup" and job_found_primary_emptied(
                _build_job("backup", {"source": source}, notify)
            ):
                run_report = run_report._replace(primary_emptied=True)
            cluster, receiver_names = _identify_cluster(name, source, meta[_RESULT_KEY])
            targets = run_report.configured_targets or ()
            watched = _watched_jobs(source, targets) if name == "backup" else ()
            notifications.end(
                run_report,
                cluster,
                receiver_names,
                RemedyCompleter.for_current_command(source.config),
                (_build_job(*job, notify).store for job in watched),
            )
            if name == "backup":
                related = _related_jobs(source, targets)
                notifications.resolve_other_jobs(
                    run_report, cluster, (_build_job(*job, notify).store for job in related)
                )


def _watched_jobs(source: ClusterSelection, targets: Collection[str]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield (command, options) for each job whose undeliverable findings fail the ping of the backups."""
    for selection in (source, *(replace(source, target_name=target) for target in targets)):
        yield from _related_jobs(selection, targets)
        yield "prune", {"source": selection, "cluster_id": ""}


def _related_jobs(source: ClusterSelection, targets: Collection[str]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield (command, options) for each job that may check or copy the backups of this `source`."""
    from bao_backup.flows.catalog.find import LATEST, OLDEST, RANDOM

    yield "scrub", {"source": source}
    for unproven in (False, True):
        yield "verify", {"source": source, "key": None, "unproven": unproven}
    for selector in (LATEST, OLDEST, RANDOM):
        yield "verify", {"source": source, "key": selector, "unproven": False}
        yield "drill", {"source": source, "what": selector}
    for into in (None, *targets):
        yield "copy", {"source": source, "into": into}


def _build_job(name: str, options: dict[str, Any], notify: NotifyOptions) -> Job:
    """Return the cron job that this command and its options identify, with its notification ledger."""
    from hashlib import sha256

    from bao_backup.adapters.notify.ledger_file import LedgerFile
    from bao_backup.core.documents.target_url import format_target_url, parse_target_url
    from bao_backup.flows.notify.cron_run import Job
    from bao_backup.managers.folders import default_state_directory

    source = options["source"]
    into = options.get("into")
    identity = [source.config, source.cluster, source.target, into, options.get("what")]
    if name != "copy":  # its destination identifies a copy job, so that a backup can find its ledger
        identity += (options[option] for option in ("key", "unproven", "cluster_id") if option in options)
    if source.target_name:
        identity.append(source.target_name)
    digest = sha256(ascii([str(value) for value in identity]).encode()).hexdigest()
    job_id = f"{name}-{digest[:12]}"
    ledger = LedgerFile((options.get("state") or default_state_directory()) / f"notifications-{job_id}.json")
    # Only two bytes, so that the digest cannot confirm a guessed password in a URL.
    receivers_digest = int.from_bytes(sha256(ascii((notify.urls, str(notify.file))).encode()).digest()[:2])
    with suppress(BaoBackupError):  # the run reports a wrong URL
        if into and not _is_target_name(into):
            return Job(
                job_id, ledger, format_target_url(parse_target_url(into)).partition("?")[0], receivers_digest
            )
    return Job(job_id, ledger, receivers=receivers_digest)


def _is_target_name(target: str) -> bool:
    return ":" not in target and "/" not in target


def _build_report(
    name: str,
    options: dict[str, Any],
    result: Result,
    covered: Collection[str] | None,
    tried: Mapping[str, Result] | None,
) -> RunReport:
    """Build the report of the command `name` for notifications, with a result for each target.

    `covered` and `tried` are the arguments of `record_run_targets`. The results name the primary target with
    an empty string, as findings do.
    """
    from bao_backup.core.notify.run_findings import RunReport

    def subject(target: str) -> str:
        return "" if target == PRIMARY else target

    selected_target = (options["into"] if name == "copy" else options["source"].target_name) or ""
    if covered and tried is None:
        (selected_target,) = covered
    selected_target = subject(selected_target) if _is_target_name(selected_target) else ""
    results = {subject(target): outcome for target, outcome in (tried or {}).items()}
    if not results:
        results = {selected_target: result}
    return RunReport(name, result, results, covered or None, selected_target)


def _identify_cluster(name: str, source: ClusterSelection, result: Result) -> tuple[str, tuple[str, ...]]:
    """Return the cluster's NAMESPACE/NAME, and the receivers that its document selects.

    `name` is the command that ran. An unknown cluster is returned as "", which is better than naming the
    wrong one.
    """
    from bao_backup.cli.selection.without_document import cluster_name_for_target

    if (config := source.config) is not None and source.target is None:
        # Ignore errors: if the document is unreadable, the run has reported that already.
        with suppress(BaoBackupError, OSError):
            from_document = call_with_timeout(
                SMALL_FILE_TIMEOUT,
                lambda: _is_rereadable(config) and read_name_and_receivers(config, source.cluster),
            )
            if from_document:
                return from_document
    if source.cluster or (name == "backup" and source.target is not None):
        return "/".join(cluster_name_for_target(source)), ()
    if is_backup_key(result.key):
        return "/".join(result.key.split("/")[-3:-1]), ()
    return "", ()


def _is_rereadable(config: Path) -> bool:
    """Whether the configuration can be read a second time, unlike a pipe or standard input."""
    return config.is_file() or config.is_dir()
