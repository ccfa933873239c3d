"""`bao-backup restore --find-out`: checks which data a server has after a restore."""

import os
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import msgspec

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.commands.restore.logins import with_other_logins
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.lookup import hints_for_current_command
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.cli.selection.restore import (
    RestoreChoice,
    build_restore_settings,
    parse_restore_deadline,
    with_server_from_environment,
)
from bao_backup.cli.selection.timeouts import retry_policy_from_wait
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.standby_check import Freshness, lagging_nodes
from bao_backup.core.restore.standbys import (
    WAIT_FOR_NODES_PREFIX,
    restart_headline,
    restart_steps,
    steps_for_lagging_nodes,
)
from bao_backup.executor.restore import RestorePorts, open_restore_stores
from bao_backup.executor.targets.restore_source import locate_restore
from bao_backup.flows.restore.find_out import find_out as compare
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.output import print_json, print_warnings, write_out
from bao_backup.terminal.progress import create_reporter
from bao_backup.wiring import cancel_on_signals, load_identities, parse_trusted_keys

_DOING = "check which data the server has"
#: Options that only matter for a restore.
_RESTORE_ONLY_OPTIONS = {
    "force": "--force",
    "accept_other_keys": "--accept-other-keys",
    "yes": "--yes",
    "dry_run": "--dry-run",
}


def find_out(
    source: ClusterSelection,
    manager: ManagerSelection | None,
    choice: RestoreChoice,
    options: Mapping[str, Any],
    output: str,
) -> None:
    """Compare the server's data with the backup, and print the result and the state of each node.

    Raises unless the server is shown to have the backup's data.
    """
    _check_options(manager, options)
    former = options["former"]
    choice = with_server_from_environment(source, replace(choice, safety=bool(former)))
    settings = with_other_logins(build_restore_settings(source, choice), source, choice)
    # The shell's login comes first, since the document's may not read what shows that a standby is stale.
    settings = msgspec.structs.replace(
        settings, bao=settings.shell_login or settings.bao, other_logins=settings.logins
    )
    if former and "/" not in former and settings.safety is not None:
        former = f"{settings.safety.prefix}/{former}"
    ports = RestorePorts()
    retry = retry_policy_from_wait(RestoreRetryPolicy, options["wait"])
    with create_reporter() as reporter, cancel_on_signals() as cancellation:
        cancellation.set_timeout(parse_restore_deadline(choice).total_seconds(), "--deadline")
        context = RunContext(SystemClock(), cancellation, reporter, load_identities(source.identity_files))
        located = locate_restore(
            settings,
            lambda location: ports.store(location, os.environ),
            context,
            hints_for_current_command(source),
            former,
            compare_only=True,
        )
        settings = located.settings_with_key()
        source_store, safety_store = open_restore_stores(settings, os.environ, ports)
        result = compare(
            settings,
            former,
            bao=ports.bao(settings.bao),
            source=source_store,
            safety=safety_store,
            context=context,
            trusted=parse_trusted_keys(settings.trusted_keys),
            retry=retry,
        )
    print_warnings((*located.warnings, *result.warnings))
    if output == "json":
        print_json(result)
        return
    counts = result.comparison.describe()
    lines = [f"{result.leader.address} holds the data of {result.location}: {counts}"]
    lines += (check.describe() for check in result.nodes)
    lines = list(map(one_line, lines))
    stale = result.stale_standbys
    if stale and (lagging := lagging_nodes(result.nodes)):
        lines += (f"next: {step}" for step in steps_for_lagging_nodes(lagging, stale))
    elif stale:
        headline = one_line(restart_headline(stale))
        lines += (f"next: {step}" for step in (headline, *restart_steps(stale)))
    if stale and stale.leader:
        lines.append("next: you may skip a fresh node that you restarted after the restore")
    elif any(check.state is Freshness.NOT_CHECKED for check in result.nodes):
        lines.append(
            f"next: {WAIT_FOR_NODES_PREFIX}restart each standby that was not checked, one at a time, unless"
            " you already did after the restore; after restoring another cluster's backup, restart every"
            " node, the leader last"
        )
    write_out("\n".join(lines))


def _check_options(manager: ManagerSelection | None, options: Mapping[str, Any]) -> None:
    """Raise ConfigurationError for options that contradict each other."""
    if not options["find_out"]:
        raise ConfigurationError(_DOING, "--former requires --find-out", hint="add --find-out")
    if manager is not None:
        hint = "use --config FILE or --target URL on a machine that can reach the server"
        raise ConfigurationError(
            _DOING, "--find-out connects to the server, and cannot use --kubernetes", hint=hint
        )
    conflicting = [option for name, option in _RESTORE_ONLY_OPTIONS.items() if options[name]]
    if conflicting:
        why = f"--find-out restores nothing, so it cannot be used with {' or '.join(conflicting)}"
        raise ConfigurationError(_DOING, why, hint=f"remove {' and '.join(conflicting)}")
