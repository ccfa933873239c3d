"""The command that overwrites one item of a plan, made from the `secrets restore` that runs."""

from __future__ import annotations

import click

from bao_backup.cli.printed_commands import CommandLine, Part, format_command


def overwrite_command(server_path: str) -> str:
    """The same backup, keys and server, with only the item that has this path at the server."""
    given = click.get_current_context().params
    line = CommandLine.current().without("recursive", "enable", "overwrite", "dry_run")
    path, into, options = server_path.removeprefix(given["namespace"]), given["into"], ["--overwrite"]
    if into and not given["recursive"]:
        path = given["path"]
    elif into:
        folder = into[1:] if into.startswith("/") else given["namespace"] + into
        path = f"{given['path'].rstrip('/')}/{server_path.removeprefix(folder).lstrip('/')}"
        line, options = line.without("into"), ["--into", f"/{server_path}", *options]
    return format_command(_with_last_argument(line, path).with_options(*options))


def _with_last_argument(line: CommandLine, argument: str) -> CommandLine:
    parts = [*line.parts]
    last = max(index for index, part in enumerate(parts) if not part.parameter)
    parts[last] = Part("", (*parts[last].words[:-1], argument))
    return CommandLine(tuple(parts))
