"""Formats usage errors: in click's style on a terminal, and on one line elsewhere."""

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
    """Convert a click error to a ConfigurationError, for scripts, logs and notifications."""
    context = _context_of(error)
    command = context.command_path if context else _PROGRAM
    why = one_line(usage_message(error))
    hint = f"see {command} --help"
    if equivalent := explain_habit(error):
        why, hint = equivalent
    elif suggestion := _SUGGESTION.search(why):
        why = why[: suggestion.start()]
        hint = f"{_lowered(suggestion[1])} See {command} --help"
    return ConfigurationError(f"run {command}", _lowered(why.rstrip(".")), hint=hint)


def format_usage_error(error: click.ClickException) -> str:
    """Format a usage error for a terminal. Unlike click, never quote an argument that may be a secret."""
    context = _context_of(error)
    message = f"Error: {one_line(usage_message(error))}"
    if equivalent := explain_habit(error):
        why, hint = equivalent
        message = f"Error: {why}\nHint:  {hint}"
    if context is None:
        return message
    return f"{context.get_usage()}\nTry '{context.command_path} -h' for help.\n\n{message}"


def _context_of(error: click.ClickException) -> click.Context | None:
    return error.ctx if isinstance(error, click.UsageError) else None


def _lowered(sentence: str) -> str:
    """Lower-case the first letter, unless the first word is an upper-case argument name such as KEY."""
    return sentence if sentence[:2].isupper() else sentence[:1].lower() + sentence[1:]
