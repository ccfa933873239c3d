"""`init --production --update-safe`: shows what differs, asks once, and has the safe updated."""

import os
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import click
from click.core import ParameterSource

from bao_backup.adapters.openbao.login import read_token
from bao_backup.cli.commands.init.production import check_name, confirm_plan
from bao_backup.cli.commands.init.production_options import ProductionOptions
from bao_backup.cli.commands.init.prompts import Prompter
from bao_backup.cli.selection.explicit_options import explicit_option_names
from bao_backup.cli.selection.server_options import ServerOptions, select_login
from bao_backup.core import shell
from bao_backup.core.errors.base import PartialSuccessError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.setup import layout
from bao_backup.core.setup.addresses import missing_from
from bao_backup.executor.setup.cluster import find_cluster
from bao_backup.executor.setup.host_files import HostFiles, read_host_files
from bao_backup.executor.setup.record import write_record
from bao_backup.executor.setup.safe import check_apart
from bao_backup.executor.setup.update import Update, apply_update, plan_update, read_own_recipient
from bao_backup.terminal.output import print_message, print_warnings, write_data

#: The host's files take the place of all other options.
_USED_OPTIONS = frozenset(
    (
        *("production", "update_safe", "file", "safe", "token_file", "role_prefix"),
        *("accept_other_addresses", "non_interactive", "verbose"),
    )
)


def update_safe(prompter: Prompter, file: Path, server: ServerOptions, options: ProductionOptions) -> None:
    """Run the command. It prints the safe's path only if it changed something."""
    explicit = explicit_option_names()
    if ignored := [option for name, option in explicit.items() if name not in _USED_OPTIONS]:
        print_message(f"the update goes by the host's files, not by {', '.join(ignored)}")
    check_name(options.role_prefix, "--role-prefix")
    host = read_host_files(Path(os.path.abspath(file)))
    answer = prompter.read_text("Folder of the safe", options.safe, "--safe")
    safe = Path(os.path.abspath(os.path.expanduser(answer)))
    check_apart(safe, host.file.parent / layout.SECRETS, "the folder of the Secrets")
    read_own_recipient(safe, host)  # before the token is sent anywhere
    token = read_token(select_login(host.connection, server, os.environ, Path.home())).value
    cluster = find_cluster(host.connection, token, only_nodes=True)
    source = click.get_current_context().get_parameter_source("role_prefix")
    role_prefix = None if source is ParameterSource.DEFAULT else options.role_prefix
    update = plan_update(safe, host, cluster, role_prefix, datetime.now(UTC))
    if update.is_empty:
        print_message(f"the safe of {host.name} is up to date, so nothing was changed")
        print_warnings(_warnings(update, host))
    else:
        print_message(f"To update the safe of {host.name}, this will:")
        for change in _changes(update):
            print_message(f"  {change}")
        print_warnings(_warnings(update, host))
        confirm_plan(prompter, update.other_addresses, options, layout.UPDATE_ACTION)
        _report(update, host, apply_update(update, datetime.now(UTC)))
    print_message(f"Move the safe, {safe}, off this machine, in place of every older copy.")
    try:
        write_record(safe, host.file)
    except ConfigurationError as error:
        why = f"the safe is up to date, but the host cannot notice when that changes: {error.summary}"
        hint = "run the command again as a user who may write beside the document"
        raise PartialSuccessError("record the safe on this host", why, hint=hint) from error


def _changes(update: Update) -> Iterator[str]:
    for name in update.written:
        yield f"- {'replace' if os.path.exists(update.safe / name) else 'add'} {name}"
        yield from (f"    {difference}" for difference in update.differences.get(name, ()))
    yield from (f"- remove {name}" for name in update.removed)
    yield from (f"- {change.description}" for change in update.server_changes)
    if update.new_login:
        yield f"- save a new login of {update.new_login.name}, since the safe has none that works"


def _warnings(update: Update, host: HostFiles) -> Iterator[str]:
    yield from update.cluster.left_out
    if update.cluster.left_out:
        yield (
            f"after each update, remove any load balancer from SERVERS in the safe's {layout.SAFE_PAGE},"
            " and add the missing nodes: a restore needs each node's own address"
        )
    if unlisted := missing_from(host.connection.addresses, update.cluster.connection.addresses):
        yield f"the host's document does not list {', '.join(unlisted)}: the safe's commands do"
    if update.lacking:
        needs = ", ".join(update.lacking)
        yield (
            f"the document also needs {needs}, which the safe lacks: a new host must get that elsewhere,"
            " except for a signing key, which you replace with a new one"
        )
    if update.other_addresses:
        yield "the safe names none of the document's servers: a copy of production must never get its safe"


def _report(update: Update, host: HostFiles, former: Path | None) -> None:
    write_data(str(update.safe))
    if former:
        print_message(f"The former files are in {former}.")
    if update.renews_login:
        print_message("Take a backup now, since restoring an earlier one erases the safe's login:")
        print_message(f"  bao-backup backup --config {shell.quote(str(host.file))}")
