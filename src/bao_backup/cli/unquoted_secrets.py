"""Rejects a secret that was passed instead of a file name, and that the shell has split into words.

`--identity $KEY` leaves all words of the key but the first as arguments. click would repeat them as
unexpected, and a command would take one for the key of a backup, and write it into the audit trail.
`--identity FILE "$KEY"` leaves a whole key, which usage errors withhold.
"""

import re
from collections.abc import Iterator, Sequence
from functools import partial

import click

from bao_backup.cli.help.options import reword_range_error
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.blocking import call_with_timeout
from bao_backup.host.file_names import REDACTED_NAME, may_be_secret

#: Arguments that are neither files nor parts of a secret.
_RESERVED_WORDS = frozenset({"-", "--", "-h", "--help", "latest", "oldest", "random"})
#: Options for paths that a command creates, and that therefore may not exist yet.
OUTPUT_OPTIONS = frozenset({"--file", "--output-folder", "--result", "--state"})
_PATH_CHECK_TIMEOUT = 2.0
#: Extra arguments that a usage error may quote: options, and words too short for a key or a token.
_HARMLESS_WORD_PATTERN = re.compile(r"\S{,15}|--[a-z][a-z0-9-]*")


def is_input_file_option(option: click.Parameter) -> bool:
    """Whether the value of the option is, or ends in, a file or a folder that is read."""
    is_path = isinstance(option.type, click.Path) or "FILE" in (option.metavar or "")
    return isinstance(option, click.Option) and is_path and OUTPUT_OPTIONS.isdisjoint(option.opts)


def reject_split_secret(command: click.Command, words: Sequence[str]) -> None:
    """Raise ConfigurationError if a secret seems to have been passed, unquoted, instead of a file name.

    The shell splits the value in `--identity $KEY` into several words. This shows as a file option whose file
    does not exist, followed by a word that is neither an option nor a file.
    """
    options = list(_all_options(command))
    reserved = _RESERVED_WORDS.union(*(option.opts + option.secondary_opts for option in options))
    file_options = {name for option in options if is_input_file_option(option) for name in option.opts}
    for index, word in enumerate(words):
        name, equals, value = word.partition("=")
        next_words = [value, *words[index + 1 : index + 2]] if equals else words[index + 1 : index + 3]
        if name not in file_options or len(next_words) < 2:
            continue
        file, following = next_words
        if name == "--namespace-keys":
            file = file.partition("=")[2].strip("=") or file
        if file in reserved or following.partition("=")[0] in reserved or file.startswith("age1"):
            continue
        if looks_like_secret(file) and looks_like_secret(following):
            why = "no such file, and more words follow; none is shown, as they may be a secret"
            hint = "pass the file's name, not its content; quote a name that has spaces"
            raise ConfigurationError(f"read the file of {name}", why, hint=hint)


def redacted_usage_message(error: click.ClickException) -> str:
    """Return click's error message, without extra arguments that may be secrets."""
    message = error.format_message()
    if isinstance(error, click.NoSuchOption):  # a key in PEM begins with dashes
        return f"No such option {REDACTED_NAME}" if _needs_redaction(error.option_name) else message
    if isinstance(error, click.BadParameter) and error.param is not None:
        return message.replace(error.message, reword_range_error(error.message, error.param.type))
    extra = re.fullmatch(r"(Got unexpected extra arguments?) \((.*)\)", message, re.DOTALL)
    if extra and any(map(_needs_redaction, extra[2].split())):
        return f"{extra[1]} {REDACTED_NAME}"
    return message


def _needs_redaction(word: str) -> bool:
    return not _HARMLESS_WORD_PATTERN.fullmatch(word) and looks_like_secret(word)


def _all_options(command: click.Command) -> Iterator[click.Option]:
    yield from (parameter for parameter in command.params if isinstance(parameter, click.Option))
    if isinstance(command, click.Group):
        for subcommand in command.commands.values():
            yield from _all_options(subcommand)


def looks_like_secret(word: str) -> bool:
    """Like `may_be_secret`, but with a timeout."""
    try:
        return call_with_timeout(_PATH_CHECK_TIMEOUT, partial(may_be_secret, word))
    except TimeoutError:
        return False  # it is a path on a share that hangs, which the run's deadline reports
