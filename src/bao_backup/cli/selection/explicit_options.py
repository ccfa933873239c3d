"""The options that were given explicitly, without those left at their defaults."""

from collections.abc import Mapping

import click
from click.core import ParameterSource

from bao_backup.core.errors.configuration import ConfigurationError


def explicit_option_names() -> dict[str, str]:
    """Map the parameter name of each option on the command line to its option name, such as "--from"."""
    context = click.get_current_context()
    return {
        parameter.name: parameter.opts[0]
        for parameter in context.command.params
        if parameter.name and context.get_parameter_source(parameter.name) is ParameterSource.COMMANDLINE
    }


def reject_empty_options(doing: str, values: Mapping[str, object]) -> None:
    """Raise ConfigurationError for an option with an empty value, such as an unset shell variable.

    An empty --expect-sha256, for example, would check nothing.

    Args:
        doing: the command's action, for the error.
        values: parameter name -> value.
    """
    for name, option in explicit_option_names().items():
        value = values.get(name)
        if isinstance(value, str) and not value.strip().removeprefix("sha256:"):
            raise ConfigurationError(doing, f"{option} is empty", hint=f"omit {option}, or give it a value")
