"""`bao-backup restore`, which users run directly, and the Job of an OpenBaoRestore runs as its executor."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec
from click.core import ParameterSource

from bao_backup.cli.commands.restore.request import JobRestoreRequest, RestoreRequest
from bao_backup.cli.invocation import Invocation
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.encryption import encrypt_option, identity_option, warn_if_encrypt_to_ignored
from bao_backup.cli.selection.explicit_options import explicit_option_names, reject_empty_options
from bao_backup.cli.selection.manager import (
    ManagerSelection,
    import_with_operator_extra,
    manager_options,
    state_option,
)
from bao_backup.cli.selection.server_options import allow_insecure_option
from bao_backup.cli.selection.timeouts import retry_policy_from_wait, wait_option
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.dry_run import build_restore_plan
from bao_backup.core.restore.settings import RESTORE_CONFIG_VARIABLE
from bao_backup.core.run.outcome import NOT_CHECKED_PREFIX
from bao_backup.executor.restore import RestoreOutcome, RestorePorts, run_restore
from bao_backup.flows.restore.session import RestoreRetryPolicy
from bao_backup.terminal.output import (
    output_option,
    print_error,
    print_json,
    print_lines,
    print_message,
    write_out,
)
from bao_backup.terminal.progress import create_reporter
from bao_backup.terminal.reporter import BriefReporter

if TYPE_CHECKING:  # a Job has no options
    from bao_backup.cli.selection.restore import RestoreChoice

EPILOG = """\b
Examples:
  bao-backup restore --config clusters.yaml latest --dry-run
  bao-backup restore --config clusters.yaml --cluster default/vault 5c7ad90e
  bao-backup restore --config clusters.yaml --before 2026-11-22T02:00:00Z
  bao-backup restore --kubernetes --cluster production/vault latest
\b
Without a document, into the server at BAO_ADDR:
  bao-backup restore --target s3://backups --cluster default/vault latest
Into an unsealed server whose data you do not need, such as staging. A safety
backup would go into the target, and make the restore pin backups there:
  bao-backup restore --target s3://backups --cluster default/vault latest \\
    --credentials keys --force --to https://staging.example:8200 \\
    --ca-file ca.crt --token-file token --no-safety-backup
If the server requires a client certificate, set BAO_CLIENT_CERT and
BAO_CLIENT_KEY.
\b
Into new, uninitialised servers, after the cluster was lost:
  bao-backup restore --target s3://backups --cluster default/vault latest \\
    --init --to https://vault-0:8200 --to https://vault-1:8200 --unseal-keys -
\b
The document's login usually may not restore. If you confirm at a terminal and
BAO_ADDR is that server, your shell's login is used instead. With --yes, give
--token-file. To print the commands that create a login for restores:
  bao-backup policy server --for restore --config clusters.yaml
\b
Exit code 9 means that the outcome is unknown. Do not restore again. As soon
as you can log in, check which data the server has:
  bao-backup restore --find-out --key KEY --former SAFETY_BACKUP ...
