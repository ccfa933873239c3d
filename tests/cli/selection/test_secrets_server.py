"""Which server and login `secrets restore` uses with a document."""

from pathlib import Path

import click
import pytest

from bao_backup.cli.selection.cluster import ClusterSelection
from bao_backup.cli.selection.secrets_server import select_secret_server
from bao_backup.cli.selection.server_options import ServerOptions
from bao_backup.core.errors.configuration import ConfigurationError

OWN, OTHER = "https://vault.test:8200", "https://other.test:8200"
TOKEN = Path("/run/admin-token")


@pytest.mark.parametrize(
    ("shell", "options", "address", "ca", "login"),
    [
        ("", ServerOptions(), OWN, "/etc/own.crt", "secrets/token/token"),
        (OTHER, ServerOptions(), OWN, "/etc/own.crt", "secrets/token/token"),
        (f"{OWN}/", ServerOptions(), OWN, "/etc/own.crt", "BAO_TOKEN"),
        (OWN, ServerOptions(token_file=TOKEN), OWN, "/etc/own.crt", "admin-token"),
        (OTHER, ServerOptions((OWN,), token_file=TOKEN), OWN, "/etc/own.crt", "admin-token"),
        (OTHER, ServerOptions((OTHER,)), OTHER, "/etc/shell.crt", "BAO_TOKEN"),
        ("", ServerOptions((OTHER,)), OTHER, "/etc/shell.crt", "BAO_TOKEN"),
        ("", ServerOptions((OWN,)), OWN, "/etc/own.crt", "BAO_TOKEN"),
        (OTHER, ServerOptions((OWN,)), OWN, "/etc/own.crt", "secrets/token/token"),
        (OWN, ServerOptions((OTHER,), token_file=TOKEN), OTHER, "/etc/shell.crt", "admin-token"),
    ],
)
def test_secrets_restore_uses_the_shells_token_only_for_the_server_it_is_meant_for(
    world, monkeypatch, capsys, shell, options, address, ca, login
):
    """BAO_TOKEN is meant for the server in BAO_ADDR or, if that is unset, for the one that an option names.

    The document's login is the last resort, and its use is announced. The document's CA is used for the
    document's server, and the shell's CA for another one.
    """
    world.spec["connection"] = {"addresses": [OWN], "caFile": "/etc/own.crt"}
    world.configure()
    for name, value in {"BAO_ADDR": shell, "BAO_TOKEN": "of-shell", "BAO_CACERT": "/etc/shell.crt"}.items():
        monkeypatch.setenv(name, value)
    with click.Context(click.Command("restore")):
        access = select_secret_server(ClusterSelection(config=world.config), options, "")
    assert (access.connection.addresses, access.connection.ca_file) == ((address,), ca)
    assert (access.token_variable or access.auth.file).endswith(login)
    printed = capsys.readouterr().err
    assert ("using the document's login" in printed) == login.startswith("secrets")
    assert ("not BAO_ADDR" in printed) == (shell == OTHER and not options.addresses)


def test_selecting_a_server_in_neither_the_document_nor_bao_addr_raises_an_error(world, monkeypatch):
    """Neither the shell's token nor the document's is meant for that server."""
    world.spec["connection"] = {"addresses": [OWN]}
    world.configure()
    monkeypatch.setenv("BAO_ADDR", OWN)
    monkeypatch.setenv("BAO_TOKEN", "of-shell")
    with click.Context(click.Command("restore")), pytest.raises(ConfigurationError, match="neither login"):
        select_secret_server(ClusterSelection(config=world.config), ServerOptions((OTHER,)), "")
