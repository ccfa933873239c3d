"""Gives a command that cron runs the options --notify and --ping, and tells how it ended."""

from __future__ import annotations

import functools
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import click

from bao_backup.cli.selection.cluster import ClusterSelection, open_document
from bao_backup.cli.selection.notify import NotifyOptions, notify_options
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.result import failed
from bao_backup.terminal.output import print_message

Command = Callable[..., Any]
_RESULT = "bao_backup.result"


def announce(result: Result) -> None:
    """Hand the run's result to `announced`."""
    click.get_current_context().meta[_RESULT] = result


def announced(name: str) -> Callable[[Command], Command]:
    """Decorate a command, below its other options. It takes `source`, and calls `announce` or raises."""

    def decorate(command: Command) -> Command:
        @functools.wraps(command)
        def telling(*arguments: Any, notify: NotifyOptions, **options: Any) -> Any:
            run = functools.partial(command, *arguments, **options)
            return (
                _run_and_tell(name, run, notify, options)
                if any(notify) and not options.get("dry_run")
                else run()
            )

        return notify_options(telling)

    return decorate


def _run_and_tell(name: str, run: Callable[[], Any], notify: NotifyOptions, options: dict[str, Any]) -> Any:
    import socket
    from hashlib import sha256

    from bao_backup.adapters.notify.ledger_file import LedgerFile
    from bao_backup.adapters.system import SystemClock
    from bao_backup.flows.notify.one_run import RunNotifications
    from bao_backup.managers.folders import default_state

    def warn(error: BaoBackupError) -> None:
        print_message(f"warning: {error.message}")

    notifiers = {}
    for receiver, opened in notify.receivers(command=name).read().items():
        if isinstance(opened, BaoBackupError):
            warn(opened)
        else:
            notifiers[receiver] = opened
    clock, meta, source = SystemClock(), click.get_current_context().meta, options["source"]
    notifications = RunNotifications(name, notifiers, f"{name} on {socket.gethostname()}", clock, warn)
    started = clock.now()
    notifications.begin()
    try:
        return run()
    except Exception as error:
        known = error if isinstance(error, BaoBackupError) else InternalError.unforeseen(name, error)
        meta.setdefault(_RESULT, failed(known, started=started, finished=clock.now()))
        raise
    finally:
        if _RESULT in meta:
            job = (source.config, source.cluster, source.target, options.get("into"), options.get("what"))
            file = f"notifications-{name}-{sha256(ascii([*map(str, job)]).encode()).hexdigest()[:12]}.json"
            store = LedgerFile((options.get("state") or default_state()) / file)
            notifications.end(meta[_RESULT], *_cluster_of(source), store)


def _cluster_of(source: ClusterSelection) -> tuple[str, tuple[str, ...]]:
    """The cluster's name, and the receivers that its document chose."""
    from bao_backup.cli.selection.without_document import cluster_of_target

    if source.config is not None and source.target is None and source.config.exists():
        # The run has reported a document that cannot be read.
        with suppress(BaoBackupError), open_document(source.config, source.cluster) as document:
            chosen = document.spec.backup.notify if document.spec.backup else ()
            return f"{document.metadata.namespace}/{document.metadata.name}", chosen
    return "/".join(cluster_of_target(source)), ()
