"""The user's token helper is found and called in the same way as by OpenBao's and Vault's own commands."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.cli.selection.server_options import find_token_helper
from bao_backup.core.errors.configuration import ConfigurationError

Helper = Callable[[str], Path]


@pytest.mark.parametrize(
    ("text", "helper"),
    [
        ('token_helper = "/bin/keeper"', "/bin/keeper"),
        ('# the one of our team\n  token_helper="/a b/keeper" # not /bin/other\n', "/a b/keeper"),
        ('{"token_helper": "/bin/keeper"}', "/bin/keeper"),
        ('{\n  "token_helper": "/bin/keeper"\n}', "/bin/keeper"),
        ('token_helper = ""', ""),
        ('# token_helper = "/bin/keeper"', ""),
        ('/*\ntoken_helper = "/bin/keeper"\n*/', ""),
        ("", ""),
        ("the password of another tool", ""),
    ],
)
def test_the_token_helper_is_read_from_hcl_or_json_ignoring_comments(
    text: str, helper: str, tmp_path: Path
) -> None:
    """Another tool's file with the same name yields no helper, and is not an error."""
    (tmp_path / ".vault").write_text(text, encoding="utf-8")
    assert find_token_helper({}, tmp_path) == (helper, str(tmp_path / ".vault") if helper else "")


def test_the_token_helper_is_read_from_config_path_or_else_dot_bao_or_else_dot_vault(tmp_path: Path) -> None:
    """If BAO_CONFIG_PATH or VAULT_CONFIG_PATH names a missing file, the default files are not used."""
    for name in (".bao", ".vault", "named"):
        (tmp_path / name).write_text(f'token_helper = "/of/{name}"', encoding="utf-8")
    assert find_token_helper({}, tmp_path)[0] == "/of/.bao"
    (tmp_path / ".bao").unlink()
    assert find_token_helper({}, tmp_path)[0] == "/of/.vault"
    for variable in ("BAO_CONFIG_PATH", "VAULT_CONFIG_PATH"):
        assert find_token_helper({variable: str(tmp_path / "named")}, tmp_path)[0] == "/of/named"
        assert find_token_helper({variable: str(tmp_path / "none")}, tmp_path) == ("", "")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('token_helper = "keeper"', "keeper is not an absolute path"),
        ('token_helper = "~/keeper"', "~/keeper is not an absolute path"),
        ("token_helper = /bin/keeper", "does not name a program"),
        ("token_helper = 3", "does not name a program"),
    ],
)
def test_a_token_helper_that_is_not_a_quoted_absolute_path_is_an_error(
    text: str, why: str, tmp_path: Path
) -> None:
    """The error names the file, and shows what to write."""
    (tmp_path / ".bao").write_text(text, encoding="utf-8")
    with pytest.raises(ConfigurationError, match=why) as caught:
        find_token_helper({}, tmp_path)
    assert str(tmp_path / ".bao") in caught.value.doing
    assert caught.value.hint == 'write: token_helper = "/PATH"'


@pytest.fixture
def helper(world: World, server: DevelopmentServer, monkeypatch: pytest.MonkeyPatch) -> Helper:
    """A function that installs a script as the token helper. No variable or file has the token."""
    monkeypatch.setenv("HOME", str(world.folder))
    monkeypatch.setenv("BAO_ADDR", server.address)
    for name in ("BAO_TOKEN", "VAULT_TOKEN", "BAO_CONFIG_PATH", "VAULT_CONFIG_PATH"):
        monkeypatch.delenv(name, raising=False)
    program = world.folder / "keeper"

    def write(script: str) -> Path:
        program.write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        program.chmod(0o700)
        (world.folder / ".bao").write_text(f"token_helper = {json.dumps(str(program))}", encoding="utf-8")
        return program

    return write


def test_check_backup_and_restore_log_in_with_the_token_helpers_token(
    command: Command, world: World, server: DevelopmentServer, helper: Helper
) -> None:
    """The helper is asked for this server's token. `check` names the helper, and no output has the token."""
    token = server.cluster.root_token
    program = helper(f'[ "$*" = get ] && [ "$BAO_ADDR" = {server.address} ] && echo {token}')
    (world.folder / ".vault-token").write_text("of an earlier login", encoding="utf-8")
    target = f"file://{world.target}"
    checked = command("check", "--target", target, "--cluster", "vault", config=None)
    assert checked.code == 0, checked.out
    assert f"token: (not shown), from the token helper {program} in {world.folder}/.bao" in checked.err
    backed_up = command("backup", "--target", target, config=None)
    assert backed_up.code == 0, backed_up.err
    restored = command("restore", "--target", target, "--latest", "--yes", config=None)
    assert restored.code == 0, restored.err
    assert "you need a token that is valid after the restore: get one with bao login" in restored.out
    assert not any(token in answer.out + answer.err for answer in (checked, backed_up, restored))

    (world.folder / ".bao").unlink()
    (world.folder / ".vault-token").write_text(token, encoding="utf-8")
    restored = command("restore", "--target", target, "--latest", "--yes", config=None)
    assert "get one with bao login" in restored.out, "also without a helper, bao login writes the file"


@pytest.mark.parametrize(
    ("script", "why", "next_step"),
    [
        ("echo s.secret; exit 3", "helper failed with exit code 3", "run bao login"),
        ("", "helper printed nothing", "run bao login"),
        ("echo s.secret s.secret", "contains white space", "make the helper print only the token"),
    ],
)
def test_a_token_helper_that_fails_or_prints_no_valid_token_exits_2(
    command: Command, world: World, helper: Helper, script: str, why: str, next_step: str
) -> None:
    """The error names the helper and the next step, and does not repeat the helper's output."""
    program = helper(script)
    answer = command("backup", "--target", f"file://{world.target}", config=None)
    assert answer.code == 2
    assert f"read the token from {program}" in answer.error_line
    assert why in answer.error_line
    assert next_step in answer.error_line
    assert "s.secret" not in answer.out + answer.err


def test_a_missing_token_helper_exits_2_and_names_the_file_that_configures_it(
    command: Command, world: World, helper: Helper
) -> None:
    helper("").unlink()
    answer = command("backup", "--target", f"file://{world.target}", config=None)
    assert answer.code == 2
    assert "no such file" in answer.error_line
    assert f"in {world.folder}/.bao" in answer.error_line


def test_a_backup_with_a_document_does_not_run_the_token_helper(
    command: Command, world: World, server: DevelopmentServer, helper: Helper
) -> None:
    """The helper is not needed, since a document has its own login.

    This matters because a manager or a Job should never run a user's program.
    """
    helper(f"touch {world.folder}/asked; echo {server.cluster.root_token}")
    assert command("backup").code == 0
    assert not (world.folder / "asked").exists()
