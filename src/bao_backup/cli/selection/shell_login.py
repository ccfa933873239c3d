"""Finds the login of the user's shell, for a command that has its servers from a document or from options.

The shell's token must never be sent to another cluster than that of BAO_ADDR.
"""

import os
from collections.abc import Iterable, Sequence
from pathlib import Path

from msgspec.structs import replace

from bao_backup.cli.selection.server_options import ServerOptions, select_connection, select_login
from bao_backup.core.documents.auth import ServerAccess
from bao_backup.core.server.connection import parse_address


def shell_addresses() -> tuple[str, ...]:
    """Return the address in BAO_ADDR or VAULT_ADDR, if one is set. Raises ConfigurationError."""
    if not any(os.environ.get(name) for name in ("BAO_ADDR", "VAULT_ADDR")):
        return ()
    return tuple(select_connection(ServerOptions(), os.environ).addresses)


def share_a_server(addresses: Iterable[str], others: Iterable[str]) -> bool:
    """Return whether the two lists of addresses have a server in common."""
    servers = {parse_address(address).canonical for address in others}
    return any(parse_address(address).canonical in servers for address in addresses)


def with_shell_login(access: ServerAccess, shell: Sequence[str]) -> ServerAccess:
    """Return `access` with the shell's token as its login. `shell` is the result of `shell_addresses`.

    Raises ConfigurationError if the shell has no token.
    """
    certificate, key = access.client_certificate
    # A token helper is asked for the token of the first address.
    addresses = sorted(access.connection.addresses, key=lambda address: not share_a_server([address], shell))
    connection = replace(
        access.connection, addresses=tuple(addresses), client_cert_file=certificate, client_key_file=key
    )
    login = select_login(connection, ServerOptions(), os.environ, Path.home())
    return replace(login, standby_hint=access.standby_hint)
