"""`bao-backup serve`: runs the embedded manager."""

from __future__ import annotations

import asyncio
from contextlib import closing
from pathlib import Path

import click

from bao_backup.adapters.local.database import DATABASE
from bao_backup.cli.selection.cluster import secrets_beside, secrets_option
from bao_backup.cli.selection.manager import state_option
from bao_backup.cli.selection.waiting import Seconds
from bao_backup.managers.embedded import LocalManager, figures_of
from bao_backup.managers.folders import check_folders
from bao_backup.managers.http import serving_web
from bao_backup.managers.logs import LineLog

EPILOG = """\b
Examples:
  bao-backup serve --config clusters.yaml
  bao-backup serve --config /etc/bao-backup --log-format json \\
    --listen 0.0.0.0:9090
Changed documents are read again. After SIGTERM, the manager waits for its
runs; a second SIGTERM aborts them.
"""


@click.command("serve", epilog=EPILOG)
@click.option(
    "--config",
    "-c",
    type=click.Path(path_type=Path),
    envvar="BAO_BACKUP_CONFIG",
    required=True,
    help="File or folder with OpenBaoCluster documents.",
)
@secrets_option
@state_option()
@click.option(
    "--listen",
    metavar="HOST:PORT",
    default="127.0.0.1:9180",
    show_default=True,
    help="Address of /healthz, /readyz and /metrics.",
)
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
    help="How long to wait for runs after SIGTERM before they are aborted: seconds, or such as 2m.",
)
@click.option(
    "--log-format",
    type=click.Choice(["text", "json"]),
    default="text",
    show_default=True,
    help="Format of the log.",
)
@click.option("--verbose", "-v", is_flag=True, help="Log the details of errors.")
def serve_command(
    *,
    config: Path,
    secrets: Path | None,
    state: Path,
    listen: str,
    max_runs: int,
    grace: float,
    log_format: str,
    verbose: bool,
) -> None:
    """Schedule and execute backups without Kubernetes, until SIGTERM."""
    log = LineLog(log_format, verbose=verbose)
    secrets_folder = secrets_beside(config, secrets)
    if warning := check_folders(config=config, secrets=Path(secrets_folder), state=state):
        log.write(warning, warning=True)
    manager = LocalManager(
        config=config,
        secrets=secrets_folder,
        state=state,
        log=log,
        grace=grace,
        most_runs=max_runs,
    )
    with (
        closing(manager),
        serving_web(
            listen, alive=manager.alive, ready=manager.ready, figures=lambda: figures_of(state / DATABASE)
        ) as address,
    ):
        log.write(f"probes and metrics on http://{address}")
        asyncio.run(manager.run())
