"""Splits a command's epilog into its examples and its notes.

An epilog starts with "Examples:". An example is an indented command, and a backslash continues it on the next
line. Unindented lines introduce the examples below them. Whatever follows the last example is a note.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from bao_backup.cli.printed_commands import PROGRAM

_INDENTED_BLOCK = re.compile(r"(?:^  .*\n)+", re.MULTILINE)
_COMMAND = re.compile(r"^  (?:.*\\\n)*.*", re.MULTILINE)


class Epilog(NamedTuple):
    """The parts of an epilog, as they are printed."""

    #: All examples, with their introductions.
    examples: str
    notes: str

    @classmethod
    def parse(cls, epilog: str | None) -> Epilog:
        """Split the text after the last indented block that runs this program."""
        text = (epilog or "").replace("\b\n", "").replace("\b", "") + "\n"
        ends = [block.end() for block in _INDENTED_BLOCK.finditer(text) if f"{PROGRAM} " in block[0]]
        end = max(ends, default=0)
        return cls(text[:end].strip("\n"), text[end:].strip("\n"))

    def first_examples(self, max_lines: int) -> list[str]:
        """The leading examples that need no introduction and fit into `max_lines`. At least one."""
        block = _INDENTED_BLOCK.search(self.examples + "\n")
        lines: list[str] = []
        for example in _COMMAND.findall(block[0] if block else ""):
            if lines and len(lines) + example.count("\n") + 1 > max_lines:
                break
            lines += example.splitlines()
        return lines
