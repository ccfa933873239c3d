"""The short and the full help of every command and subcommand."""

import re
import subprocess
import sys

import click
import pytest

from bao_backup.cli.command_table import COMMANDS, COMMON_COMMANDS
from bao_backup.cli.help.screens import COMMON_OPTIONS, MAX_UNGROUPED_OPTIONS, SECTION_BY_OPTION, Epilog
from bao_backup.cli.printed_commands import options_by_name
from bao_backup.cli.program import program


def walk(path, command):
    """The command and all those below it, each with its path."""
    yield path, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from walk(f"{path} {name}".strip(), command.get_command(context, name))


TREE = dict(walk("", program))
#: click's names for types, and its notations for ranges and defaults.
NOTATION = re.compile(r"\b(?:INTEGER|FLOAT|RANGE|TEXT|BOOLEAN)\b|\bx[<>]|<=?x|\[default:|\[required|\x08")


@pytest.fixture
def help_of(command, monkeypatch):
    """The output of a successful call, at a terminal that is wider than the help may be."""
    monkeypatch.setenv("COLUMNS", "200")

    def run(line):
        answer = command(*line.split(), config=None)
        assert (answer.code, answer.err) == (0, "")
        return answer.out

    return run


def sections_of(text):
    """Title -> the first long name of each entry."""
    found = re.findall(r"^(\w[\w ]*):\n((?:  .*\n)+)", text, re.MULTILINE)
    return {title: re.findall(r"^  (?:-\w, )?([^\s,]+)", lines, re.MULTILINE) for title, lines in found}


@pytest.mark.parametrize("path", TREE)
def test_the_short_help_fits_a_screen(help_of, path):
    """Usage, purpose, whole examples, and where the rest is."""
    text = help_of(f"{path} -h")
    usage, purpose, examples, *_, last = text.split("\n\n")
    assert len(text.splitlines()) <= 32
    assert usage.startswith(f"Usage: bao-backup {path}")
    assert purpose.endswith(".")
    assert examples.startswith("Examples:\n")
    assert f"bao-backup {path}" in examples
    assert not examples.endswith("\\")
    assert "--help" in last


@pytest.mark.parametrize("path", TREE)
def test_the_full_help_has_everything_and_examples_first(help_of, path):
    """No option, and no word of the docstring or the epilog, is lost."""
    text = help_of(f"{path} --help")
    assert help_of(f"help {path}") == text
    assert text.split("\n\n")[2].startswith("Examples:\n")
    listed = " ".join(re.findall(r"^  (-\S.*?)(?:  |$)", text, re.MULTILINE))
    visible = {name for name, option in options_by_name(TREE[path]).items() if not option.hidden}
    assert visible <= set(re.split("[ ,]", listed))
    written = (TREE[path].help + " " + (TREE[path].epilog or "")).replace("\b", "")
    assert set(written.split()) <= set(text.split())


@pytest.mark.parametrize("flag", ["-h", "--help"])
@pytest.mark.parametrize("path", TREE)
def test_help_has_80_columns_and_no_notation_of_click(help_of, path, flag):
    """Folded examples break when they are pasted. An installation has no docs folder."""
    text = help_of(f"{path} {flag}")
    assert [line for line in text.splitlines() if len(line) > 80] == []
    assert NOTATION.findall(text) == []
    assert "docs/" not in text


def test_each_long_list_has_common_options_that_exist():
    """A renamed option would silently leave the short help."""
    long = {path for path, command in TREE.items() if len(command.params) > MAX_UNGROUPED_OPTIONS}
    assert long <= COMMON_OPTIONS.keys()
    for path, names in COMMON_OPTIONS.items():
        assert set(names.split()) <= options_by_name(TREE[path]).keys(), path
    known = {name for command in TREE.values() for name in options_by_name(command)}
    assert SECTION_BY_OPTION.keys() - known == {"--json", "-h", "--help"}


def test_a_long_list_of_options_is_grouped(help_of):
    """The command's own come first. A short list stays whole."""
    sections = sections_of(help_of("secrets restore --help"))
    titles = ["Examples", "Description", "Options", "Cluster and target", "Server", "Keys", "Output"]
    assert list(sections) == titles
    assert "--yes" in sections["Options"]
    assert "--unseal-keys" in sections["Keys"]
    assert list(sections_of(help_of("crds --help")))[2:] == ["Options"]


def test_the_program_lists_its_commands_from_init_on(help_of):
    """Both kinds of help name every command, and describe those that are easily confused."""
    short, full = help_of("-h"), help_of("--help")
    assert sections_of(short)["Common commands"] == list(COMMON_COMMANDS)
    assert set(COMMANDS) <= set(re.split(r"[\s,]", short))
    assert re.findall(r"^  ([a-z-]+)  +[A-Z]", full.partition("Options:")[0], re.MULTILINE) == list(COMMANDS)
    assert COMMON_COMMANDS[0] == next(iter(COMMANDS)) == "init"
    assert {"verify", "scrub", "prove", "drill", "show", "inspect"} <= set(COMMON_COMMANDS)
    assert all(f" {code}  " in full.partition("Exit codes:")[2] for code in range(10))


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ("--help", "help [COMMAND]"),
        ("list --help", "--json"),
        ("verify --help", "--latest"),
        ("restore -h", "-y, --yes"),
        ("prune -h", "--max-count, --keep-last N"),
        ("serve --help", "At most 24h. Default: 5m."),
        ("reseal --help", "At most 255. Required."),
        ("operator --help", "Default: --lease."),
    ],
)
def test_aliases_limits_and_defaults_are_shown(help_of, line, shown):
    """In words."""
    assert shown in " ".join(help_of(line).split())


@pytest.mark.parametrize("value", ["-1", "many"])
def test_no_wrong_number_is_reported_in_the_notation_of_click(command, value):
    """For every option that takes a number."""
    numbers = [
        (path, option.opts[0])
        for path, leaf in TREE.items()
        for option in leaf.params
        if isinstance(option.type, click.IntRange | click.FloatRange)
    ]
    assert len(numbers) > 20
    for path, name in numbers:
        answer = command(*path.split(), f"{name}={value}", config=None)
        output = answer.out + answer.err
        assert answer.code
        assert re.search("expected .*(whole number|duration)", output), output
        assert not re.search("range|<=|>=", output), output


def test_notes_are_told_from_examples():
    """The short help never cuts an example, and shows none that needs its introduction."""
    examples = "Examples:\n  bao-backup a \\\n    --b\n  bao-backup c\n\nElse:\n  bao-backup d"
    epilog = Epilog.parse(f"\b\n{examples}\n\n\b\nCodes:\n  0 OK\n")
    assert epilog == (examples, "Codes:\n  0 OK")
    assert epilog.first_examples(0) == epilog.first_examples(2) == ["  bao-backup a \\", "    --b"]
    assert epilog.first_examples(9)[2:] == ["  bao-backup c"]


def test_the_help_of_the_program_imports_no_command():
    """It must work without the extras, and start quickly."""
    script = (
        "import sys; from bao_backup.cli.main import main; main(['-h']); main(['--help']);"
        "sys.exit(any(name.startswith('bao_backup.cli.commands') for name in sys.modules))"
    )
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, check=False).returncode == 0
