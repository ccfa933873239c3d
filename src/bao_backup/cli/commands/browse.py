"""`bao-backup browse`: runs a shell or a command against a throwaway server with the data of a backup."""

import os
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path

import click

from bao_backup.cli.printed_commands import end_of_options
from bao_backup.cli.selection.drill import resolve_server_binary, server_binary_option
from bao_backup.cli.selection.keys import KeySource
from bao_backup.cli.selection.snapshot import SnapshotOpener, opening_options
from bao_backup.core.drill.browse_client import SHELL_VARIABLES, shell_command
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.executor.browse import serve_backup
from bao_backup.terminal.child import controlling_terminal, run_child
from bao_backup.terminal.output import print_message

EPILOG = """\b
Examples:
  bao-backup browse ./vault.snap --unseal-keys -
  bao-backup browse --config clusters.yaml latest --unseal-keys keys.txt \\
    -- bao read auth/approle/role/web
This needs Linux, and permission to create network namespaces. The exit code is
that of the shell or COMMAND.
"""
_CHILD_COMMAND_KEY = "bao_backup.command"


class _PassthroughCommand(click.Command):
    """A command that passes the arguments after `--` to another program, even without FILE|BACKUP."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        end = end_of_options(args)
        ctx.meta[_CHILD_COMMAND_KEY] = args[end + 1 :]
        return super().parse_args(ctx, args[:end])

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        return [*super().collect_usage_pieces(ctx), "[-- COMMAND...]"]


@click.command("browse", cls=_PassthroughCommand, epilog=EPILOG)
@opening_options
@click.argument("what", metavar="[FILE|BACKUP]", default="latest")
@server_binary_option
def browse_command(*, opening: SnapshotOpener, what: str, server_binary: Path | None) -> int:
    """Load a backup into a throwaway server, and run a shell or COMMAND against it.

    Use `bao` or `vault` to read the backup's roles, issuers or groups, or to decrypt with its transit keys.
    The shell gets the address and a root token of the throwaway server, and none of your own server settings.
    The server is network-isolated, and only you can reach it. It is deleted when the shell or COMMAND exits.

    FILE|BACKUP is a local file or a stored backup. The default is "latest".
    """
    user_command = click.get_current_context().meta[_CHILD_COMMAND_KEY]
    shell = shell_command(user_command, os.environ.get("SHELL", ""))
    command = shell or user_command
    if shutil.which(command[0]) is None:
        hint = "correct the command after --" if user_command else "correct SHELL, or add a command after --"
        raise ConfigurationError(f"run {command[0]}", "command not found", hint=hint)
    with ExitStack() as stack:
        stdin = None
        if _keys_use_stdin(opening.keys):
            stdin = stack.enter_context(controlling_terminal())
            if shell and stdin is None:
                why = "standard input is used for the keys, and there is no terminal"
                raise ConfigurationError("start a shell", why, hint="add a command after --")
        with opening.open(what) as opened:
            binary = resolve_server_binary(opened.snapshot, server_binary)
            server = stack.enter_context(serve_backup(opened.source, opened.unsealed, binary))
        for omitted in server.left_out:
            print_message(f"warning: not loaded into this server: {omitted}")
        if shell and not opening.quiet:
            print_message(f"{server.release} is serving {opened.snapshot.name}")
            print_message(
                "bao and vault now talk to this server; exit the shell to delete it and any changes"
            )
        environment = server.environment() | (SHELL_VARIABLES if shell else {})
        return run_child(command, environment, stdin=stdin, is_shell=shell is not None)


def _keys_use_stdin(keys: KeySource) -> bool:
    """Whether keys come from a pipe or a file at standard input."""
    namespace_files = (file for _, file in keys.namespaces)
    files = (*keys.unseal_keys, *namespace_files, *map(str, keys.static_key))
    return not {"-", "/dev/stdin"}.isdisjoint(files) and not sys.stdin.isatty()
