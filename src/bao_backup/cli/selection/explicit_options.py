"""The options that were given explicitly, without those left at their defaults."""

from __future__ import annotations

from collections.abc import Mapping

import click
from click.core import ParameterSource

from bao_backup.core.errors.configuration import ConfigurationError


def on_command_line() -> dict[str, str]:
    """Parameter name -> option ("--from"), for each option on the command line."""
    context = click.get_current_context()
    return {
        each.name: each.opts[0]
        for each in context.command.params
        if each.name and context.get_parameter_source(each.name) is ParameterSource.COMMANDLINE
    }


def check_empty(doing: str, given: Mapping[str, object]) -> None:
    """Raise ConfigurationError for an option with an empty value, as an unset shell variable leaves it.

    An empty --expect-sha256, for example, would check nothing.

    Args:
        doing: the command's action, for the error.
        given: parameter name -> value.
    """
    for name, option in on_command_line().items():
        value = given.get(name)
        if isinstance(value, str) and not value.strip().removeprefix("sha256:"):
            raise ConfigurationError(doing, f"{option} is empty", hint=f"omit {option}, or give it a value")
