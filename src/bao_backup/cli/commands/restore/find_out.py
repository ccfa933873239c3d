"""`bao-backup restore --find-out`: checks which data a server has after a restore."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from bao_backup.adapters.system import SystemClock
from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.lookup import advice_for
from bao_backup.cli.selection.manager import ManagerSelection
from bao_backup.cli.selection.restore import (
    RestoreChoice,
    deadline_of,
    settings_of,
    with_server_of_shell,
)
from bao_backup.cli.selection.timeouts import retry_policy
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.standby_check import Freshness
from bao_backup.core.restore.standbys import headline, restart_steps
from bao_backup.executor.restore import RestorePorts, stores_of
from bao_backup.executor.targets.restore_source import locate
from bao_backup.flows.restore.find_out import find_out as compare
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.flows.run_context import RunContext
from bao_backup.terminal.output import print_json, print_message, write_out
from bao_backup.terminal.progress import reporter_for
from bao_backup.wiring import identities_in, stopped_by_signals, trusted_keys_of

_DOING = "check which data the server has"
#: Options that only matter for a restore.
_OF_RESTORES = {
    "force": "--force",
    "accept_other_keys": "--accept-other-keys",
    "yes": "--yes",
    "dry_run": "--dry-run",
}


def find_out(
    source: ClusterSelection,
    manager: ManagerSelection | None,
    choice: RestoreChoice,
    given: Mapping[str, Any],
    output: str,
) -> None:
    """Compare the data, and print the result. Raises if the server does not have the backup's data."""
    _check(manager, given)
    former = given["former"]
    choice = with_server_of_shell(source, replace(choice, safety=bool(former)))
    settings = settings_of(source, choice)
    if former and "/" not in former and settings.safety is not None:
        former = f"{settings.safety.prefix}/{former}"
    ports = RestorePorts()
    retry = retry_policy(RestoreRetryPolicy, given["wait"])
    with reporter_for() as reporter, stopped_by_signals() as cancellation:
        cancellation.limit(deadline_of(choice).total_seconds(), "--deadline")
        context = RunContext(SystemClock(), cancellation, reporter, identities_in(source.identity_files))
        located = locate(
            settings, lambda location: ports.store(location, os.environ), context, advice_for(source), former
        )
        settings = located.by_key()
        source_store, safety_store = stores_of(settings, os.environ, ports)
        result = compare(
            settings,
            former,
            bao=ports.bao(settings.bao),
            source=source_store,
            safety=safety_store,
            context=context,
            trusted=trusted_keys_of(settings.trusted_keys),
            retry=retry,
        )
    for warning in (*located.warnings, *result.warnings):
        print_message(f"warning: {warning}")
    if output == "json":
        print_json(result)
        return
    counts = result.comparison.describe()
    lines = [f"{result.leader.address} holds the data of {result.location}: {counts}"]
    lines += (check.describe() for check in result.nodes)
    lines = list(map(one_line, lines))
    stale = result.stale_standbys
    if stale:
        lines += (f"next: {step}" for step in (one_line(headline(stale)), *restart_steps(stale)))
    if stale and stale.leader:
        lines.append("next: you may skip a fresh node that you restarted after the restore")
    elif any(check.state is Freshness.NOT_CHECKED for check in result.nodes):
        lines.append(
            "next: restart each standby that was not checked, unless you already did after the restore;"
            " after restoring another cluster's backup, restart every node, the leader last"
        )
    write_out("\n".join(lines))


def _check(manager: ManagerSelection | None, given: Mapping[str, Any]) -> None:
    """Raise ConfigurationError for options that contradict each other."""
    if not given["find_out"]:
        raise ConfigurationError(_DOING, "--former requires --find-out", hint="add --find-out")
    if manager is not None:
        hint = "use --config FILE or --target URL on a machine that can reach the server"
        raise ConfigurationError(
            _DOING, "--find-out connects to the server, and cannot use --kubernetes", hint=hint
        )
    conflicting = [option for name, option in _OF_RESTORES.items() if given[name]]
    if conflicting:
        why = f"--find-out restores nothing, so it cannot be used with {' or '.join(conflicting)}"
        raise ConfigurationError(_DOING, why, hint=f"remove {' and '.join(conflicting)}")
