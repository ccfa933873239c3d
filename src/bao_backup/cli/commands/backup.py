"""`bao-backup backup`: executes one backup."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource
from msgspec.structs import replace

from bao_backup.blocking import FILE_SECONDS, within
from bao_backup.cli.invocation import Invocation
from bao_backup.cli.notifications import announce, announce_targets, announced, failed_copies
from bao_backup.cli.selection.backups import class_option
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_together,
    load_settings,
    open_document,
    secrets_beside,
    selection_options,
    with_trusted_keys,
)
from bao_backup.cli.selection.encryption import encrypt_option, refuse_recipients, with_variable
from bao_backup.cli.selection.manager import state_option
from bao_backup.cli.selection.server_options import ServerOptions, refuse_server_options, server_options
from bao_backup.cli.selection.timeouts import retry_policy, wait_option
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.request import kind_of_trigger
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.schedule.credential_expiry import is_due
from bao_backup.core.text import duration_in_words, size_in_words
from bao_backup.executor.backup import hold_own_claim
from bao_backup.executor.targets.fallback import TargetLog, run_backups
from bao_backup.flows.backup.run import RetryPolicy
from bao_backup.terminal.output import (
    discard_output,
    output_option,
    print_error,
    print_json,
    print_message,
    quiet_option,
    result_option,
    write_out,
)
from bao_backup.terminal.progress import reporter_for

if TYPE_CHECKING:
    from bao_backup.core.resolve.local import SlotRuns

EPILOG = """\b
Examples:
  bao-backup backup --config clusters.yaml
  bao-backup backup --target s3://backups/team-a
  bao-backup backup --config clusters.yaml --cluster default/vault
  bao-backup backup --config clusters.yaml --class pre-upgrade
With --target, the server is BAO_ADDR (or VAULT_ADDR), and the token is
BAO_TOKEN or the one saved by `bao login`. If the server requires a client
certificate, set BAO_CLIENT_CERT and BAO_CLIENT_KEY.

In a Kubernetes Job, the operator passes the settings in the environment, so
neither --config nor --target is needed. With --output json, a failed run also
prints its result.
"""


@click.command("backup", epilog=EPILOG)
@selection_options
@encrypt_option("the backup in --target")
@server_options()
@class_option
@output_option
@quiet_option
@result_option
@state_option(
    "State directory of `serve`. With --config, no backup starts while a restore has locked the cluster"
    " there."
)
@wait_option
@announced("backup")
@click.pass_obj
def backup_command(  # noqa: PLR0913 - one for each option
    invocation: Invocation,
    /,
    *,
    source: ClusterSelection,
    server: ServerOptions,
    trigger: Trigger,
    output: str,
    quiet: bool,
    result: Path | None,
    state: Path,
    wait: str | None,
) -> int:
    """Back up a cluster now: take a snapshot, verify it, store it, and apply the retention policy.

    A backup appears in the store only when it is complete. SIGTERM stops the run cleanly.
    """
    hold_own_claim()
    is_default_state = click.get_current_context().get_parameter_source("state") is ParameterSource.DEFAULT

    def apply_options(settings: RunSettings) -> RunSettings:
        return _of_class(with_trusted_keys(settings, source), trigger)

    def load() -> RunSettings | SlotRuns:
        check_together(source)
        if source.target is not None:
            from bao_backup.cli.selection.without_document import settings_of_target

            return apply_options(settings_of_target(with_variable(source), server))
        refuse_server_options(server)
        refuse_recipients(source)
        if source.config is None:  # a manager's run: the manager checks for restores
            return apply_options(load_settings(None, source.cluster, source.secrets))
        from bao_backup.core.resolve.local import runs_of_slot
        from bao_backup.core.run.tasks import document_at

        with open_document(source.config, source.cluster) as document:
            secrets = secrets_beside(source.config, source.secrets)
            spec = document.spec.backup
            fallback_name = source.target_name if spec and source.target_name in spec.fallback_names else ""
            runs = runs_of_slot(
                document_at(document, source.target_name),
                secrets,
                lambda settings: apply_options(
                    replace(settings, trigger=Trigger.MANUAL, fallback=fallback_name)
                ),
            )
        _refuse_during_restore(runs.backups[PRIMARY], state, by_default=is_default_state)
        return runs._replace(copies={}) if source.target_name else runs

    is_standalone = source.config is not None or source.target is not None
    retry = retry_policy(RetryPolicy, wait) if wait is not None or is_standalone else None
    targets = TargetLog(failed_copies())
    if not source.target_name:
        announce_targets(targets.names, targets.results)
    with reporter_for(quiet=quiet) as reporter:
        run_result, error = run_backups(
            load,
            environment=os.environ,
            result_file=result,
            reporter=reporter,
            retry=retry,
            targets=targets,
        )
    announce(run_result)
    if error is not None:
        print_error(error, verbose=invocation.verbose)
    for expiry in run_result.expiries:
        if is_due(expiry, None, run_result.finished):
            print_message(f"warning: {expiry.describe(run_result.finished)}: {expiry.remedy}")
    _answer(run_result, output)
    return run_result.exit_code


def _of_class(settings: RunSettings, trigger: Trigger) -> RunSettings:
    """Apply --class to the settings. Without that option, a manager's run keeps its own class."""
    if trigger is Trigger.MANUAL:
        return settings
    if settings.key:
        why = "the environment of this run already sets the backup's key"
        raise ConfigurationError("use --class", why, hint="pass --config or --target, or omit --class")
    return replace(settings, trigger=trigger, kind=kind_of_trigger(trigger))


def _refuse_during_restore(settings: RunSettings, state: Path, *, by_default: bool) -> None:
    """Raise ConfigurationError while a restore into the cluster holds the lock in this state folder."""
    from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget

    restore_target = RestoreTarget(
        settings.namespace, settings.name, settings.bao.connection.addresses, by_name=True
    )
    try:
        user = _who_restores(state, lambda: RestoreLocks(state, restore_target).under_way())
    except BaoBackupError as error:
        if not by_default:
            raise
        print_message(f"warning: cannot check whether a restore into the cluster is running: {error.why}")
        return
    if user:
        doing = f"back up {settings.namespace}/{settings.name}"
        why = f"{user} is restoring the cluster"
        raise ConfigurationError(doing, why, hint="wait until the restore has finished")


def _who_restores(state: Path, ask: Callable[[], str]) -> str:
    """Call `read_lock` with a timeout. Raises ConfigurationError if the state directory hangs."""
    try:
        return within(FILE_SECONDS, ask)
    except TimeoutError as error:
        hint = "check that the disk or network share is responding"
        raise ConfigurationError(f"read the state in {state}", str(error.strerror), hint=hint) from error


def _answer(done: Result, output: str) -> None:
    """Print the result. A closed output does not change the outcome of the run."""
    try:
        if output == "json":
            print_json(done)
        elif done.succeeded:
            duration = duration_in_words(done.finished - done.started)
            write_out(f"{done.key}\n{size_in_words(done.size)} in {duration}, sha256 {done.sha256}")
    except BrokenPipeError:
        discard_output()
