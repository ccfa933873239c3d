"""Finds the warnings and errors in a command's output, and the commands that the output suggests."""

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
#: Matches a plain word that is not a known command argument, or the start of a comment.
_PROSE = re.compile(r"(?!(latest|store|server|lifecycle|[a-f]{8})$)[a-z]+|#")
_PLACEHOLDER = re.compile(r"\s[A-Z]{2,}(?:\s|$)")


def alarms(printed, shown=""):
    """Return the lines with a warning, a remedy or an error, except those that the page has `shown`."""
    expected = list(filter(_ALARM.search, shown.splitlines()))
    found = filter(_ALARM.search, printed.splitlines())
    return [line for line in found if all(not_printed(each, line) for each in expected)]


def commands_in(printed):
    """Return the bao-backup commands that the text suggests, including those inside sentences.

    Commands with a placeholder such as ID are skipped, and so are comments in a printed script.
    """
    lines = [line for line in printed.splitlines() if not line.startswith("#")]
    rests = [rest for line in lines for rest in re.split(r"(?<![\w/-])bao-backup ", line)[1:]]
    commands = [_command_at_start(re.split(r'[`"]|[;,.)](?: |$)', rest)[0]) for rest in rests]
    return [command for command in commands if command and not _PLACEHOLDER.search(command)]


def _command_at_start(text):
    """Return the command that starts the text. It ends at the first plain word that is no option's value."""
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
