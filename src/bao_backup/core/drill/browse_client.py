"""Builds the environment and the shell options for the program that `browse` starts."""

import re
from collections.abc import Mapping, Sequence

from bao_backup.core.server.connection import BROWSING_VARIABLE

#: Every setting of a client, also future ones, and the variables with which shells find start-up code.
_REMOVED_VARIABLES = re.compile(r"(BAO|OPENBAO|VAULT)_.*|ENV|BASH_ENV|PROMPT_COMMAND")
#: Exceptions: these select neither a server nor credentials.
_KEPT_VARIABLES = re.compile(
    r"(BAO|VAULT)_(FORMAT|CLI_NO_COLOR)|BAO_BACKUP_(AUDIT_FILE|CLUSTER|CREDENTIALS|STATE|TARGET|VERBOSE)"
)
#: Shell -> the options with which it skips the user's start-up files. Those often export VAULT_ADDR.
_SHELL_OPTIONS = {
    "bash": ("--norc",),
    "zsh": ("-f",),
    "fish": ("--no-config", "--private"),
    **dict.fromkeys(("csh", "tcsh"), ("-f",)),
    **dict.fromkeys(("sh", "ash", "dash"), ()),
}
_FALLBACK_SHELL = "/bin/sh"
#: The history of a shell may hold secrets, so it is not saved.
SHELL_VARIABLES = {"PS1": "(backup) $ ", "HISTFILE": ""}


def client_environment(
    environment: Mapping[str, str], address: str, token: str, config: str
) -> dict[str, str]:
    """Return the user's environment, with all `bao` and `vault` settings replaced by the throwaway server's.

    `config` is the path of the file that replaces ~/.bao and ~/.vault.
    """
    kept = {
        name: value
        for name, value in environment.items()
        if _KEPT_VARIABLES.fullmatch(name) or not _REMOVED_VARIABLES.fullmatch(name)
    }
    settings = {"ADDR": address, "TOKEN": token, "CONFIG_PATH": config}
    overrides = {f"{prefix}_{name}": value for prefix in ("BAO", "VAULT") for name, value in settings.items()}
    # zsh reads .zshenv even for a script.
    return kept | overrides | {BROWSING_VARIABLE: address, "ZDOTDIR": config.rpartition("/")[0]}


def shell_command(command: Sequence[str], login_shell: str) -> tuple[str, ...] | None:
    """Return the command line that starts a shell without its start-up files.

    Returns None unless `command` is empty, or is just the name of a known shell.
    """
    if not command:
        command = [login_shell if login_shell.rpartition("/")[2] in _SHELL_OPTIONS else _FALLBACK_SHELL]
    options = _SHELL_OPTIONS.get(command[0].rpartition("/")[2])
    return None if options is None or len(command) > 1 else (command[0], *options)
