"""Gives a command that cron runs the options --notify, --ping and --silent, and tells how it ended."""

from __future__ import annotations

import functools
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import redirect_stdout, suppress
from io import StringIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from bao_backup.blocking import FILE_SECONDS, within
from bao_backup.cli.selection.cluster import ClusterSelection, name_and_receivers
from bao_backup.cli.selection.notify import NotifyOptions, notify_options
from bao_backup.core.catalog.unmanaged import is_backup_key
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import failed
from bao_backup.terminal.output import print_message, write_out
from bao_backup.terminal.warnings import collected_warnings, collecting_warnings

if TYPE_CHECKING:
    from bao_backup.core.notify.run_findings import RunReport
    from bao_backup.flows.notify.one_run import Job

Command = Callable[..., Any]
_RESULT, _TARGETS, _FAILED_COPIES = "bao_backup.result", "bao_backup.targets", "bao_backup.failed_copies"


def announce(result: Result) -> None:
    """Hand the run's result to `announced`."""
    click.get_current_context().meta[_RESULT] = result


def announce_targets(covered: Collection[str], tried: Mapping[str, Result] | None = None) -> None:
    """Name the targets that the document gives to this command, with the results of those that it tried.

    Without `tried`, the command's result is that of its only target. The command may fill both as it goes.
    """
    click.get_current_context().meta[_TARGETS] = covered, tried


def failed_copies() -> Callable[[], Collection[str]]:
    """A function that reads which targets have an open `CopyFailed`. Any thread may call it."""
    read: Callable[[], Collection[str]] = click.get_current_context().meta.get(_FAILED_COPIES, tuple)
    return read


def announced_result() -> Result | None:
    """The result that was last announced."""
    result: Result | None = click.get_current_context().meta.get(_RESULT)
    return result


def announced(name: str) -> Callable[[Command], Command]:
    """Decorate a command, below its options. It takes `source` and `quiet`, and announces or raises."""

    def decorate(command: Command) -> Command:
        @click.option("--silent", is_flag=True, help="On success, print only warnings. Useful for cron.")
        @functools.wraps(command)
        @collecting_warnings()
        def telling(*arguments: Any, notify: NotifyOptions, silent: bool, **options: Any) -> Any:
            options["quiet"] |= silent
            run = functools.partial(command, *arguments, **options)
            if silent:
                run = functools.partial(_silently, run)
            return (
                _run_and_tell(name, run, notify, options)
                if any(notify) and not options.get("dry_run")
                else run()
            )

        return notify_options(telling)

    return decorate


def _silently(run: Callable[[], Any]) -> Any:
    """Run, and print the answer only after a failure."""
    answer, code = StringIO(), True
    try:
        with redirect_stdout(answer):
            code = run()
        return code
    finally:
        if code and answer.getvalue():
            write_out(answer.getvalue().removesuffix("\n"))


def _run_and_tell(name: str, run: Callable[[], Any], notify: NotifyOptions, options: dict[str, Any]) -> Any:
    import socket

    from bao_backup.adapters.system import SystemClock
    from bao_backup.cli.remedies import RemedyCompleter
    from bao_backup.flows.notify.one_run import RunNotifications, found_primary_emptied

    def warn(error: BaoBackupError) -> None:
        print_message(f"warning: {error.message}")

    notifiers = notify.receivers(command=name).read()
    for opened in notifiers.values():
        if isinstance(opened, BaoBackupError):
            warn(opened)
    clock, meta, source = SystemClock(), click.get_current_context().meta, options["source"]
    sender = f"{name} on {socket.gethostname()}"
    notifications = RunNotifications(name, notifiers, _job_of(name, options, notify), sender, clock, warn)
    meta[_FAILED_COPIES] = notifications.failed_copies
    started = clock.now()
    notifications.begin()
    try:
        return run()
    except Exception as error:
        known = error if isinstance(error, BaoBackupError) else InternalError.unforeseen(name, error)
        meta.setdefault(
            _RESULT, failed(known, started=started, finished=clock.now(), warnings=collected_warnings())
        )
        raise
    finally:
        if _RESULT in meta:
            run_report = _report_of(name, options, meta[_RESULT], *meta.get(_TARGETS, (None, None)))
            if name != "backup" and found_primary_emptied(_job_of("backup", {"source": source}, notify)):
                run_report = run_report._replace(primary_emptied=True)
            cluster, chosen = _cluster_of(name, source, meta[_RESULT])
            notifications.end(run_report, cluster, chosen, RemedyCompleter.of_command(source.config))
            if name == "backup":
                others = _related_jobs(source, run_report.covered or ())
                notifications.end_for_others(
                    run_report, cluster, (_job_of(*job, notify).store for job in others)
                )


