"""`bao-backup secrets restore`: restores one secret of a backup into a running server."""

from __future__ import annotations

import os
from pathlib import Path

import click
from click.core import ParameterSource

from bao_backup.cli.selection.secret import find_engine, namespace_option
from bao_backup.cli.selection.server import ServerOptions, require_connection, select_login, server_options
from bao_backup.cli.selection.snapshot import Opening, opening_options
from bao_backup.core.barrier.kv import Secret
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.flows.barrier.secrets import read_secret
from bao_backup.flows.cancellation import Cancellation
from bao_backup.terminal.confirm import ask, is_terminal
from bao_backup.terminal.output import print_message, write_out
from bao_backup.wiring import stopped_by_signals

EPILOG = """\b
Examples:
  bao-backup secrets restore ./vault.snap secret/app/db --unseal-keys -
  bao-backup secrets restore --config clusters.yaml latest secret/app/db \\
    --unseal-keys keys.txt --version 3 --to https://bao.example:8200 \\
    --token-file token.txt --yes
The token must be allowed to read and write the secret. With a document,
--to and --token-file are required: your shell may be for another cluster.
"""


@click.command("restore", epilog=EPILOG)
@opening_options
@click.argument("what", metavar="FILE|KEY")
@click.argument("path")
@namespace_option
@click.option(
    "--version", type=click.IntRange(min=1), help="An older version. Only for engines with versions."
)
@server_options("--to")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
def restore_command(
    *,
    opening: Opening,
    what: str,
    path: str,
    namespace: str,
    version: int | None,
    server: ServerOptions,
    yes: bool,
) -> None:
    """Restore the secret at PATH into a running server, at the same path.

    The command first shows the present secret, by names and versions. In an engine with versions, it adds a
    new version, unless somebody else has changed the secret.
    """
    from bao_backup.adapters.openbao.secrets import HttpSecrets

    if opening.backups.config is not None:
        _refuse_shell(server, namespace)
    engines = HttpSecrets(
        select_login(require_connection(server, os.environ), server, os.environ, Path.home())
    )
    with opening.open(what) as opened:
        mount, name = find_engine(opened, namespace, path)
        secret = read_secret(opened.source, opened.unsealed.keyrings, mount, name, version or 0)
    engine = engines.find_engine(mount, name)
    there = engines.find_version(engine, name)
    print_message(f"the leader is {engines.address}")
    path = namespace + path
    _show(path, secret, there, versioned=engine.version == 2)
    with stopped_by_signals() as stop:
        _confirm(path, stop, yes=yes)
    engines.write(engine, name, secret.data, there)
    write_out(f"{path} is restored")


def _refuse_shell(server: ServerOptions, namespace: str) -> None:
    """Raise ConfigurationError unless options say where the secret goes: the shell may be wrong."""
    by_variable = click.get_current_context().get_parameter_source("namespace") is ParameterSource.ENVIRONMENT
    given = {
        "--to URL": server.addresses,
        "--token-file FILE": server.token_file,
        "--namespace PATH": not (namespace and by_variable),
    }
    if missing := [option for option, value in given.items() if not value]:
        why = "with a document, the server, login and namespace of the shell do not count"
        raise ConfigurationError("find the server", why, hint=f"give {' and '.join(missing)}")


def _show(path: str, secret: Secret, there: int, *, versioned: bool) -> None:
    """Print which secret replaces which. Prints only names."""
    of = f"version {secret.state.version} of {secret.state.created_time}" if secret.state else "the value"
    print_message(f"from the backup: {of}, with the fields {', '.join(sorted(secret.data)) or 'none'}")
    if not there:
        print_message(f"at the server: there is no {path}")
    elif versioned:
        print_message(f"at the server: version {there}, which stays as an older version")
    else:
        print_message(f"at the server: there is a {path}, which is overwritten")


def _confirm(path: str, stop: Cancellation, *, yes: bool) -> None:
    doing = f"restore {path}"
    if yes:
        return
    if not is_terminal():
        raise ConfigurationError(doing, "there is no terminal to ask for confirmation", hint="use --yes")
    if not ask("Write it? (yes/no)", {"yes", "y"}, stop):
        raise ConfigurationError(doing, "it was not confirmed", hint="nothing was written")
