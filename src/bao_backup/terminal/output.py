"""Prints the answers of commands (tables for people, JSON for machines), messages and errors."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any

import click
import msgspec

from bao_backup.blocking import within
from bao_backup.core.errors.base import BaoBackupError, InternalError, one_line
from bao_backup.terminal.errors import (
    errors_go_to_terminal,
    format_error,
    format_run_error,
    with_install_commands,
)
from bao_backup.terminal.table import Layout, format_table
from bao_backup.terminal.warnings import line_to_print

_COLLECTED: ContextVar[list[Any] | None] = ContextVar("collected JSON", default=None)
_COMPLETE_HINTS: ContextVar[Callable[[str], str]] = ContextVar("completes the commands in hints", default=str)
_LOOK_SECONDS = 2.0


class ShareablePath(click.Path):
    """A path that may be on a share that hangs. Then the run's deadline ends the wait, and tells somebody."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            return within(_LOOK_SECONDS, partial(super().convert, value, param, ctx))
        except TimeoutError:
            return Path(value)


def bound_paths(command: click.Command) -> None:
    """Let none of the command's paths block it before its deadline runs."""
    for parameter in command.params:
        if type(parameter.type) is click.Path:
            bounded = ShareablePath()
            vars(bounded).update(vars(parameter.type))
            parameter.type = bounded


output_option = click.option(
    "--output",
    "-o",
    type=click.Choice(["table", "json"]),
    default="table",
    show_default=True,
    help="Output format.",
)

quiet_option = click.option("--quiet", "-q", is_flag=True, help="Do not print progress or a summary.")

#: For commands that a manager starts: it reads the file when the command has ended.
result_option = click.option(
    "--result",
    type=click.Path(path_type=Path, dir_okay=False),
    envvar="BACKUP_RESULT_PATH",
    help="Write the result to this file as JSON. Jobs use /dev/termination-log.",
)


def write_out(text: str | bytes) -> None:
    """Print a line on standard output, or bytes as they are. A closed standard output is ignored.

    Raises BrokenPipeError if the reader has closed the pipe, InternalError if writing fails.
    """
    plain = os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb"
    try:
        click.echo(text, nl=isinstance(text, str), color=False if plain else None)
    except BrokenPipeError:
        raise
    except OSError as error:
        discard_output()
        why = (error.strerror or "failed").lower()
        hint = "check where the output is redirected; the command itself has finished its work"
        raise InternalError("write to standard output", why, hint=hint) from error


def discard_output() -> None:
    """Discard the rest of standard output, so that Python does not fail when it exits."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, sys.stdout.fileno())
    os.close(nowhere)


@contextmanager
def completing_hints(complete: Callable[[str], str]) -> Iterator[None]:
    """Inside, `complete` adds the missing options to the commands that messages name."""
    token = _COMPLETE_HINTS.set(complete)
    try:
        yield
    finally:
        _COMPLETE_HINTS.reset(token)


def with_complete_commands(hint: str) -> str:
    """The hint with commands that work when pasted. Never pass it stored data, which must stay as it is."""
    return with_install_commands(_COMPLETE_HINTS.get()(hint))


def print_message(text: str) -> None:
    """Print a message on standard error. Write errors are ignored, so that the work continues."""
    if (line := line_to_print(text)) is not None:
        with suppress(OSError):
            click.echo(with_complete_commands(line), err=True)


def print_error(error: BaoBackupError, *, verbose: bool = False, with_hint: bool = True) -> int:
    """Print an error, with `verbose` also its details and cause. Returns its exit code."""
    print_message(format_error(error, terminal=errors_go_to_terminal(), with_hint=with_hint))
    if verbose and error.details:
        print_message(error.details)
    if verbose and error.__cause__ is not None:
        import traceback

        print_message("".join(traceback.format_exception(error.__cause__)).rstrip())
    return error.exit_code


def print_run_error(reason: str, message: str) -> None:
    """Print the error of a manager's run."""
    print_message(format_run_error(reason, message, terminal=errors_go_to_terminal()))


def print_json(value: Any) -> None:
    """Print one JSON document, indented, on standard output."""
    if (collected := _COLLECTED.get()) is not None:
        collected.append(value)
        return
    body = msgspec.json.format(msgspec.json.encode(value), indent=2)
    write_out(body.decode())


@contextmanager
def collecting_json() -> Iterator[list[Any]]:
    """Inside, `print_json` adds to this list, so that several answers can become one document."""
    collected: list[Any] = []
    token = _COLLECTED.set(collected)
    try:
        yield collected
    finally:
        _COLLECTED.reset(token)


def print_result(output: str, text: str, fields: Any) -> None:
    """Print a short result as `--output` asks: the text for people, or the fields as JSON."""
    if output == "json":
        print_json(fields)
    else:
        write_out(text)


def print_table(
    columns: Sequence[str],
    rows: Iterable[Sequence[str]],
    *,
    right: tuple[str, ...] = (),
    text: str = Layout().text,
    optional: tuple[str, ...] = (),
    empty: str = "",
) -> None:
    """Print a table on standard output. On a terminal it is coloured, and fitted as `table.Layout` describes.

    In a pipe or a file, all columns are printed, and each row is one line.
    Without rows there is no table, and `empty` is printed as a message.
    """
    if rows := list(rows):
        write_out(format_table(columns, rows, Layout(right, text, optional), terminal_width()))
    elif empty:
        print_message(empty)


def terminal_width() -> int | None:
    """The width of the terminal at standard output. None if standard output is not a terminal."""
    terminal = sys.stdout is not None and not sys.stdout.closed and sys.stdout.isatty()
    return shutil.get_terminal_size().columns if terminal else None


def print_pairs(pairs: Iterable[tuple[str, str]]) -> None:
    """Print names and aligned values, one pair a line. Empty values are left out."""
    found = [(name, one_line(value)) for name, value in pairs if value]
    width = max((len(name) for name, _ in found), default=0)
    write_out("\n".join(f"{name:<{width}}  {value}" for name, value in found))