def _related_jobs(source: ClusterSelection, targets: Collection[str]) -> Iterator[tuple[str, dict[str, Any]]]:
    """The commands, with their options, that check or copy what a backup with this `source` stores."""
    from bao_backup.flows.catalog.find import LATEST, OLDEST, RANDOM

    yield "scrub", {"source": source}
    for unproven in (False, True):
        yield "verify", {"source": source, "key": None, "unproven": unproven}
    for word in (LATEST, OLDEST, RANDOM):
        yield "verify", {"source": source, "key": word, "unproven": False}
        yield "drill", {"source": source, "what": word}
    for into in (None, *targets):
        yield "copy", {"source": source, "into": into}


def _job_of(name: str, options: dict[str, Any], notify: NotifyOptions) -> Job:
    """The job that these options make, with its ledger."""
    from hashlib import sha256

    from bao_backup.adapters.notify.ledger_file import LedgerFile
    from bao_backup.core.documents.target_url import format_target_url, parse_target_url
    from bao_backup.flows.notify.one_run import Job
    from bao_backup.managers.folders import default_state

    source, into = options["source"], options.get("into")
    about = [source.config, source.cluster, source.target, into, options.get("what")]
    about += (options[each] for each in ("key", "unproven", "cluster_id") if each in options)
    about += [source.target_name] if source.target_name else []
    job = f"{name}-{sha256(ascii([*map(str, about)]).encode()).hexdigest()[:12]}"
    store = LedgerFile((options.get("state") or default_state()) / f"notifications-{job}.json")
    # So short that it confirms no guess of a password in a URL.
    receivers = int.from_bytes(sha256(ascii((notify.urls, str(notify.file))).encode()).digest()[:2])
    with suppress(BaoBackupError):  # the run reports a wrong URL
        if into and not _is_name(into):
            return Job(job, store, format_target_url(parse_target_url(into)).partition("?")[0], receivers)
    return Job(job, store, receivers=receivers)


def _is_name(target: str) -> bool:
    return ":" not in target and "/" not in target


def _report_of(
    name: str,
    options: dict[str, Any],
    result: Result,
    covered: Collection[str] | None,
    tried: Mapping[str, Result] | None,
) -> RunReport:
    """The report of the run. In it, the primary target has the empty name, as in findings."""
    from bao_backup.core.notify.run_findings import RunReport

    def subject(target: str) -> str:
        return "" if target == PRIMARY else target

    picked = (options["into"] if name == "copy" else options["source"].target_name) or ""
    if covered and tried is None:
        (picked,) = covered
    picked = subject(picked) if _is_name(picked) else ""
    results = {subject(target): outcome for target, outcome in (tried or {}).items()} or {picked: result}
    return RunReport(name, result, results, covered or None, picked)


def _cluster_of(name: str, source: ClusterSelection, result: Result) -> tuple[str, tuple[str, ...]]:
    """NAMESPACE/NAME, and the receivers that its document chose. No name is better than another cluster's."""
    from bao_backup.cli.selection.without_document import cluster_of_target

    if (config := source.config) is not None and source.target is None:
        # The run has reported a document that cannot be read. A pipe cannot be read again.
        with suppress(BaoBackupError, OSError):
            if known := within(
                FILE_SECONDS, lambda: _is_stored(config) and name_and_receivers(config, source.cluster)
            ):
                return known
    if source.cluster or (name == "backup" and source.target is not None):
        return "/".join(cluster_of_target(source)), ()
    return "/".join(result.key.split("/")[-3:-1]) if is_backup_key(result.key) else "", ()


def _is_stored(config: Path) -> bool:
    return config.is_file() or config.is_dir()
