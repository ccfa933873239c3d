"""`bao-backup restore`: for people, and the executor of the Job of an OpenBaoRestore."""

from __future__ import annotations

import os
from collections.abc import Sequence
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from bao_backup.cli.commands.restore.order import JobOrder, RestoreOrder
from bao_backup.cli.invocation import Invocation
from bao_backup.cli.selection.cluster import ClusterSelection, selection_options
from bao_backup.cli.selection.command_line import check_empty, on_command_line
from bao_backup.cli.selection.encryption import encrypt_option, identity_option, warn_of_variable
from bao_backup.cli.selection.manager import ManagerSelection, load, manager_options, state_option
from bao_backup.cli.selection.server import allow_insecure_option
from bao_backup.cli.selection.waiting import retry_policy, wait_option
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.restore.settings import VARIABLE
from bao_backup.core.run.outcome import NOT_CHECKED
from bao_backup.executor.restore import RestoreOutcome, RestorePorts, run_restore
from bao_backup.flows.restore.server import RestoreRetryPolicy
from bao_backup.terminal.output import (
    discard_output,
    output_option,
    print_error,
    print_json,
    print_message,
    write_out,
)
from bao_backup.terminal.progress import reporter_for

if TYPE_CHECKING:  # a Job has no options
    from bao_backup.cli.selection.restore import RestoreChoice

EPILOG = """\b
Examples:
  bao-backup restore --config clusters.yaml --cluster default/vault --latest
  bao-backup restore --config clusters.yaml --before 2026-11-22T02:00:00Z \\
    --token-file token
  bao-backup restore --config clusters.yaml \\
    --key 5c7ad90e
  bao-backup restore --config clusters.yaml --from vault.snap \\
    --to https://new.example:8200 --force
\b
On Kubernetes, the manager restores it:
  bao-backup restore --kubernetes --cluster production/vault --latest
\b
Into new servers that are not initialised, after the cluster was lost:
  bao-backup restore --target s3://backups/team-a --latest --init \\
    --to https://vault-0:8200 --to https://vault-1:8200 --unseal-keys -
\b
Without a document, into the server of BAO_ADDR, or into another server that
is initialised and unsealed:
  bao-backup restore --target s3://backups/team-a --latest
  bao-backup restore --target s3://backups/team-a --credentials keys \\
    --latest --force --to https://new.example:8200 --ca-file ca.crt \\
    --token-file token
A server that demands a client certificate is shown that of BAO_CLIENT_CERT
and BAO_CLIENT_KEY.
\b
The login needs more permissions than the one for backups. This prints them:
  bao-backup policy server --for restore --config clusters.yaml
\b
Exit code 9 means: nobody knows whether the server has the backup. Do not
restore again. As soon as a login works, find it out:
  bao-backup restore --find-out --key KEY --former KEY_OF_BEFORE ...
"""

_DOING = "restore a backup"
#: The only options of a Job.
_OF_JOBS = {"--result", "--output", "--verbose"}


