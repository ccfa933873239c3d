"""Selects the server that `secrets restore` writes to, and the login.

A document specifies the server, as for `restore`. Its login is usually meant for backups and cannot write, so
the shell's token is preferred, but only if the shell is configured for that cluster. The shell's token must
never be sent to another server, and the document's login never to a server outside the document.
"""

import os
from contextlib import suppress
from pathlib import Path

import click
from click.core import ParameterSource

from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.restore import RestoreChoice, is_without_document, load_server_access
from bao_backup.cli.selection.server_options import (
    ServerOptions,
    require_connection,
    select_login,
)
from bao_backup.cli.selection.shell_login import share_a_server, shell_addresses, with_shell_login
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.output import print_message

_DOCUMENT_LOGIN_NOTICE = (
    "using the document's login; if that may only take backups, give --token-file FILE, "
    "or set BAO_ADDR to this server and run bao login"
)
_SHELL_IGNORED_WARNING = (
    "warning: using the document's server, not BAO_ADDR; for another server, give --to URL"
)


def select_secret_server(source: ClusterSelection, options: ServerOptions, namespace: str) -> ServerAccess:
    """Return the server and login to use: from the document, or else from the options or the shell.

    Raises ConfigurationError if there is no server or no login, or if the namespace comes from a shell that
    is configured for another cluster.
    """
    if source.config is None or is_without_document(source):
        return _access_from_shell(options)
    shell = shell_addresses()
    # A shell without an address is set up for whichever server --to names.
    shell_matches_option = bool(options.addresses) and (not shell or share_a_server(shell, options.addresses))
    if options.addresses and not _is_in_document(source, source.config, options):
        if not shell_matches_option:
            _require_token_file(options)
            _reject_shell_namespace(namespace)
        return _access_from_shell(options)  # the document says nothing about this server
    choice = RestoreChoice(
        to=options.addresses,
        ca_file=options.ca_file,
        server_name=options.server_name,
        allow_insecure=options.allow_insecure,
        token_file=options.token_file,
    )
    access = load_server_access(source, source.config, choice)
    if not (shell_matches_option or share_a_server(shell, access.connection.addresses)):
        _reject_shell_namespace(namespace)
        if shell and not options.addresses:
            print_message(_SHELL_IGNORED_WARNING)
    elif options.token_file is None:
        with suppress(ConfigurationError):  # the shell has no token
            return with_shell_login(access, shell)
    if options.token_file is None:
        print_message(_DOCUMENT_LOGIN_NOTICE)
    return access


def _access_from_shell(options: ServerOptions) -> ServerAccess:
    return select_login(require_connection(options, os.environ), options, os.environ, Path.home())


def _is_in_document(source: ClusterSelection, config: Path, options: ServerOptions) -> bool:
    """Return whether --to names a server of the document. A document for Kubernetes may name none."""
    with suppress(BaoBackupError):
        access = load_server_access(source, config, RestoreChoice(token_file=options.token_file))
        return share_a_server(options.addresses, access.connection.addresses)
    return False


def _require_token_file(options: ServerOptions) -> None:
    if options.token_file is None:
        why = "--to names neither a server of the document nor BAO_ADDR, so neither login is meant for it"
        hint = "give --token-file FILE, or set BAO_ADDR to this server and run bao login"
        raise ConfigurationError("choose a login", why, hint=hint)


def _reject_shell_namespace(namespace: str) -> None:
    """Raise ConfigurationError if the namespace was taken from BAO_NAMESPACE or VAULT_NAMESPACE.

    Call this when the shell is not configured for the selected server, so that its namespace does not apply.
    """
    source = click.get_current_context().get_parameter_source("namespace")
    if namespace and source is ParameterSource.ENVIRONMENT:
        why = f"your shell selects the namespace {namespace}, but BAO_ADDR is not a server of the document"
        raise ConfigurationError("choose the namespace", why, hint="give --namespace PATH, or / for the root")
