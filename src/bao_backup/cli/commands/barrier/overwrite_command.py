"""The command that overwrites one item of a plan, made from the `secrets restore` that runs."""

from __future__ import annotations

import click

from bao_backup.cli.printed_commands import CommandLine, Part, format_command
from bao_backup.cli.selection.snapshot import OpenSnapshot
from bao_backup.core.catalog.names import short_name


def overwrite_command(opened: OpenSnapshot, server_path: str) -> str:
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
    # `latest` may be another backup by the time this runs. A URL also selects the target, so it stays.
    is_exact = opened.named.selected is None or "://" in given["what"]
    backup = given["what"] if is_exact else short_name(opened.named.stored.key)
    return format_command(_with_last_arguments(line, [backup, path]).with_options(*options))


def _with_last_arguments(line: CommandLine, arguments: list[str]) -> CommandLine:
    parts, left = [*line.parts], [*arguments]
    for index, part in reversed(list(enumerate(parts))):
        if not part.parameter:
            words = [left.pop() if left and word != "--" else word for word in reversed(part.words)]
            parts[index] = Part("", tuple(reversed(words)))
    return CommandLine(tuple(parts))
