"""Selects the server that `secrets restore` writes to, and the login.

A document names the server, as for `restore`. Its login is usually the backup's, which cannot write, so the
shell's token is preferred, but only if the shell is set up for that cluster: it must reach no other server.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import click
from click.core import ParameterSource

from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.restore import RestoreChoice, is_without_document, server_of_document
from bao_backup.cli.selection.server import ServerOptions, require_connection, select_connection, select_login
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.server.connection import parse_address
from bao_backup.terminal.output import print_message

_DOCUMENT_LOGIN = (
    "using the document's login; if that may only take backups, give --token-file FILE, "
    "or set BAO_ADDR to this server and run bao login"
)


def select_secret_server(source: ClusterSelection, options: ServerOptions, namespace: str) -> ServerAccess:
    """The document's server, or without a document that of the options or the shell.

    Raises ConfigurationError without a server or a login, and for the namespace of another cluster's shell.
    """
    if source.config is None or is_without_document(source):
        return _of_shell(options)
    if options.addresses and options.token_file and not _is_in_document(source, source.config, options):
        _refuse_namespace_of_shell(namespace)
        return _of_shell(options)  # the document says nothing about this server
    choice = RestoreChoice(
        to=options.addresses,
        ca_file=options.ca_file,
        server_name=options.server_name,
        allow_insecure=options.allow_insecure,
        token_file=options.token_file,
    )
    access = server_of_document(source, source.config, choice)
    if not _is_shell_for(access):
        _refuse_namespace_of_shell(namespace)
    elif options.token_file is None:
        with suppress(ConfigurationError):  # the shell has no token
            return select_login(access.connection, options, os.environ, Path.home())
    if options.token_file is None:
        print_message(_DOCUMENT_LOGIN)
    return access


def _of_shell(options: ServerOptions) -> ServerAccess:
    return select_login(require_connection(options, os.environ), options, os.environ, Path.home())


def _is_in_document(source: ClusterSelection, config: Path, options: ServerOptions) -> bool:
    """Whether --to names a server of the document. A document for Kubernetes may name none."""
    with suppress(BaoBackupError):
        written = server_of_document(source, config, RestoreChoice(token_file=options.token_file))
        return _overlap(options.addresses, written.connection.addresses)
    return False


def _is_shell_for(access: ServerAccess) -> bool:
    """Whether BAO_ADDR is one of these servers."""
    with suppress(ConfigurationError):
        return _overlap(select_connection(ServerOptions(), os.environ).addresses, access.connection.addresses)
    return False


def _overlap(some: Iterable[str], others: Iterable[str]) -> bool:
    places = {parse_address(address).place for address in others}
    return any(parse_address(address).place in places for address in some)


def _refuse_namespace_of_shell(namespace: str) -> None:
    given_as = click.get_current_context().get_parameter_source("namespace")
    if namespace and given_as is ParameterSource.ENVIRONMENT:
        why = f"your shell selects the namespace {namespace}, but BAO_ADDR is not a server of the document"
        raise ConfigurationError("choose the namespace", why, hint="give --namespace PATH, or / for the root")