def _options(command: Any) -> Any:
    """The options of `restore`: which backup, which server, and how."""
    file = click.Path(path_type=Path, dir_okay=False)
    options = (
        click.option(
            "--key",
            metavar="KEY",
            default="",
            help="The backup with this key, last part of a key, or short id, as `list` shows it.",
        ),
        click.option("--latest", is_flag=True, help="The newest good backup."),
        click.option(
            "--before",
            metavar="TIME",
            default="",
            help="The newest good backup before TIME: 2026-11-22T02:00:00Z, 2026-11-22 (UTC), or 36h or"
            " 3d (ago).",
        ),
        click.option("--from", "file", type=file, help="The snapshot in a file, as `download` writes it."),
        click.option(
            "--to",
            metavar="URL",
            multiple=True,
            help="Another server than the document's. Repeatable, for each node of its cluster. Default"
            " without a document: BAO_ADDR.",
        ),
        click.option(
            "--ca-file", type=file, help="CA of the server, in PEM. Default: the document's, or BAO_CACERT."
        ),
        click.option("--server-name", metavar="NAME", default="", help="Server name in the certificates."),
        allow_insecure_option,
        click.option(
            "--follow-leader",
            is_flag=True,
            help="If the address is a load balancer, send the backup and the token to the address that the"
            " leader advertises.",
        ),
        click.option(
            "--token-file",
            type=file,
            help="File with the token. Default: the document's login; without a document BAO_TOKEN, or the"
            " token of `bao login`.",
        ),
        click.option(
            "--init",
            "initialize",
            is_flag=True,
            help="The servers are new: initialise the first one, restore into it, and let the others join."
            " Needs no login. Refused if any server is initialised.",
        ),
        click.option(
            "--unseal-keys",
            metavar="FILE|-",
            multiple=True,
            help="With --init: file or folder with the unseal keys from the time of the backup; - asks for"
            " them. Repeatable. Without it, the server waits for them.",
        ),
        click.option(
            "--force",
            is_flag=True,
            help="Also restore a backup with other unseal keys, which seals the server, or from a newer"
            " version. With --init, it only allows the newer version.",
        ),
        click.option(
            "--accept-other-keys",
            is_flag=True,
            help="With --force: accept that afterwards only the unseal keys from the time of the backup open"
            " the cluster.",
        ),
        click.option(
            "--no-safety-backup",
            is_flag=True,
            help="Do not back up the old data first. There is no way back then.",
        ),
        click.option(
            "--deadline",
            metavar="DURATION",
            default="",
            help="Time limit, without the time for your answer: 90m, 12h. Default: 4h.",
        ),
        wait_option,
        click.option(
            "--find-out",
            is_flag=True,
            help="Restore nothing. Compare the server's data with the backup, and say which data it has.",
        ),
        click.option(
            "--former",
            metavar="KEY",
            default="",
            help="With --find-out: the safety backup of the restore.",
        ),
        click.option(
            "--identity-secret",
            metavar="NAME",
            default="",
            help="With --kubernetes: the Secret with the identities that decrypt the backup.",
        ),
        click.option("--yes", is_flag=True, help="Do not ask."),
        click.option(
            "--expect-sha256", metavar="HEX", default="", help="Refuse a backup with another SHA-256."
        ),
        click.option(
            "--expect-version",
            metavar="VERSION",
            default="",
            help="Refuse a backup from another server version.",
        ),
        click.option(
            "--expect-cluster-id",
            metavar="ID",
            default="",
            help="Refuse a backup of a cluster with another id.",
        ),
        state_option("State directory of the manager. Its lock keeps backups and the restore apart."),
        click.option(
            "--result",
            type=file,
            envvar="BACKUP_RESULT_PATH",
            help="File that gets the result as JSON; /dev/termination-log in a Job.",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


@click.command("restore", epilog=EPILOG)
@manager_options
@selection_options
@identity_option
@encrypt_option("the safety backup in --target")
@_options
@output_option
@click.pass_obj
def restore_command(
    invocation: Invocation, /, *, source: ClusterSelection, manager: ManagerSelection | None, **given: Any
) -> int:
    """Restore a backup into a cluster. This overwrites everything in the cluster.

    The command verifies the backup, shows what it would overwrite, and asks. It backs up the old data
    first, sends the snapshot once, and waits until the outcome is known.
    """
    output, result = given["output"], given["result"]
    check_empty(_DOING, given)
    if given["former"] and given["initialize"] and not given["find_out"]:
        why = "--former names the safety backup of an earlier restore, and new servers have none"
        raise ConfigurationError(_DOING, why, hint="leave --former out; --key KEY selects the backup")
    if given["find_out"] and (given["initialize"] or given["unseal_keys"]):
        why = "--find-out restores nothing, and takes neither --init nor --unseal-keys"
        raise ConfigurationError(_DOING, why, hint="leave them out")
    if given["find_out"] or given["former"]:
        there = load("bao_backup.cli.commands.restore.find_out")
        there.find_out(source, manager, _choice(given), given, output)
        return 0
    if manager is not None:
        warn_of_variable()
        there = load("bao_backup.cli.commands.restore.on_kubernetes")
        code: int = there.restore(manager, source, _choice(given), yes=given["yes"], output=output)
        return code
    retry = invocation.restore_retry
    if _is_job():
        order: RestoreOrder = JobOrder()
        # An operator may be about to initialise the servers.
        retry = retry or RestoreRetryPolicy(uninitialized_wait=inf)
    else:
        order = _by_person(source, given)
        retry = retry or retry_policy(RestoreRetryPolicy, given["wait"])
    with order.collect_warnings():
        return _run(order, retry, result, output, verbose=invocation.verbose)


def _run(
    order: RestoreOrder, retry: RestoreRetryPolicy | None, result: Path | None, output: str, *, verbose: bool
) -> int:
    """Execute the restore, print its outcome, and return the exit code."""
    with reporter_for() as reporter:
        ended = run_restore(
            order.load,
            environment=os.environ,
            result_file=result,
            reporter=reporter,
            agree=lambda proposal, stop: order.agree(proposal, stop, reporter),
            hold=order.hold,
            ports=RestorePorts(
                retry=retry, advice=order.advice, reword=order.reword, check_keys=order.key_check(reporter)
            ),
            last=True,
        )
    for warning in (*ended.result.warnings, *order.record(ended)):
        if warning not in order.seen:
            print_message(warning if warning.startswith(NOT_CHECKED) else f"warning: {warning}")
    lines = order.ending(ended)
    if ended.error is not None:
        told = f"next: {ended.error.hint}" in lines
        print_error(ended.error, verbose=verbose, with_hint=not told)
    _answer(ended, lines, output)
    return ended.result.exit_code


def _answer(ended: RestoreOutcome, lines: Sequence[str], output: str) -> None:
    """Print the result. A closed output does not change the outcome of the restore."""
    try:
        if output == "json":
            print_json(ended.result)
        elif ended.error is None and lines:
            write_out("\n".join(lines))
            return
    except BrokenPipeError:
        discard_output()
    for line in lines:
        print_message(line)


def _is_job() -> bool:
    """Whether the environment configures the restore.

    Raises ConfigurationError if there are also options: they would be ignored, and nobody would be asked.
    """
    if not os.environ.get(VARIABLE, "").strip():
        return False
    chosen = [option for option in on_command_line().values() if option not in _OF_JOBS]
    if chosen:
        why = f"{VARIABLE} is set, and {' and '.join(chosen)} given"
        raise ConfigurationError(_DOING, why, hint=f"unset {VARIABLE}, which is for Jobs")
    return True


def _by_person(source: ClusterSelection, given: dict[str, Any]) -> RestoreOrder:
    """The order of a person. Jobs do not load these modules."""
    from bao_backup.cli.commands.restore.by_person import PersonOrder

    by_default = click.get_current_context().get_parameter_source("state") is ParameterSource.DEFAULT
    return PersonOrder(source, _choice(given), given["yes"], given["state"], not by_default)


def _choice(given: dict[str, Any]) -> RestoreChoice:
    from bao_backup.cli.selection.restore import RestoreChoice

    names = ("key", "latest", "before", "file", "to", "ca_file", "server_name", "token_file", "force")
    return RestoreChoice(
        **{name: given[name] for name in names},
        accept_other_keys=given["accept_other_keys"],
        follow_leader=given["follow_leader"],
        allow_insecure=given["allow_insecure"],
        deadline=given["deadline"],
        safety=not (given["no_safety_backup"] or given["initialize"]),
        sha256=given["expect_sha256"],
        version=given["expect_version"],
        cluster_id=given["expect_cluster_id"],
        identity_secret=given["identity_secret"],
        initialize=given["initialize"],
        unseal_keys=given["unseal_keys"],
    )
