"""`bao-backup secrets restore`: restores secrets, policies or roles of a backup into a running server."""

from __future__ import annotations

import os
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from bao_backup.cli.commands.barrier.restore_many import RestoreOptions, restore_items
from bao_backup.cli.commands.barrier.restore_one import restore_one
from bao_backup.cli.selection.drill import binary_of, server_binary_option
from bao_backup.cli.selection.secret import find_engine, namespace_option, warner
from bao_backup.cli.selection.server import ServerOptions, require_connection, select_login, server_options
from bao_backup.cli.selection.snapshot import Opening, opening_options
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.recovery.place import place_of
from bao_backup.core.recovery.roles import is_auth
from bao_backup.flows.barrier.engines import check_named
from bao_backup.flows.recovery.one import OneRestore
from bao_backup.flows.recovery.parallel import pause_of
from bao_backup.flows.recovery.source import read_item, read_items
from bao_backup.terminal.output import output_option

EPILOG = """\b
Examples:
  bao-backup secrets restore ./vault.snap secret/app/db --unseal-keys -
  bao-backup secrets restore ./vault.snap secret/app/ --recursive \\
    --unseal-keys - --into secret/app-monday/ --dry-run
  bao-backup secrets restore ./vault.snap auth/approle/role/web \\
    --unseal-keys -
  bao-backup secrets restore --config clusters.yaml latest \\
    sys/policies/acl/app --unseal-keys keys.txt \\
    --to https://bao.example:8200 --token-file token.txt --yes
The token needs these permissions; list only with --recursive:
  KV version 2   ENGINE/data/PATH       create, read, update
                 ENGINE/metadata/PATH   create, read, update, list
  KV version 1   ENGINE/PATH            create, read, update, list
  policies       sys/policies/acl/NAME  create, read, update
                 sys/policies/acl       list
  roles          auth/METHOD/role/NAME  create, read, update, list
                 .../NAME/role-id       read, for AppRole
                 auth/METHOD/certs/NAME read, update, list
  all            sys/capabilities-self  update, as in the default policy
With a document, --to and --token-file are required: your shell may be for
another cluster.
"""


@click.command("restore", epilog=EPILOG)
@opening_options
@click.argument("what", metavar="FILE|KEY")
@click.argument("path")
@namespace_option
@click.option(
    "--version", type=click.IntRange(min=1), help="An older version. Only for engines with versions."
)
@click.option(
    "--recursive", "-r", is_flag=True, help="Restore all that is missing in the folder or engine PATH."
)
@click.option(
    "--overwrite", is_flag=True, help="Also restore changed secrets of a folder, and changed metadata."
)
@click.option(
    "--into", metavar="PATH", default="", help="Write to this path. A leading / starts at the root namespace."
)
@click.option("--dry-run", is_flag=True, help="Show what would be written, and stop.")
@server_binary_option
@server_options("--to")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@output_option
def restore_command(  # noqa: PLR0913 - its options
    *,
    opening: Opening,
    what: str,
    path: str,
    namespace: str,
    version: int | None,
    recursive: bool,
    into: str,
    server_binary: Path | None,
    server: ServerOptions,
    **flags: Any,
) -> None:
    """Restore a secret, a policy, a role or a folder of them into a running server.

    The command first shows what it will write, by names and versions. In an engine with versions it adds
    new versions, with their metadata. It never deletes, and leaves alone what somebody changes meanwhile.
    After an interruption, the same command goes on.

    Roles of AppRole, Kubernetes, JWT and certificate logins are read from a throwaway server, as `browse`
    starts it. An AppRole gets its role id back. Secret ids and passwords are not restorable.
    """
    from bao_backup.adapters.openbao.recovery.destinations import find_destination
    from bao_backup.adapters.openbao.recovery.session import Session
    from bao_backup.executor.roles import RoleOrder, prepare_roles

    if recursive and version:
        why = "--version is for one secret, and --recursive restores the current versions"
        raise ConfigurationError(f"restore {path}", why, hint="leave out one of them")
    if opening.backups.config is not None:
        _refuse_shell(server, namespace)
    access = select_login(require_connection(server, os.environ), server, os.environ, Path.home())
    with closing(Session(access)) as session, opening.open(what) as opened:
        source, keyrings, warn = opened.source, opened.unsealed.keyrings, warner(opened)
        session.pause = pause_of(source.context)
        options = RestoreOptions(server=session.address.endpoint.address, **flags)
        mount, name = find_engine(opened, namespace, path, raw=True)
        warn(f"the leader is {session.address}")
        if is_auth(mount):
            binary = binary_of(opened.named, server_binary)
            order = RoleOrder(mount, name, recursive, into, namespace, version or 0, binary)
            roles, folder = prepare_roles(source, opened.unsealed, order, session, warn)
            # As for a secret, naming one role asks for it, whatever the server has.
            options = replace(options, overwrite=options.overwrite or not recursive)
            restore_items(opened, roles, folder, options, whole_folder=recursive)
            return
        check_named(mount)
        place = place_of(mount, name, recursive=recursive, into=into, namespace=namespace)
        if recursive:
            destination = find_destination(session, place, overwrite=options.overwrite)
            restore_items(opened, read_items(source, keyrings, mount, name, warn), destination, options)
        else:
            secret, item = read_item(source, keyrings, mount, name, version or 0, place.name)
            destination = find_destination(session, place, overwrite=options.overwrite)
            restore_one(opened, secret, OneRestore(destination, item), options)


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
