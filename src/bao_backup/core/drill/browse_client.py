"""Decides what a program gets that `browse` starts: its variables, and for a shell its options."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from bao_backup.core.server.connection import BROWSING

#: Every setting of a client, also future ones, and the variables with which shells find start-up code.
_WITHHELD = re.compile(r"(BAO|OPENBAO|VAULT)_.*|ENV|BASH_ENV|PROMPT_COMMAND")
#: These choose no server and no login.
_KEPT = re.compile(
    r"(BAO|VAULT)_(FORMAT|CLI_NO_COLOR)|BAO_BACKUP_(AUDIT_FILE|CLUSTER|CREDENTIALS|STATE|TARGET|VERBOSE)"
)
#: Shell -> the options with which it skips the user's start-up files. Those often export VAULT_ADDR.
_SHELLS = {
    "bash": ("--norc",),
    "zsh": ("-f",),
    "fish": ("--no-config", "--private"),
    **dict.fromkeys(("csh", "tcsh"), ("-f",)),
    **dict.fromkeys(("sh", "ash", "dash"), ()),
}
_PLAIN_SHELL = "/bin/sh"
#: The history of a shell may hold secrets, so it is not saved.
SHELL_VARIABLES = {"PS1": "(backup) $ ", "HISTFILE": ""}


def client_environment(own: Mapping[str, str], address: str, token: str, config: str) -> dict[str, str]:
    """The user's variables, with the throwaway server in place of every setting of `bao` and `vault`.

    `config`: the file that replaces ~/.bao and ~/.vault.
    """
    kept = {
        name: value for name, value in own.items() if _KEPT.fullmatch(name) or not _WITHHELD.fullmatch(name)
    }
    settings = {"ADDR": address, "TOKEN": token, "CONFIG_PATH": config}
    both = {f"{prefix}_{name}": value for prefix in ("BAO", "VAULT") for name, value in settings.items()}
    # zsh reads .zshenv even for a script.
    return kept | both | {BROWSING: address, "ZDOTDIR": config.rpartition("/")[0]}


def shell_command(command: Sequence[str], login_shell: str) -> tuple[str, ...] | None:
    """How to start a shell without start-up files, if `command` is empty or only names one; else None."""
    if not command:
        command = [login_shell if login_shell.rpartition("/")[2] in _SHELLS else _PLAIN_SHELL]
    options = _SHELLS.get(command[0].rpartition("/")[2])
    return None if options is None or len(command) > 1 else (command[0], *options)
