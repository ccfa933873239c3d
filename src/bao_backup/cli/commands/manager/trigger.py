"""`bao-backup trigger`: requests an immediate backup from a manager, via its database or Kubernetes."""

import time
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from pathlib import Path

import click

from bao_backup.adapters.audit_trail import current_user
from bao_backup.adapters.local.clusters import ClusterRow, ClusterState, ClusterTable
from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.events import EventRow, EventTable
from bao_backup.adapters.local.locks import is_manager_running
from bao_backup.adapters.local.requests import TriggerRequests
from bao_backup.adapters.local.run_folder import RunFolder, cluster_folder_name
from bao_backup.cli.commands.manager.database import open_state
from bao_backup.cli.commands.manager.trigger_output import RequestPrinter
from bao_backup.cli.selection.backups import class_option
from bao_backup.cli.selection.cluster import verbose_option
from bao_backup.cli.selection.manager import (
    ManagerSelection,
    import_with_operator_extra,
    manager_options,
    state_option,
)
from bao_backup.cli.selection.timeouts import Seconds
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.outcome import Result
from bao_backup.terminal.output import output_option

POLL_INTERVAL = 0.2
_ON_KUBERNETES = "bao_backup.cli.commands.manager.on_kubernetes"
EPILOG = """\b
Examples:
  bao-backup trigger
  bao-backup trigger production/vault --wait
  bao-backup trigger production/vault --class pre-upgrade --wait
  bao-backup trigger production/vault --kubernetes --context cluster-1
"""


@click.command("trigger", epilog=EPILOG)
@state_option()
@manager_options
@verbose_option
@click.argument("cluster", metavar="[[NAMESPACE/]NAME]", required=False)
@class_option
@click.option("--wait", is_flag=True, help="Wait for the backup to finish, and exit with its exit code.")
@click.option(
    "--timeout",
    type=Seconds(1),
    default=3600.0,
    show_default=True,
    help="Time limit for --wait, e.g. 30s or 2m.",
)
@output_option
def trigger_command(
    *,
    state: Path,
    manager: ManagerSelection | None,
    cluster: str | None,
    trigger: Trigger,
    wait: bool,
    timeout: float,
    output: str,
) -> int:
    """Ask serve or the operator to back up a cluster now, even if its schedule is suspended.

    The name is optional if there is only one cluster. With --wait, the exit code is 0 only if a backup that
    started after this request was stored. With --class pre-upgrade and --wait, the request is cancelled when
    this command exits.
    """
    if cluster is None:
        cluster = _find_only_cluster(state, manager)
    printer = RequestPrinter(output, waits=wait, trigger=trigger)
    if manager is not None:
        on_kubernetes = import_with_operator_extra(_ON_KUBERNETES)
        exit_code: int = on_kubernetes.trigger(manager, cluster, printer, timeout=timeout if wait else None)
        return exit_code
    with closing(open_state(state, Access.WRITE)) as database, ExitStack() as gate:
        row = _find_cluster(database, cluster)
        if not is_manager_running(state):
            raise ConfigurationError(
                f"trigger {cluster}",
                f"no manager is running with the state directory {state}",
                hint="start bao-backup serve, or use bao-backup backup",
            )
        request = TriggerRequests(database).submit(row.uid, trigger, gate if printer.is_gate else None)
        if not request:
            raise ConfigurationError(f"trigger {cluster}", "the cluster's document was just removed")
        now = datetime.now(UTC).isoformat(timespec="seconds")
        message = f"{request} by {current_user()}"
        EventTable(database).add(row.uid, EventRow(now, "BackupRequested", message, warning=False))
        printer.print_requested(request, "the manager will start it within a second")
        if not wait:
            return 0
        result = _wait_for_result(database, row.uid, request, timeout, printer)
    if result.succeeded:
        return printer.print_success(request, result.key)
    return printer.print_failure(request, result.reason, result.message, result.exit_code)


def _find_only_cluster(state: Path, manager: ManagerSelection | None) -> str:
    """Return NAMESPACE/NAME of the only cluster. Raises ConfigurationError if there are more, or none."""
    if manager is not None:
        names: list[str] = import_with_operator_extra(_ON_KUBERNETES).fetch_cluster_names(manager)
    else:
        with closing(open_state(state)) as database:
            names = list(_configured_clusters(database))
    if len(names) != 1:
        why = f"no cluster was named, and the manager has {len(names)}"
        raise ConfigurationError("trigger a backup", why, hint=_choice_hint(names))
    return names[0]


def _find_cluster(database: Database, cluster: str) -> ClusterRow:
    namespace, _, name = cluster.rpartition("/")
    rows = _configured_clusters(database)
    row = rows.get(f"{namespace or 'default'}/{name}")
    if row is None:
        hint = _choice_hint(list(rows))
        raise ConfigurationError(f"trigger {cluster}", "the manager has no such cluster", hint=hint)
    return row


def _configured_clusters(database: Database) -> dict[str, ClusterRow]:
    """Return the clusters that have a document, by NAMESPACE/NAME."""
    rows = ClusterTable(database).list_present()
    return {f"{row.namespace}/{row.name}": row for row in rows if row.state is ClusterState.CONFIGURED}


def _choice_hint(names: list[str]) -> str:
    return f"choose one of {', '.join(names)}" if names else "give the manager the cluster's document"


def _wait_for_result(
    database: Database, uid: str, request: str, timeout: float, printer: RequestPrinter
) -> Result:
    """Wait for the run of this request, and return its result."""
    deadline = time.monotonic() + timeout
    why = ""
    while time.monotonic() < deadline:
        row = TriggerRequests(database).get(uid, request)
        if row is None:
            raise ConfigurationError(
                f"wait for {request}", "the request was dropped because the cluster's document was removed"
            )
        if row.result is not None:
            return row.result
        cluster = ClusterTable(database).get(uid)
        waiting = cluster.status.waiting if cluster else None
        why = f"{waiting.reason}: {waiting.message}" if waiting else ""
        if not row.run:
            printer.print_waiting(request, waiting)
        elif printer.is_gate:
            run = RunFolder(database.file.parent / "runs" / cluster_folder_name(uid) / row.run)
            why = run.last_output(lines=1) or "it is starting"
            printer.print_running(request, row.run, why)
        time.sleep(POLL_INTERVAL)
    raise printer.timeout_error(request, timeout, why)
