"""Splits a page into steps: the commands, YAML and programs that a reader copies from it."""

import re
from dataclasses import dataclass, replace

from markdown_it import MarkdownIt
from tests.harness.page import COMMANDS, PRINTED
from tests.project.tree import ROOT

SHELL, YAML, PYTHON, CRONTAB = "sh", "yaml", "python", "crontab"
#: One command: a here-document, or a line with its continuations after a backslash or a pipe.
_COMMAND = re.compile(r"^.*<<'?(\w+)'?\n(?:.*\n)*?\1$|^(?:.*[\\|]\n)*.+$", re.MULTILINE)


@dataclass(frozen=True)
class Step:
    """One command of a block, or a whole block in another language."""

    page: str
    heading: str
    #: The line on which its block begins.
    line: int
    language: str
    text: str
    #: The output of the whole block, as the page shows it.
    prints: str = ""

    def __str__(self):
        return f"{self.page}:{self.line}: {self.text.splitlines()[0]}"

    def matches(self, words):
        """Whether `words` is the step's page, its heading, or part of its text.

        In a tuple, all must match.
        """
        if isinstance(words, tuple):
            return all(map(self.matches, words))
        return words in (self.page, self.heading) or words in self.text


def steps_of(page):
    """Return the steps of a page, given its path in the project."""
    return steps_in((ROOT / page).read_text(encoding="utf-8"), page)


def steps_in(markdown, page):
    """Return the steps of all fenced and indented blocks, in order. All Python blocks form one program."""
    steps = [step for block in _blocks(markdown, page) for step in _commands(block)]
    python = [step for step in steps if step.language == PYTHON]
    program = "\n\n".join(step.text for step in python)
    return [
        replace(step, text=program) if step in python else step for step in steps if step not in python[1:]
    ]


def _blocks(markdown, page):
    tokens = MarkdownIt().parse(markdown)
    blocks, heading = [], ""
    for number, token in enumerate(tokens):
        if token.type == "heading_open":
            heading = tokens[number + 1].content
        elif token.info == PRINTED:
            if blocks and blocks[-1].heading == heading and blocks[-1].language != YAML:
                blocks[-1] = replace(blocks[-1], prints=blocks[-1].prints + token.content)
        elif token.type in ("fence", "code_block"):
            blocks.append(Step(page, heading, token.map[0] + 1, _language(token), token.content.strip("\n")))
    return blocks


def _language(token):
    if not token.info:
        return YAML if re.match(r"\w+:\s", token.content) else SHELL
    return SHELL if token.info in COMMANDS else token.info


def _commands(block):
    if block.language != SHELL:
        return [block]
    commands = [found[0] for found in _COMMAND.finditer(block.text)]
    if not block.text.startswith("$ "):
        return [replace(block, text=command) for command in commands]
    output = "".join(f"{line}\n" for line in commands if not line.startswith("$ "))
    typed = [line.removeprefix("$ ") for line in commands if line.startswith("$ ")]
    return [replace(block, text=command, prints=output + block.prints) for command in typed]
