"""Asks the questions of `init` on a terminal, and repeats one whose answer does not work."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import click

from bao_backup.cli.help.options import with_plain_range
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.terminal.output import print_error, print_message

DOING = "create a configuration"
COUNT: click.ParamType[Any] = click.IntRange(0, 10_000)


def _parse_count(text: str) -> int:
    try:
        return int(COUNT.convert(text, None, None))
    except click.BadParameter as error:
        raise click.BadParameter(with_plain_range(error.message, COUNT)) from error


class Questions:
    """Takes each answer from its option, or else asks for it."""

    def __init__(self, *, interactive: bool) -> None:
        self.interactive = interactive

    def answer(self, question: str, given: str | None, option: str, *, default: str | None = None) -> str:
        """The option's value, or else the answer to the question."""
        if given:
            return given
        if not self.interactive:
            raise ConfigurationError(
                DOING, f"{option} is missing", hint=f"pass {option}, or run init interactively at a terminal"
            )
        return self._prompt(question, default=default or "")

    def secret(self, question: str) -> str:
        """Ask for a secret, and return it without surrounding white space. The input is not shown."""
        return self._prompt(question, hidden=True)

    def count(self, question: str, given: int) -> int:
        """A number of backups to keep. `given` is the default of the question."""
        if not self.interactive:
            return given
        count: int = click.prompt(question, default=given, value_proc=_parse_count, err=True)
        return count

    def _prompt(self, question: str, *, default: str = "", hidden: bool = False) -> str:
        while True:
            text: str = click.prompt(
                question, default=default, show_default=bool(default), hide_input=hidden, err=True
            )
            if text.strip():
                return text.strip()
            print_message("enter an answer, or press Ctrl-C to quit")

    def until_tried(
        self,
        question: str,
        given: str | None,
        option: str,
        attempt: Callable[[str], str],
        *,
        offer: bool = False,
        keep_offer: bool = False,
    ) -> str:
        """Repeat the question until `attempt` accepts the answer. `offer`: `given` is only the default.

        A refused answer is not offered again, unless `keep_offer`: a further answer may have been wrong.
        """
        proposal = given if offer and self.interactive else None
        while True:
            text = self.answer(question, None if proposal else given, option, default=proposal)
            try:
                print_message(attempt(text))
            except BaoBackupError as error:
                if not self.interactive:
                    raise
                print_error(error)
                given, proposal = None, proposal if keep_offer or text != proposal else None
            else:
                return text
