"""Checks that the source's messages mention only commands, options and files that an installation has."""

import re
from functools import cache
from pathlib import Path

import click
import pytest
from tests.cli.source_texts import PACKAGE, source_texts

from bao_backup.cli.aliases import JSON_FLAG, LATEST_FLAG
from bao_backup.cli.printed_commands import find_command, options_by_name
from bao_backup.cli.program import program
from bao_backup.core.errors import rewording as cluster_terms
from bao_backup.core.restore import rewording as restore_terms

pytestmark = pytest.mark.thorough

MENTION = re.compile(r"(?<![\w/.=-])bao-backup (?=[a-z])")
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*(?![\w*-])")
OTHER_PROGRAM = re.compile(
    r"(?<![\w/.-])"
    r"(?:age|apprise|aws|az|bao|gcloud|gpg|helm|kubectl|micromamba|pipx?|s3cmd|systemctl|useradd|uv|vault)"
    r" [a-z-]"
)
END_OF_COMMAND = re.compile(rf"[;|,()]|\. |(?<!\\)\n|{MENTION.pattern}|{OTHER_PROGRAM.pattern}")
#: The words that follow the program's name where it is the subject or the object of a sentence.
PROSE = {
    *("and", "as", "backs", "checks", "closed", "configuration", "deleted", "did"),
    *("documents", "does", "has", "image", "may", "never", "offline", "on"),
    *("reads", "requires", "run", "supports", "that", "with", "wrote"),
}
#: These files build scripts for the clouds' CLIs from fragments, or parse the options of other backup tools.
SCRIPTS_OF_OTHER_PROGRAMS = ("core/policies/", "core/convert/", "/tiers.py")


def options_of(command):
    """Return the option names that a command accepts, including aliases."""
    return {*options_by_name(command), "--help", JSON_FLAG, LATEST_FLAG}


@cache
def all_options(command=program):
    """Return the options of a command and of all its subcommands."""
    names = command.list_commands(click.Context(command)) if isinstance(command, click.Group) else ()
    below = (command.get_command(click.Context(command), name) for name in names)
    return options_of(command).union(*map(all_options, below))


def mistakes_in_commands(text):
    """Yield the commands and command options that the text mentions but the program lacks."""
    for mention in MENTION.finditer(text):
        line = END_OF_COMMAND.split(text[mention.end() :], maxsplit=1)[0]
        words = re.findall(r"[\w-]+", line)
        path, command = find_command(program, words)
        if not path:
            yield from {*words[:1]} - PROSE - {"help", "version"}
        elif isinstance(command, click.Group) and re.match(r" [a-z]", line.removeprefix(" ".join(path))):
            yield from {words[len(path)]} - PROSE
        elif not isinstance(command, click.Group):
            yield from set(OPTION.findall(line.partition(" -- ")[0])) - options_of(command)


def unknown_options(text):
    """Yield the options that no command has. Options after another program's name belong to that program."""
    for clause in re.split(r"; |(?<!\\)\n", text):
        ours = OTHER_PROGRAM.split(clause, maxsplit=1)[0]
        yield from set(OPTION.findall(ours)) - all_options()


@pytest.mark.parametrize(
    ("text", "mistakes"),
    [
        ("run bao-backup verify --all; then bao-backup secrets list --config FILE", []),
        ("upgrade to the bao-backup that wrote it", []),
        ("bao-backup policy server | bao policy write --format json", []),
        ("run bao-backup verfy --all", ["verfy"]),
        ("run bao-backup secrets lst", ["lst"]),
        ("run bao-backup list --config FILE --overwrite", ["--overwrite"]),
    ],
)
def test_the_message_checker_flags_unknown_commands_and_options_but_not_prose(text, mistakes):
    """The options of other programs are not flagged either."""
    assert list(mistakes_in_commands(text)) == mistakes


def test_every_command_that_a_message_names_exists_with_its_options():
    """This covers both hints and the examples in help texts."""
    texts = [text for text in source_texts() if MENTION.search(text.text)]
    assert len(texts) > 150
    assert [(word, str(text)) for text in texts for word in mistakes_in_commands(text.text)] == []


def test_every_option_that_a_message_names_exists():
    """Strings without a space are skipped: they are arguments for other programs, not sentences.

    The files that build or parse other programs' command lines are skipped too.
    """
    assert list(unknown_options("add --forse, or run helm upgrade --reuse-values")) == ["--forse"]
    sentences = [
        text
        for text in source_texts()
        if " " in text.text and not any(part in text.file for part in SCRIPTS_OF_OTHER_PROGRAMS)
    ]
    assert [(option, str(text)) for text in sentences for option in unknown_options(text.text)] == []


def test_no_message_cites_a_page_of_the_manual():
    """The wheel and the image have no docs folder.

    The safe's two pages may name each other, as the program writes them.
    """
    cited = [
        (text.file, page) for text in source_texts() for page in re.findall(r"\bdocs/|\w+\.md\b", text.text)
    ]
    assert {page for file, page in cited if file.startswith("core/setup/")} == {"README.md", "APPENDIX.md"}
    assert [(file, page) for file, page in cited if not file.startswith("core/setup/")] == []


@pytest.mark.parametrize(
    "pattern",
    [
        *cluster_terms._OPTION_PATTERNS,
        *cluster_terms._DRILL_REPLACEMENTS,
        *restore_terms._DOCUMENT_SUBSTITUTIONS,
    ],
)
def test_every_pattern_that_rewords_hints_for_documents_matches_a_message(pattern):
    """Otherwise a changed hint would suggest command-line options to somebody who uses a document."""
    tables = {
        Path(module.__file__).relative_to(PACKAGE).as_posix() for module in (cluster_terms, restore_terms)
    }
    texts = (text.text for text in source_texts() if text.file not in tables)
    assert any(re.search(pattern, f"; {text}") for text in texts)
