"""Finds in a command's output what would worry a reader, and the commands that it tells them to run."""

import re

import click
from tests.harness.page import not_printed

from bao_backup.cli.program import program

_ALARM = re.compile(
    r"""^\s*(?:warning:|->|Error:|bao-backup:|Traceback)  # warnings, remedies and errors
    | \s\s(?:Warning|Failed|NotPermitted)\s\s             # lines of `check`
    | \b(?:WARNING|ERROR|CRITICAL|UNKNOWN)\b              # `health`, and the log of `serve`
    """,
    re.VERBOSE,
)
_WORDS = re.compile(r"'[^']*'|\S+")
#: A plain word, unless commands take it as an argument; or the beginning of a comment.
_PROSE = re.compile(r"(?!(latest|store|server|lifecycle|[a-f]{8})$)[a-z]+|#")
_PLACEHOLDER = re.compile(r"\s[A-Z]{2,}(?:\s|$)")


def alarms(printed, shown=""):
    """The lines with a warning, a remedy or an error, except those that the page has `shown`."""
    expected = list(filter(_ALARM.search, shown.splitlines()))
    found = filter(_ALARM.search, printed.splitlines())
    return [line for line in found if all(not_printed(each, line) for each in expected)]


def commands_in(printed):
    """The commands of bao-backup that the text offers, also within sentences.

    Left out are forms with a placeholder such as ID, and mentions in the comments of a printed script.
    """
    lines = [line for line in printed.splitlines() if not line.startswith("#")]
    rests = [rest for line in lines for rest in re.split(r"(?<![\w/-])bao-backup ", line)[1:]]
    commands = [_command_at_start(re.split(r'[`"]|[;,.)](?: |$)', rest)[0]) for rest in rests]
    return [command for command in commands if command and not _PLACEHOLDER.search(command)]


def _command_at_start(text):
    """The command ends at the first plain word that is not the value of an option."""
    words, taken, command = _WORDS.findall(text), ["bao-backup"], program
    while words and isinstance(command, click.Group):
        command = command.get_command(click.Context(command), words[0])
        taken.append(words.pop(0))
    if command in (None, program):
        return None
    options = [each for each in command.params if isinstance(each, click.Option) and not each.is_flag]
    with_value = {name for option in options for name in option.opts}
    for word in words:
        if _PROSE.fullmatch(word) and taken[-1] not in with_value:
            break
        taken.append(word)
    return " ".join(taken)
