"""`Server`: the addresses of a cluster and its login, as the API's callers specify them."""

from dataclasses import dataclass
from pathlib import Path

from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.connection import parse_address
from bao_backup.core.server.nodes import StandbyHint
from bao_backup.host.file_names import absolute_unless_secret


@dataclass(frozen=True)
class Server:
    """The servers of one cluster, and the token to log in with."""

    #: URLs, such as "https://vault-0.example:8200".
    addresses: tuple[str, ...]
    #: The file with the token. None: the variable BAO_TOKEN has it.
    token_file: Path | None = None
    #: The CA to trust, in PEM. None: the system's.
    ca_file: Path | None = None
    #: The name in the certificates. "": the host of the address.
    server_name: str = ""
    #: The files with a client certificate and its key, in PEM, for servers that demand one.
    client_certificate: tuple[Path, Path] | None = None


def build_server_access(server: Server) -> ServerAccess:
    """Convert the API's `Server` into run settings. Raises ConfigurationError for an invalid address."""
    for address in server.addresses:
        parse_address(address)
    auth = Auth(
        method=AuthMethod.TOKEN,
        file="" if server.token_file is None else absolute_unless_secret(server.token_file),
    )
    certificate = key = ""
    if server.client_certificate:
        certificate, key = map(absolute_unless_secret, server.client_certificate)
    return ServerAccess(
        connection=ConnectionSpec(
            addresses=server.addresses,
            ca_file="" if server.ca_file is None else absolute_unless_secret(server.ca_file),
            server_name=server.server_name,
            client_cert_file=certificate,
            client_key_file=key,
        ),
        auth=auth,
        token_variable="BAO_TOKEN" if server.token_file is None else "",
        login_source="BAO_TOKEN" if server.token_file is None else "Server.token_file",
        standby_hint=StandbyHint(before="add the leader's address, ", after=", to Server.addresses"),
    )
