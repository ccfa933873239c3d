"""The server and the login that a person means, as OpenBao's and Vault's own tools find them."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, both

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.cli.selection.server_options import ServerOptions, select_server
from bao_backup.core.errors.configuration import ConfigurationError

URL = "https://bao-0:8200"


@pytest.mark.parametrize(
    ("environment", "options", "address", "token"),
    [
        ({"BAO_ADDR": URL, "BAO_TOKEN": "t"}, ServerOptions(), URL, "BAO_TOKEN"),
        ({"VAULT_ADDR": URL, "VAULT_TOKEN": "t"}, ServerOptions(), URL, "VAULT_TOKEN"),
        (
            {"BAO_ADDR": URL, "VAULT_ADDR": "https://other", "BAO_TOKEN": "t"},
            ServerOptions(),
            URL,
            "BAO_TOKEN",
        ),
        ({"BAO_ADDR": "https://other"}, ServerOptions(addresses=(URL,)), URL, "~/.vault-token"),
        ({"BAO_ADDR": URL, "BAO_TOKEN": "t"}, ServerOptions(token_file=Path("x")), URL, "--token-file"),
    ],
)
def test_where_it_comes_from(
    tmp_path: Path, environment: Mapping[str, str], options: ServerOptions, address: str, token: str
) -> None:
    """Options first, then OpenBao's variables, then Vault's, then the file of `bao login`."""
    (tmp_path / ".vault-token").write_text("from bao login")
    server = select_server(options, environment, tmp_path)
    assert server is not None
    assert server.settings.connection.addresses == (address,)
    assert server.sources[-1] == ("token", "(not shown)", token)


@pytest.mark.parametrize(
    ("variables", "source"),
    [({"VAULT_CAPATH": "/cas"}, "VAULT_CAPATH"), ({"BAO_CAPATH": "/x", "BAO_CACERT": "/cas"}, "BAO_CACERT")],
)
def test_a_file_of_cas_wins_over_a_folder(variables: Mapping[str, str], source: str, tmp_path: Path) -> None:
    """As with `bao`."""
    server = select_server(ServerOptions(), {"BAO_ADDR": URL, "BAO_TOKEN": "t"} | dict(variables), tmp_path)
    assert server is not None
    assert server.settings.connection.ca_file == "/cas"
    assert ("ca", "/cas", source) in server.sources


@pytest.mark.parametrize(("value", "skips"), [("true", True), ("1", True), ("0", False), ("", False)])
def test_certificates_that_nobody_verifies(value: str, skips: bool, tmp_path: Path) -> None:
    """Only if the variable of `bao` says so, and `check` shows it."""
    variables = {"BAO_ADDR": URL, "BAO_TOKEN": "t", "BAO_SKIP_VERIFY": value}
    server = select_server(ServerOptions(), variables, tmp_path)
    assert server is not None
    assert server.settings.skip_verify == skips
    assert (("accepted certificates", "any", "BAO_SKIP_VERIFY") in server.sources) == skips


def test_no_server_and_no_login(tmp_path: Path) -> None:
    """Without options and variables, there is an error."""
    assert select_server(ServerOptions(), {}, tmp_path) is None
    with pytest.raises(ConfigurationError, match="no token found"):
        select_server(ServerOptions(), {"BAO_ADDR": URL}, tmp_path)


@pytest.fixture
def shell(world: World, server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch) -> str:
    """A shell in which `bao` works. Yields the target's URL."""
    monkeypatch.setenv("BAO_ADDR", server.address)
    monkeypatch.setenv("BAO_TOKEN", server.cluster.root_token)
    return f"file://{world.target}"


def test_a_backup_in_one_line(command: Command, world: World, shell: str) -> None:
    """Without any document; the token is nowhere in the result."""
    answer = command("backup", "--target", shell, config=None)
    assert answer.code == 0
    key = answer.out.splitlines()[0]
    assert key.startswith("default/openbao/")
    assert world.files() == both(key)


def test_a_check_in_one_line(command: Command, shell: str) -> None:
    """The output shows the source of each setting."""
    answer = command("check", "--target", shell, "--cluster", "vault", config=None)
    assert answer.code == 0
    assert "from BAO_ADDR" in answer.err
    assert "token: (not shown), from BAO_TOKEN" in answer.err
    assert "the login can read sys/storage/raft/snapshot" in answer.out


def test_a_server_beside_a_document(command: Command) -> None:
    """The document names its servers."""
    assert "the document names the servers" in command("backup", "--address", URL).error_line
