"""The server and the login are found in the same way as by OpenBao's and Vault's own tools."""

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
def test_server_and_token_come_from_options_then_variables_then_the_token_file(
    tmp_path: Path, environment: Mapping[str, str], options: ServerOptions, address: str, token: str
) -> None:
    """BAO_ADDR takes precedence over VAULT_ADDR. The token file is the one that `bao login` writes."""
    (tmp_path / ".vault-token").write_text("from bao login")
    server = select_server(options, environment, tmp_path)
    assert server is not None
    assert server.settings.connection.addresses == (address,)
    assert server.sources[-1] == ("token", "(not shown)", token)


@pytest.mark.parametrize(
    ("variables", "source"),
    [({"VAULT_CAPATH": "/cas"}, "VAULT_CAPATH"), ({"BAO_CAPATH": "/x", "BAO_CACERT": "/cas"}, "BAO_CACERT")],
)
def test_the_capath_variable_is_used_unless_cacert_is_set(
    variables: Mapping[str, str], source: str, tmp_path: Path
) -> None:
    """`bao` has the same precedence."""
    server = select_server(ServerOptions(), {"BAO_ADDR": URL, "BAO_TOKEN": "t"} | dict(variables), tmp_path)
    assert server is not None
    assert server.settings.connection.ca_file == "/cas"
    assert ("ca", "/cas", source) in server.sources


@pytest.mark.parametrize(("value", "skips"), [("true", True), ("1", True), ("0", False), ("", False)])
def test_bao_skip_verify_disables_certificate_checks_only_when_true(
    value: str, skips: bool, tmp_path: Path
) -> None:
    """The setting is then listed in the selected server's `sources`."""
    variables = {"BAO_ADDR": URL, "BAO_TOKEN": "t", "BAO_SKIP_VERIFY": value}
    server = select_server(ServerOptions(), variables, tmp_path)
    assert server is not None
    assert server.settings.skip_verify == skips
    assert (("accepted certificates", "any", "BAO_SKIP_VERIFY") in server.sources) == skips


def test_select_server_returns_none_without_an_address_and_raises_without_a_token(tmp_path: Path) -> None:
    assert select_server(ServerOptions(), {}, tmp_path) is None
    with pytest.raises(ConfigurationError, match="no token found"):
        select_server(ServerOptions(), {"BAO_ADDR": URL}, tmp_path)


@pytest.fixture
def shell(world: World, server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch) -> str:
    """Set the variables of a shell in which `bao` works, and return the target's URL."""
    monkeypatch.setenv("BAO_ADDR", server.address)
    monkeypatch.setenv("BAO_TOKEN", server.cluster.root_token)
    return f"file://{world.target}"


def test_backup_needs_only_a_target_when_bao_addr_and_bao_token_are_set(
    command: Command, world: World, server: DevelopmentServer, shell: str
) -> None:
    """The token appears neither in the output nor in the receipt."""
    answer = command("backup", "--target", shell, config=None)
    assert answer.code == 0
    key = answer.out.splitlines()[0]
    assert key.startswith("default/openbao/")
    assert world.files() == both(key)
    receipt = (world.target / f"{key}.json").read_text()
    assert server.cluster.root_token not in answer.out + answer.err + receipt


def test_check_without_a_document_passes_and_shows_where_its_settings_came_from(
    command: Command, shell: str
) -> None:
    answer = command("check", "--target", shell, "--cluster", "vault", config=None)
    assert answer.code == 0
    assert "from BAO_ADDR" in answer.err
    assert "token: (not shown), from BAO_TOKEN" in answer.err
    assert "the login can read sys/storage/raft/snapshot" in answer.out


def test_the_address_option_is_refused_together_with_a_document(command: Command) -> None:
    assert "the document names the servers" in command("backup", "--address", URL).error_line
