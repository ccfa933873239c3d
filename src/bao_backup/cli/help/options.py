"""Describes options in plain language, without click's type names and range notation."""

import re
from datetime import timedelta
from typing import Any, NamedTuple

import click

from bao_backup.core.schedule.duration import format_duration

_NUMBER_ERROR_PATTERN = re.compile(r"(?:(?P<number>\S+) is not in the range|(?P<text>.*) is not a valid) .*")
_END_OF_CLAUSE = re.compile(r"(?<!e\.g)[.;] ")


class OptionHelp(NamedTuple):
    """One entry in a list of options."""

    #: The option's own long name.
    name: str
    #: All its names, and the placeholder of its value: "-c, --config PATH".
    usage: str
    text: str

    @property
    def summary(self) -> str:
        """The text up to the first full stop or semicolon."""
        return _END_OF_CLAUSE.split(self.text, maxsplit=1)[0].removesuffix(".") + "."


def describe_option(option: click.Option, context: click.Context) -> OptionHelp:
    """Build the help entry of an option."""
    name = next((name for name in option.opts if name.startswith("--")), option.opts[0])
    usage = ", ".join(sorted(option.opts, key=lambda name: name.startswith("--")))
    usage = " / ".join([usage, *option.secondary_opts])
    if not option.is_flag:
        usage += f" {_placeholder(option, name, context)}"
    sentences = [" ".join((option.help or "").split())]
    param_type = option.type
    if isinstance(param_type, click.IntRange | click.FloatRange) and param_type.max is not None:
        sentences.append(f"At most {_format_value(param_type, param_type.max)}.")
    if option.show_default:
        sentences.append(f"Default: {_format_default(option, context)}.")
    if option.required:
        sentences.append("Required.")
    return OptionHelp(name, usage, " ".join(sentences))


def reword_range_error(message: str, param_type: click.ParamType[Any]) -> str:
    """Reword click's error for an invalid number. Return any other message unchanged."""
    match = _NUMBER_ERROR_PATTERN.fullmatch(message)
    if match is None or not isinstance(param_type, click.IntRange | click.FloatRange):
        return message
    value = match["text"] or match["number"]
    if match["number"] and _is_duration(param_type):
        value = f"{float(value):g}s"
    return f"expected {_describe_range(param_type)}, got {value}."


def _describe_range(param_type: click.IntRange | click.FloatRange) -> str:
    """Describe the values that the type accepts: "a whole number from 1 to 200"."""
    noun = "a duration" if _is_duration(param_type) else "a whole number"
    low = None if param_type.min is None else _format_value(param_type, param_type.min)
    high = None if param_type.max is None else _format_value(param_type, param_type.max)
    if low and high and not param_type.min_open and not param_type.max_open:
        return f"{noun} from {low} to {high}"
    bounds = []
    if low:
        bounds.append(f"{'more than' if param_type.min_open else 'at least'} {low}")
    if high:
        bounds.append(f"{'less than' if param_type.max_open else 'at most'} {high}")
    return f"{noun} of {' and '.join(bounds)}" if bounds else noun


def _placeholder(option: click.Option, name: str, context: click.Context) -> str:
    """Return the placeholder for the option's value in the help, such as "N", "FILE" or "table|json"."""
    if isinstance(option.type, click.Choice):
        return option.make_metavar(context).strip("[]{}")
    if isinstance(option.type, click.IntRange) and not option.metavar:
        return "N"
    placeholder = option.make_metavar(context)
    return name.rpartition("-")[2].upper() if placeholder == "TEXT" else placeholder


def _format_default(option: click.Option, context: click.Context) -> str:
    if isinstance(option.show_default, str):
        return option.show_default
    default = option.get_default(context)
    if option.secondary_opts:
        return (option.opts if default else option.secondary_opts)[0]
    text = _format_value(option.type, default)
    return f'"{text}"' if " " in text else text


def _format_value(param_type: click.ParamType[Any], value: Any) -> str:
    if _is_duration(param_type) and not isinstance(value, str):
        return format_duration(timedelta(seconds=value))
    return str(value)


def _is_duration(param_type: click.ParamType[Any]) -> bool:
    return param_type.name == "duration"