"""

_DOING = "restore a backup"
#: The only options of a Job.
_JOB_OPTIONS = {"--result", "--output", "--verbose"}


def _restore_options(command: Any) -> Any:
    """Add the options of `restore` to a click command."""
    file = click.Path(path_type=Path, dir_okay=False)
    options = (
        click.option(
            "--key",
            metavar="KEY",
            default="",
            help="Restore the backup with this ID or key, as `list` shows it.",
        ),
        click.option("--latest", is_flag=True, help="Restore the newest good backup."),
        click.option(
            "--before",
            metavar="TIME",
            default="",
            help="Restore the newest good backup before TIME. TIME is 2026-11-22T02:00:00Z, 2026-11-22"
            " (UTC), or an age such as 36h or 3d.",
        ),
        click.option("--from", "file", type=file, help="Restore the snapshot in this file."),
        click.option("--dry-run", is_flag=True, help="Run all checks and show the plan, but change nothing."),
        click.option(
            "--to",
            metavar="URL",
            multiple=True,
            help="Restore into this server; repeat it for each node. Default: the document's, or BAO_ADDR.",
        ),
        click.option(
            "--ca-file", type=file, help="The server's CA, in PEM. Default: the document's, or BAO_CACERT."
        ),
        click.option(
            "--server-name", metavar="NAME", default="", help="Name to expect in the server's certificate."
        ),
        allow_insecure_option,
        click.option(
            "--follow-leader",
            is_flag=True,
            help="Behind a load balancer, send the backup and the token to the leader's advertised address.",
        ),
        click.option(
            "--token-file",
            type=file,
            help="File with the token. Default: the document's login if it may restore, or else BAO_TOKEN"
            " or the token of `bao login`.",
        ),
        click.option(
            "--init",
            "initialize",
            is_flag=True,
            help="Initialise the first of a set of new servers, restore into it, and join the others. Needs"
            " no login, and fails if any server is already initialised.",
        ),
        click.option(
            "--unseal-keys",
            metavar="FILE|-",
            multiple=True,
            help="With --init: unseal the servers with the backup's keys from this file or folder, or - to"
            " enter them. Repeatable.",
        ),
        click.option(
            "--force",
            is_flag=True,
            help="Accept a backup from a newer version, or with other unseal keys, which seals the server."
            " With --init, only the version matters.",
        ),
        click.option(
            "--accept-other-keys",
            is_flag=True,
            help="With --force: accept that only the backup's unseal keys will unseal the cluster.",
        ),
        click.option(
            "--no-safety-backup",
            is_flag=True,
            help="Skip the safety backup. The restore cannot be undone then.",
        ),
        click.option(
            "--deadline",
            metavar="DURATION",
            default="",
            help="Time limit such as 90m, not counting the confirmation prompt. Default: 4h.",
        ),
        wait_option,
        click.option(
            "--find-out",
            is_flag=True,
            help="Only check whether the server has the backup's data.",
        ),
        click.option(
            "--former",
            metavar="KEY",
            default="",
            help="With --find-out: also compare with this safety backup.",
        ),
        click.option(
            "--identity-secret",
            metavar="NAME",
            default="",
            help="With --kubernetes: the Secret with the identities that decrypt the backup.",
        ),
        click.option("--yes", is_flag=True, help="Do not ask for confirmation."),
        click.option(
            "--expect-sha256", metavar="HEX", default="", help="Fail unless the backup has this SHA-256."
        ),
        click.option(
            "--expect-version",
            metavar="VERSION",
            default="",
            help="Fail unless the backup is from this server version.",
        ),
        click.option(
            "--expect-cluster-id",
            metavar="ID",
            default="",
            help="Fail unless the backup is from the cluster with this ID.",
        ),
        state_option("State directory of the manager, whose backups are paused during the restore."),
        click.option(
            "--result",
            type=file,
            envvar="BACKUP_RESULT_PATH",
            help="Write the result to this file as JSON; /dev/termination-log in a Job.",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


@click.command("restore", epilog=EPILOG, options_metavar="[OPTIONS] [BACKUP]")
@manager_options
@selection_options
@identity_option
@encrypt_option("the safety backup in --target")
@_restore_options
@output_option
@click.pass_obj
def restore_command(
    invocation: Invocation, /, *, source: ClusterSelection, manager: ManagerSelection | None, **options: Any
) -> int:
    """Restore BACKUP (an ID, a key, a file, or latest). This overwrites everything in the cluster.

    The command verifies the backup, asks for confirmation, and takes a safety backup of the current data
    first.
    """
    output = options["output"]
    result_file = options["result"]
    dry_run = options["dry_run"]
    reject_empty_options(_DOING, options)
    if options["former"] and options["initialize"] and not options["find_out"]:
        why = "--former names the safety backup of an earlier restore, and new servers have none"
        raise ConfigurationError(_DOING, why, hint="remove --former, and select the backup with --key")
    if options["find_out"] and (options["initialize"] or options["unseal_keys"]):
        why = "--find-out restores nothing, and takes neither --init nor --unseal-keys"
        raise ConfigurationError(_DOING, why, hint="remove those options")
    if dry_run and result_file is not None and manager is None:
        why = "a dry run writes nothing, not even the file of --result"
        raise ConfigurationError(_DOING, why, hint="use --output json instead")
    if options["find_out"] or options["former"]:
        module = import_with_operator_extra("bao_backup.cli.commands.restore.find_out")
        module.find_out(source, manager, _build_choice(options), options, output)
        return 0
    if manager is not None:
        warn_if_encrypt_to_ignored()
        module = import_with_operator_extra("bao_backup.cli.commands.restore.on_kubernetes")
        code: int = module.restore(
            manager, source, _build_choice(options), yes=options["yes"], dry_run=dry_run, output=output
        )
        return code
    if _is_job(dry_run=dry_run):
        request: RestoreRequest = JobRestoreRequest()
        retry = RestoreRetryPolicy()
    else:
        request = _interactive_request(source, options, verbose=invocation.verbose)
        retry = retry_policy_from_wait(RestoreRetryPolicy, options["wait"])
    with request.collect_warnings():
        return _run(request, retry, result_file, output, verbose=invocation.verbose)


def _run(
    request: RestoreRequest,
    retry: RestoreRetryPolicy,
    result_file: Path | None,
    output: str,
    *,
    verbose: bool,
) -> int:
    """Execute the restore, print its outcome, and return the exit code."""
    with create_reporter() as reporter:
        outcome = run_restore(
            request.load_settings,
            environment=os.environ,
            result_file=result_file,
            reporter=reporter if request.verbose else BriefReporter(reporter),
            confirm=lambda proposal, stop: request.confirm(proposal, stop, reporter),
            hold=request.hold_lock,
            ports=RestorePorts(
                retry=retry,
                hints=request.hints,
                reword=request.reword,
                check_keys=request.key_checker(reporter),
            ),
            exits_after=True,
            dry_run=request.dry_run,
        )
    for warning in (*outcome.result.warnings, *request.record_warnings(outcome)):
        if warning not in request.shown_warnings:
            print_message(warning if warning.startswith(NOT_CHECKED_PREFIX) else f"warning: {warning}")
    lines = [one_line(outcome.result.message)] if outcome.plan else request.summary_lines(outcome)
    error = outcome.error
    if error is not None and outcome.restored is None:
        print_error(error, verbose=verbose, with_hint=f"next: {error.hint}" not in lines)
    _print_outcome(outcome, lines, output, dry_run=request.dry_run)
    if error is not None and outcome.restored is not None:  # the last line must not read as a success
        print_error(error, verbose=verbose)
    return outcome.result.exit_code


def _print_outcome(outcome: RestoreOutcome, lines: Sequence[str], output: str, *, dry_run: bool) -> None:
    if output == "json" and dry_run:
        plan = build_restore_plan(outcome.plan) if outcome.plan else None
        print_json({"dryRun": True, **msgspec.to_builtins(outcome.result), "plan": plan})
    elif output == "json":
        print_json(outcome.result)
    elif (outcome.error is None or outcome.restored) and lines:
        write_out("\n".join(lines))
        return
    for line in lines:
        print_lines(line)


def _is_job(*, dry_run: bool) -> bool:
    """Whether the command runs as the Job of an OpenBaoRestore, with its settings in RESTORE_CONFIG.

    Raises ConfigurationError if there are also options, because a Job would ignore them and restore without
    asking for confirmation.
    """
    if not os.environ.get(RESTORE_CONFIG_VARIABLE, "").strip():
        return False
    ignored = [option for option in explicit_option_names().values() if option not in _JOB_OPTIONS]
    if ignored or dry_run:  # an environment variable can also request a dry run
        why = f"{RESTORE_CONFIG_VARIABLE} is set, so {' and '.join(ignored) or '--dry-run'} would be ignored"
        raise ConfigurationError(_DOING, why, hint=f"unset {RESTORE_CONFIG_VARIABLE}, which is for Jobs")
    return True


def _interactive_request(
    source: ClusterSelection, options: dict[str, Any], *, verbose: bool
) -> RestoreRequest:
    """Build the request from command-line options. Imports lazily, since Jobs do not need it."""
    from bao_backup.cli.commands.restore.interactive import InteractiveRestoreRequest

    state_is_default = click.get_current_context().get_parameter_source("state") is ParameterSource.DEFAULT
    return InteractiveRestoreRequest(
        source,
        _build_choice(options),
        options["yes"],
        options["state"],
        not state_is_default,
        dry_run=options["dry_run"],
        verbose=verbose,
    )


def _build_choice(options: dict[str, Any]) -> RestoreChoice:
    from bao_backup.cli.selection.restore import RestoreChoice

    names = ("key", "latest", "before", "file", "to", "ca_file", "server_name", "token_file", "force")
    return RestoreChoice(
        **{name: options[name] for name in names},
        accept_other_keys=options["accept_other_keys"],
        follow_leader=options["follow_leader"],
        allow_insecure=options["allow_insecure"],
        deadline=options["deadline"],
        safety=not (options["no_safety_backup"] or options["initialize"]),
        sha256=options["expect_sha256"],
        version=options["expect_version"],
        cluster_id=options["expect_cluster_id"],
        identity_secret=options["identity_secret"],
        initialize=options["initialize"],
        unseal_keys=options["unseal_keys"],
    )
