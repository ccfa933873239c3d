"""The environment that the child process of `browse` inherits, and how its shell is started."""

import pytest

from bao_backup.core.drill.browse_client import client_environment, shell_command


@pytest.mark.parametrize(
    "name",
    [
        *("BAO_ADDR", "VAULT_TOKEN", "VAULT_AGENT_ADDR", "BAO_PROXY_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT"),
        *("BAO_TOKEN_PATH", "VAULT_CONFIG_PATH", "VAULT_HEADERS", "VAULT_WRAP_TTL", "BAO_OF_A_LATER_RELEASE"),
        *("BAO_BACKUP_CONFIG", "BAO_BACKUP_SECRETS_RESTORE_TO", "BAO_BACKUP_BROWSE_UNSEAL_KEYS"),
        *("BASH_ENV", "ENV", "PROMPT_COMMAND", "ZDOTDIR"),
    ],
)
def test_the_users_client_settings_and_shell_startup_variables_are_not_inherited(name):
    """`browse` keeps them from its child process. A shell's startup code could set a client setting again."""
    assert "production" not in client_environment({name: "production"}, "unix:///s", "t", "/f/c").values()


def test_other_variables_are_inherited_and_both_clients_point_to_the_browse_server():
    """The child process of `browse` keeps HOME and PATH, and gets the settings for `bao` and `vault`.

    The audit file is inherited too, so that a nested command is audited.
    """
    own = dict.fromkeys(("HOME", "PATH", "VAULT_FORMAT", "BAO_BACKUP_AUDIT_FILE", "MY_VAULT_X"), "mine")
    found = client_environment(own, "unix:///s", "t", "/f/c")
    assert found.items() >= own.items()
    for prefix in ("BAO", "VAULT"):
        settings = [found[f"{prefix}_{name}"] for name in ("ADDR", "TOKEN", "CONFIG_PATH")]
        assert settings == ["unix:///s", "t", "/f/c"]


@pytest.mark.parametrize(
    ("command", "login_shell", "expected"),
    [
        ([], "/usr/bin/bash", ("/usr/bin/bash", "--norc")),
        ([], "/bin/zsh", ("/bin/zsh", "-f")),
        ([], "/opt/unknown-shell", ("/bin/sh",)),
        ([], "", ("/bin/sh",)),
        (["bash"], "/bin/zsh", ("bash", "--norc")),
        (["bash", "-c", "true"], "/bin/zsh", None),
        (["bao"], "/bin/zsh", None),
    ],
)
def test_a_known_interactive_shell_is_started_with_options_that_skip_its_startup_files(
    command, login_shell, expected
):
    """`browse` replaces an unknown login shell by /bin/sh. Any other command gets no such options."""
    assert shell_command(command, login_shell) == expected
