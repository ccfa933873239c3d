"""Which login performs a restore, and which one compares the data afterwards."""

import shlex
from contextlib import closing

import pytest
from tests.cli.commands.restore.test_confirmation import Terminal
from tests.cli.commands.restore.world import OLD, RestoreWorld
from tests.harness.ports import free_ports

from bao_backup.cli.commands.restore.messages import CHECK_NEEDS_LOGIN, CHECK_PREFIX


@pytest.mark.parametrize(
    ("user", "shell", "options", "code", "uses_shell"),
    [
        ("backup", "root", "", 0, True),
        ("backup", "root", "--force", 0, True),
        ("backup", "root", "--yes", 4, False),
        ("backup", "root", "--token-file weak", 4, False),
        ("backup", "weak", "", 4, True),
        ("backup", "expired", "", 2, True),
        ("backup", "elsewhere", "", 4, False),
        ("backup", "no address", "", 4, False),
        ("backup", "bad address", "", 4, False),
        ("backup", "no token", "", 4, False),
        ("restore", "root", "", 0, False),
        ("deleted", "root", "", 0, True),
    ],
)
def test_at_a_terminal_restore_uses_bao_token_if_the_documents_login_may_not_restore(
    site: RestoreWorld, user: str, shell: str, options: str, code: int, uses_shell: bool
) -> None:
    """The restore is a dry run.

    The shell's token is used only for the server at BAO_ADDR, and not with --yes or --token-file.
    """
    site.login(user.replace("deleted", "backup"))
    if user == "deleted":
        del site.cluster.logins.users["backup"]
    weak = site.cluster.grant(("default", "snapshot"))
    (site.world.folder / "weak").write_text(weak)
    variables = {
        "root": {},
        "weak": {"BAO_TOKEN": weak},
        "expired": {"BAO_TOKEN": "s.expired"},
        "elsewhere": {"BAO_ADDR": f"http://127.0.0.1:{free_ports(1)[0]}"},
        "no address": {"BAO_ADDR": ""},
        "bad address": {"BAO_ADDR": "ftp://"},
        "no token": {"BAO_TOKEN": ""},
    }[shell]
    usual = {"BAO_ADDR": site.server.address, "BAO_TOKEN": site.cluster.root_token}
    with closing(Terminal(site, "latest", "--dry-run", *options.split(), **usual | variables)) as terminal:
        assert terminal.end() == code, terminal.shown
    assert ("your login from BAO_TOKEN" in terminal.shown) == uses_shell
    assert "Secret that the document" not in terminal.shown


def test_without_a_terminal_restore_does_not_fall_back_to_bao_token_and_exits_4(
    site: RestoreWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The error suggests another login, and not more capabilities for the backup policy."""
    site.login("backup")
    monkeypatch.setenv("BAO_ADDR", site.server.address)
    monkeypatch.setenv("BAO_TOKEN", site.cluster.root_token)
    answer = site.command("restore", "latest", "--dry-run")
    assert (answer.code, "--token-file" in answer.err, "capabilities" in answer.err) == (4, True, False)


def new_token(site: RestoreWorld) -> list[str]:
    """Return the option for a token that is newer than the backup, so that the restore erases it."""
    site.login("backup")
    (site.world.folder / "new").write_text(site.cluster.grant(("default", "restore")))
    return ["--token-file", "new"]


def test_if_the_restore_erases_the_given_token_the_documents_login_compares_the_data(
    site: RestoreWorld,
) -> None:
    """This also holds for a later --find-out that still names the erased token."""
    token = new_token(site)
    answer = site.command("restore", "latest", *token, "--yes", "--verbose")
    assert (answer.code, site.data, "warning" in answer.err) == (0, {"x": OLD}, False), answer.err
    assert "records of the backup" in answer.out
    assert site.command("restore", "--find-out", "--key", site.key, *token).code == 0


@pytest.mark.parametrize("by_path", [False, True])
def test_the_documents_login_is_not_used_for_the_comparison_at_another_address(
    site: RestoreWorld, *, by_path: bool
) -> None:
    """The restore erases the given token, so no login is left to compare the data.

    The printed --find-out command asks for a login instead of naming the erased token.
    """
    token = new_token(site)
    site.world.spec["connection"] = {"addresses": [f"http://127.0.0.1:{free_ports(1)[0]}"]}
    site.login("backup")
    backup = str(site.world.target / site.key) if by_path else "latest"
    answer = site.command("restore", backup, *token, "--to", site.server.address, "--yes")
    assert (answer.code, "were not compared" in answer.err) == (0, True), answer.err
    lines = answer.out.splitlines()
    check = shlex.split(lines[lines.index(CHECK_NEEDS_LOGIN) + 1].removeprefix(CHECK_PREFIX))
    assert "--token-file" not in check
    assert site.command(*check[1:], "--token-file", str(site.token()), config=None).code == 0
