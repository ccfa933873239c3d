"""Clients for the scripted server."""

from pathlib import Path

from tests.harness.certificates import Certificate

from bao_backup.adapters.openbao import HttpBao
from bao_backup.core.documents.auth import Auth, ServerAccess
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.server.auth_methods import AuthMethod
from bao_backup.core.server.nodes import Leader

TOKEN = "s.aSecretToken"
#: The credential's file name, for the methods that need just one file.
FILES = {AuthMethod.TOKEN: "token", AuthMethod.JWT: "jwt", AuthMethod.KUBERNETES: "jwt"}


def settings_for(
    *addresses: str,
    folder: Path,
    method: AuthMethod = AuthMethod.TOKEN,
    ca_file: str = "",
    certificate: Certificate | None = None,
    server_name: str = "",
    connect_seconds: float = 60.0,
    stall_seconds: float = 60.0,
) -> ServerAccess:
    """Return access settings that read their credentials from the files in `folder`."""
    auth = Auth(method=method, role="backup", file=str(folder / FILES.get(method, "")))
    return ServerAccess(
        connection=ConnectionSpec(
            addresses=addresses,
            allow_insecure=True,
            ca_file=ca_file,
            client_cert_file=str(certificate.certificate) if certificate else "",
            client_key_file=str(certificate.key) if certificate else "",
            server_name=server_name,
        ),
        auth=auth,
        connect_seconds=connect_seconds,
        stall_seconds=stall_seconds,
    )


def no_pause(_seconds: float, _why: str) -> None:
    """Handle a rate limit by retrying at once."""


def logged_in(url: str, folder: Path, stall_seconds: float = 60.0) -> tuple[HttpBao, Leader]:
    """Return a client that is logged in with a token, and the leader that it talks to."""
    (folder / "token").write_text(TOKEN, encoding="utf-8")
    bao = HttpBao(settings_for(url, folder=folder, stall_seconds=stall_seconds))
    bao.set_rate_limit_handler(no_pause)
    leader = Leader(address=url)
    bao.login(leader)
    return bao, leader
