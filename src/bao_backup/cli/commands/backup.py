"""`bao-backup backup`: executes one backup."""

import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource
from msgspec.structs import replace

from bao_backup.cli.invocation import Invocation
from bao_backup.cli.notifications import (
    audience_reader,
    failed_copies_reader,
    record_run_result,
    record_run_targets,
    report_safe_findings,
    with_notifications,
)
from bao_backup.cli.selection.backups import class_option
from bao_backup.cli.selection.cluster import (
    ClusterSelection,
    check_option_conflicts,
    load_settings,
    open_document,
    resolve_secrets_folder,
    selection_options,
    with_trusted_keys,
)
from bao_backup.cli.selection.encryption import encrypt_option, reject_encrypt_to, with_environment_recipients
from bao_backup.cli.selection.manager import state_option
from bao_backup.cli.selection.safe import check_safe
from bao_backup.cli.selection.server_options import ServerOptions, reject_server_options, server_options
from bao_backup.cli.selection.timeouts import retry_policy_from_wait, wait_option
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.encryption_requests import find_variable_request, require_requested_encryption
from bao_backup.core.documents.secondary_targets import PRIMARY
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.formatting import format_size, humanize_duration
from bao_backup.core.run.outcome import Result
from bao_backup.core.run.request import kind_for_trigger
from bao_backup.core.run.settings import RunSettings
from bao_backup.core.schedule.credential_expiry import is_warning_due
from bao_backup.executor.backup import hold_run_claim
from bao_backup.executor.targets.backup import TargetLog, run_backups
from bao_backup.flows.backup.run import RetryPolicy
from bao_backup.host.blocking import SMALL_FILE_TIMEOUT, call_with_timeout
from bao_backup.terminal.output import (
    output_option,
    print_error,
    print_json,
    print_message,
    quiet_option,
    result_option,
    write_out,
)
from bao_backup.terminal.progress import create_reporter

if TYPE_CHECKING:
    from bao_backup.core.resolve.local import SlotRuns
    from bao_backup.core.schedule.cron import Schedule

EPILOG = """\b
Examples:
  bao-backup backup --config clusters.yaml
  bao-backup backup --target s3://backups/team-a --cluster default/vault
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
@with_notifications("backup")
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
    hold_run_claim()
    is_default_state = click.get_current_context().get_parameter_source("state") is ParameterSource.DEFAULT
    schedule: Schedule | None = None
    cluster: str | None = None

    def apply_options(settings: RunSettings) -> RunSettings:
        return _apply_class(with_trusted_keys(settings, source), trigger)

    def load() -> RunSettings | SlotRuns:
        nonlocal schedule, cluster
        check_option_conflicts(source)
        if source.target is not None:
            from bao_backup.cli.selection.without_document import settings_from_options

            return apply_options(settings_from_options(with_environment_recipients(source), server))
        reject_server_options(server)
        reject_encrypt_to(source)
        if source.config is None:  # a manager's run: the manager checks for restores
            settings = load_settings(None, source.cluster, source.secrets)
            require_requested_encryption(settings.target, find_variable_request(os.environ))
            return apply_options(settings)
        from bao_backup.core.resolve.local import plan_slot_runs
        from bao_backup.core.run.tasks import document_for_target

        with open_document(source.config, source.cluster) as document:
            secrets = resolve_secrets_folder(source.config, source.secrets)
            spec = document.spec.backup
            fallback_name = source.target_name if spec and source.target_name in spec.fallback_names else ""
            runs = plan_slot_runs(
                document_for_target(document, source.target_name),
                secrets,
                lambda settings: apply_options(
                    replace(settings, trigger=Trigger.MANUAL, fallback=fallback_name)
                ),
            )
            schedule = document.schedule
            cluster = f"{document.metadata.namespace}/{document.metadata.name}"
            require_requested_encryption(runs.backups[PRIMARY].target, document.warnings)
        require_requested_encryption(runs.backups[PRIMARY].target, find_variable_request(os.environ))
        _refuse_during_restore(runs.backups[PRIMARY], state, is_default_state=is_default_state)
        return runs._replace(copies={}) if source.target_name else runs

    is_standalone = source.config is not None or source.target is not None
    retry = retry_policy_from_wait(RetryPolicy, wait) if wait is not None or is_standalone else None
    targets = TargetLog(failed_copies_reader(), audience_reader())
    if not source.target_name:
        record_run_targets(targets.names, targets.results)
    with create_reporter(quiet=quiet) as reporter:
        run_result, error = run_backups(
            load,
            environment=os.environ,
            result_file=result,
            reporter=reporter,
            retry=retry,
            targets=targets,
            target_name=source.target_name,
            is_standalone=is_standalone,
        )
    record_run_result(run_result, schedule)
    report_safe_findings(check_safe(source, cluster))
    if error is not None:
        print_error(error, verbose=invocation.verbose)
    for expiry in run_result.expiries:
        if is_warning_due(expiry, schedule, run_result.finished):
            print_message(f"warning: {expiry.describe(run_result.finished)}: {expiry.remedy}")
    _print_backup_result(run_result, output)
    return run_result.exit_code


def _apply_class(settings: RunSettings, trigger: Trigger) -> RunSettings:
    """Return the settings with the backup class of --class, which arrives as `trigger`.

    `Trigger.MANUAL` is the option's default and changes nothing, so a manager's run keeps its own class.
    """
    if trigger is Trigger.MANUAL:
        return settings
    if settings.key:
        why = "the environment of this run already sets the backup's key"
        raise ConfigurationError("use --class", why, hint="pass --config or --target, or omit --class")
    return replace(settings, trigger=trigger, kind=kind_for_trigger(trigger))


def _refuse_during_restore(settings: RunSettings, state: Path, *, is_default_state: bool) -> None:
    """Raise ConfigurationError while a restore into the cluster holds the lock in the `state` folder.

    If the lock cannot be read, that is only a warning for the default folder, but an error for a folder that
    the user chose.
    """
    from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget

    restore_target = RestoreTarget(
        settings.namespace, settings.name, settings.bao.connection.addresses, match_by_name=True
    )
    try:
        user = _find_restoring_user(
            state, lambda: RestoreLocks(state, restore_target).describe_active_restore()
        )
    except BaoBackupError as error:
        if not is_default_state:
            raise
        print_message(f"warning: cannot check whether a restore into the cluster is running: {error.why}")
        return
    if user:
        doing = f"back up {settings.namespace}/{settings.name}"
        why = f"{user} is restoring the cluster"
        raise ConfigurationError(doing, why, hint="wait until the restore has finished")


def _find_restoring_user(state: Path, read_lock: Callable[[], str]) -> str:
    """Return who is restoring the cluster, or "" if nobody is, by calling `read_lock` with a timeout.

    Raises ConfigurationError if the state directory does not respond.
    """
    try:
        return call_with_timeout(SMALL_FILE_TIMEOUT, read_lock)
    except TimeoutError as error:
        hint = "check that the disk or network share is responding"
        raise ConfigurationError(f"read the state in {state}", str(error.strerror), hint=hint) from error


def _print_backup_result(result: Result, output: str) -> None:
    if output == "json":
        print_json(result)
    elif result.succeeded:
        duration = humanize_duration(result.finished - result.started)
        write_out(f"{result.key}\n{format_size(result.size)} in {duration}, sha256 {result.sha256}")
