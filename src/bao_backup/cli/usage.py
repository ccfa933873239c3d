"""Formats usage errors: in click's style on a terminal, and on one line elsewhere."""

from __future__ import annotations

import re

import click

from bao_backup.cli.suggestions import suggest_equivalent
from bao_backup.cli.unquoted_secrets import redacted_usage_message
from bao_backup.core.errors.base import one_line
from bao_backup.core.errors.configuration import ConfigurationError

_PROGRAM = "bao-backup"
_SUGGESTION_PATTERN = re.compile(r"\.? \(?(Did you mean [^?]*\?)\)?$")


def usage_error(error: click.ClickException) -> ConfigurationError:
    """Convert a click error to a ConfigurationError, for scripts, logs and notifications."""
    context = _error_context(error)
    command = context.command_path if context else _PROGRAM
    why = one_line(redacted_usage_message(error))
    hint = f"see {command} --help"
    if equivalent := suggest_equivalent(error):
        why, hint = equivalent
    elif suggestion := _SUGGESTION_PATTERN.search(why):
        why = why[: suggestion.start()]
        hint = f"{_uncapitalize(suggestion[1])} See {command} --help"
    return ConfigurationError(f"run {command}", _uncapitalize(why.rstrip(".")), hint=hint)


def format_usage_error(error: click.ClickException) -> str:
    """Format a usage error for a terminal. Unlike click, never quote an argument that may be a secret."""
    context = _error_context(error)
    message = f"Error: {one_line(redacted_usage_message(error))}"
    if equivalent := suggest_equivalent(error):
        why, hint = equivalent
        message = f"Error: {why}\nHint:  {hint}"
    if context is None:
        return message
    return f"{context.get_usage()}\nTry '{context.command_path} -h' for help.\n\n{message}"


def _error_context(error: click.ClickException) -> click.Context | None:
    return error.ctx if isinstance(error, click.UsageError) else None


def _uncapitalize(sentence: str) -> str:
    """Lower-case the first letter, unless the first word is an upper-case argument name such as KEY."""
    return sentence if sentence[:2].isupper() else sentence[:1].lower() + sentence[1:]
