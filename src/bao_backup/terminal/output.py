"""Prints the output of commands, as tables or JSON, and their messages and errors.

Any text may come from a receipt, a server or a secret, so control characters are removed here from everything
that people read. Output for programs is exact, unless it goes to a terminal.
"""

import os
import shutil
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any

import click
import msgspec

from bao_backup.core.errors.base import BaoBackupError, InternalError, one_line, printable
from bao_backup.core.formatting import escape_controls
from bao_backup.host.blocking import call_with_timeout
from bao_backup.host.ownership import describe_os_error
from bao_backup.terminal.errors import (
    format_error,
    format_run_error,
    rewrite_install_commands,
    stderr_is_terminal,
)
from bao_backup.terminal.table import Layout, format_table
from bao_backup.terminal.warnings import WARNING_PREFIX, filter_message

_COLLECTED_JSON: ContextVar[list[Any] | None] = ContextVar("collected JSON", default=None)
_HINT_COMPLETER: ContextVar[Callable[[str], str]] = ContextVar("completes the commands in hints", default=str)
_PATH_CHECK_TIMEOUT = 2.0
#: Set once standard output cannot be written. Only a command whose sole work is to print ends then.
OUTPUT_DISCARDED = threading.Event()


class NonBlockingPath(click.Path):
    """A path parameter whose validation is skipped if it hangs, as on a dead network share.

    The run then hits its own deadline, and reports the failure.
    """

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            return call_with_timeout(_PATH_CHECK_TIMEOUT, partial(super().convert, value, param, ctx))
        except TimeoutError:
            return Path(value)


def use_non_blocking_paths(command: click.Command) -> None:
    """Put a timeout on the validation of the command's paths, which happens before its deadline starts."""
    for parameter in command.params:
        if type(parameter.type) is click.Path:
            path_type = NonBlockingPath()
            vars(path_type).update(vars(parameter.type))
            parameter.type = path_type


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


def write_out(text: str) -> None:
    """Print lines for people on standard output."""
    _write_exactly(escape_controls(text))


def write_data(text: str, *, raw: bool = False) -> None:
    """Print output for a program, such as JSON or a script. A terminal gets it as `write_out` prints it.

    With `raw`, a pipe or file gets UTF-8 and no final newline.
    """
    if terminal_width() is None:
        _write_exactly(text.encode() if raw else text)
    else:
        write_out(text)


def _write_exactly(text: str | bytes, *, colour: bool | None = True) -> None:
    """Print a line on standard output, or bytes as they are. A closed standard output is ignored.

    `colour` says whether escape codes stay. None means only on a terminal.
    If the reader has closed the pipe, the work goes on without output. Other errors raise InternalError.
    """
    try:
        click.echo(text, nl=isinstance(text, str), color=colour)
    except BrokenPipeError:
        _discard_output()
    except OSError as error:
        _discard_output()
        why = describe_os_error(error)
        hint = "check where the output is redirected; what the command has done so far is not undone"
        raise InternalError("write to standard output", why, hint=hint) from error


def _discard_output() -> None:
    """Discard the rest of standard output, so that Python does not fail when it exits."""
    devnull = os.open(os.devnull, os.O_WRONLY)
    os.dup2(devnull, sys.stdout.fileno())
    os.close(devnull)
    OUTPUT_DISCARDED.set()


@contextmanager
def completing_hints(complete: Callable[[str], str]) -> Iterator[None]:
    """Within this context, use `complete` to add missing options to the commands in messages."""
    token = _HINT_COMPLETER.set(complete)
    try:
        yield
    finally:
        _HINT_COMPLETER.reset(token)


def complete_hint_commands(hint: str) -> str:
    """Complete the hint's commands so that they work when pasted. Never apply this to stored data."""
    return rewrite_install_commands(_HINT_COMPLETER.get()(hint))


def write_err(text: str) -> None:
    """Print lines for people on standard error. Write errors are ignored, so that the work continues."""
    with suppress(OSError):
        click.echo(escape_controls(text), err=True)


def print_message(text: str, write: Callable[[str], None] = write_err) -> None:
    """Print a message on standard error, as one line: a value in it cannot pose as another message."""
    print_lines(printable(text), write)


def print_warnings(warnings: Iterable[str]) -> None:
    """Print each text as a warning on standard error."""
    for warning in warnings:
        print_message(WARNING_PREFIX + warning)


def print_lines(text: str, write: Callable[[str], None] = write_err) -> None:
    """Print a message of several lines on standard error, with complete commands. Warnings appear once."""
    if (message := filter_message(text)) is not None:
        write(complete_hint_commands(message))


def print_error(error: BaoBackupError, *, verbose: bool = False, with_hint: bool = True) -> int:
    """Print an error, and return its exit code. `verbose` adds its details and the cause's traceback."""
    print_lines(format_error(error, terminal=stderr_is_terminal(), with_hint=with_hint and not error.steps))
    for step in error.steps:
        print_message(f"next: {step}")
    if verbose and error.details:
        print_lines(error.details)
    if verbose and error.__cause__ is not None:
        import traceback

        print_lines("".join(traceback.format_exception(error.__cause__)).rstrip())
    return error.exit_code


def print_run_error(reason: str, message: str) -> None:
    """Print the error of a manager's run."""
    print_lines(format_run_error(printable(reason), printable(message), terminal=stderr_is_terminal()))


def print_json(value: Any) -> None:
    """Print one JSON document, indented, on standard output."""
    if (collected := _COLLECTED_JSON.get()) is not None:
        collected.append(value)
        return
    body = msgspec.json.format(msgspec.json.encode(value), indent=2)
    write_data(body.decode())


@contextmanager
def collecting_json() -> Iterator[list[Any]]:
    """Yield a list that captures the values of `print_json`, so that they can form one document."""
    collected: list[Any] = []
    token = _COLLECTED_JSON.set(collected)
    try:
        yield collected
    finally:
        _COLLECTED_JSON.reset(token)


def print_result(output: str, text: str, fields: Any) -> None:
    """Print a short result in the `--output` format: `text`, or `fields` as JSON."""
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
        no_colour = os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb"
        # `format_table` cleans the cells before it colours them.
        table = format_table(columns, rows, Layout(right, text, optional), terminal_width())
        _write_exactly(table, colour=False if no_colour else None)
    elif empty:
        print_message(empty)


def terminal_width() -> int | None:
    """Return the terminal's width, or None if standard output is not a terminal."""
    is_terminal = sys.stdout is not None and not sys.stdout.closed and sys.stdout.isatty()
    return shutil.get_terminal_size().columns if is_terminal else None


def print_pairs(pairs: Iterable[tuple[str, str]]) -> None:
    """Print names and aligned values, one pair a line. Empty values are left out."""
    rows = [(name, one_line(value)) for name, value in pairs if value]
    width = max((len(name) for name, _ in rows), default=0)
    write_out("\n".join(f"{name:<{width}}  {value}" for name, value in rows))
