"""Reports a mistake in the command line: as click does at a terminal, and on one line elsewhere."""

from __future__ import annotations

import re

import click

from bao_backup.cli.suggestions import explain_habit
from bao_backup.cli.unquoted_secrets import usage_message
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError

_PROGRAM = "bao-backup"
_SUGGESTION = re.compile(r"\.? \(?(Did you mean [^?]*\?)\)?$")


def usage_error(error: click.ClickException) -> ConfigurationError:
    """The mistake as an error with a reason, for scripts, logs and notifications."""
    context = _context_of(error)
    command = context.command_path if context else _PROGRAM
    why, hint = one_line(usage_message(error)), f"see {command} --help"
    if habit := explain_habit(error):
        why, hint = habit
    elif suggestion := _SUGGESTION.search(why):
        why, hint = why[: suggestion.start()], f"{_lowered(suggestion[1])} See {command} --help"
    return ConfigurationError(f"run {command}", _lowered(why.rstrip(".")), hint=hint)


def format_usage_error(error: click.ClickException) -> str:
    """The mistake for a terminal. Unlike click's own text, it repeats no word that may be a secret."""
    context = _context_of(error)
    mistake = f"Error: {one_line(usage_message(error))}"
    if habit := explain_habit(error):
        mistake = f"Error: {habit[0]}\nHint:  {habit[1]}"
    if context is None:
        return mistake
    return f"{context.get_usage()}\nTry '{context.command_path} -h' for help.\n\n{mistake}"


def _context_of(error: click.ClickException) -> click.Context | None:
    return error.ctx if isinstance(error, click.UsageError) else None


def _lowered(sentence: str) -> str:
    """The sentence as a clause. A first word in capitals, such as KEY, is the name of an argument."""
    return sentence if sentence[:2].isupper() else sentence[:1].lower() + sentence[1:]
