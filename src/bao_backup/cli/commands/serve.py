"""`bao-backup serve`: runs the embedded manager."""

import asyncio
import socket
from contextlib import closing
from functools import partial
from pathlib import Path

import click

from bao_backup.adapters.local.database import DATABASE_FILE
from bao_backup.adapters.local.manager_files import publish_options
from bao_backup.adapters.notify.ledger_file import LedgerFile
from bao_backup.cli.remedies import RemedyCompleter, path_options
from bao_backup.cli.selection.cluster import (
    missing_configuration_error,
    resolve_secrets_folder,
    secrets_option,
)
from bao_backup.cli.selection.manager import page_option, state_option
from bao_backup.cli.selection.notify import NotifyOptions, notify_options
from bao_backup.cli.selection.timeouts import Seconds
from bao_backup.core.formatting import format_count
from bao_backup.executor.setup.record import find_outdated_safes
from bao_backup.host.file_names import redact_path
from bao_backup.managers.document_check import validate_files
from bao_backup.managers.embedded import LocalManager, read_cluster_metrics
from bao_backup.managers.folders import check_folders
from bao_backup.managers.http import is_loopback, serve_http
from bao_backup.managers.logs import LineLog
from bao_backup.managers.notifications import Notifications
from bao_backup.terminal.output import print_message

EPILOG = """\b
Examples:
  bao-backup serve --config clusters.yaml
  bao-backup serve --dry-run --config clusters.yaml
  bao-backup serve --config /etc/bao-backup --log-format json \\
    --listen 0.0.0.0:9090
Changes to the configuration are picked up automatically. After SIGTERM, serve
waits for running backups. A second SIGTERM aborts them.
"""


@click.command("serve", epilog=EPILOG)
@click.option(
    "--config",
    "-c",
    type=click.Path(path_type=Path),
    envvar="BAO_BACKUP_CONFIG",
    help="Configuration file or folder. It holds OpenBaoCluster documents. Required.",
)
@click.option(
    "--dry-run",
    is_flag=True,
    help="Only validate the configuration, and exit. Sends no request, needs no Secret, and writes nothing.",
)
@secrets_option
@state_option()
@click.option(
    "--listen",
    metavar="HOST:PORT",
    envvar="BAO_BACKUP_LISTEN",
    default="127.0.0.1:9180",
    show_default=True,
    help="Address for probes, /metrics and the status page. A port alone binds all interfaces.",
)
@page_option
@click.option(
    "--max-runs",
    type=click.IntRange(1, 1000),
    metavar="N",
    default=4,
    show_default=True,
    help="Maximum number of concurrent runs.",
)
@click.option(
    "--grace",
    type=Seconds(0, 86400),
    default=300.0,
    show_default=True,
    help="How long runs may continue after SIGTERM before they are aborted, e.g. 30s or 2m.",
)
@click.option(
    "--log-format",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Log format.",
)
@click.option("--verbose", "-v", is_flag=True, help="Log the details of errors.")
@notify_options
def serve_command(  # noqa: PLR0913 - one for each option
    *,
    config: Path | None,
    dry_run: bool,
    secrets: Path | None,
    state: Path,
    listen: str,
    page: bool | None,
    max_runs: int,
    grace: float,
    log_format: str,
    verbose: bool,
    notify: NotifyOptions,
) -> None:
    """Run scheduled backups on this machine, without Kubernetes."""
    if config is None:
        raise missing_configuration_error()
    log = LineLog(log_format, verbose=verbose)
    secrets_folder = resolve_secrets_folder(config, secrets)
    if dry_run:
        count = validate_files(config, secrets_folder, partial(log.write, warning=True))
        print_message(f"the configuration of {format_count(count, 'cluster')} is valid")
        return
    if warning := check_folders(config=config, secrets=Path(secrets_folder), state=state):
        log.write(warning, warning=True)
    receivers = notify.for_manager(secrets_folder)
    manager = LocalManager(
        config=config,
        secrets=secrets_folder,
        state=state,
        log=log,
        grace=grace,
        max_runs=max_runs,
        find_outdated_safes=partial(find_outdated_safes, config, secrets_folder),
    )
    paths = path_options({"--config": config, "--secrets": secrets, "--state": state})
    selection = paths | path_options({"--notify-file": notify.file})
    manager.health.complete = RemedyCompleter.for_manager(selection)
    publish_options(state, selection)
    status_page = None
    with_page = is_loopback(listen) if page is None else page
    if with_page:
        from bao_backup.managers.status_page import StatusPage, read_stored_events

        options = [word for option in paths.items() for word in option]
        events = partial(read_stored_events, state / DATABASE_FILE)
        status_page = StatusPage(
            manager.health.fleet, events, options, secrets=redact_path(secrets_folder), any_host=bool(page)
        )
    notifications = Notifications(
        receivers, f"serve on {socket.gethostname()}", manager.health, manager.alive, log
    )
    with (
        closing(manager),
        notifications.sending(LedgerFile(state / "notifications.json"), always_save=True),
        serve_http(
            listen,
            alive=manager.alive,
            ready=manager.ready,
            read_metrics=lambda: read_cluster_metrics(state / DATABASE_FILE),
            fleet=manager.health.fleet,
            page=status_page,
        ) as address,
    ):
        log.write(f"{'status page, ' if status_page else ''}probes and metrics on http://{address}")
        asyncio.run(manager.run())
