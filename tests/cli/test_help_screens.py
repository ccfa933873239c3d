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
    """Yield the command and all its subcommands, each with its path."""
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
    """A function that returns the output of a successful command line, at a terminal 200 columns wide."""
    monkeypatch.setenv("COLUMNS", "200")

    def run(line):
        answer = command(*line.split(), config=None)
        assert (answer.code, answer.err) == (0, "")
        return answer.out

    return run


def sections_of(text):
    """Map each section's title to the first long name of each of its entries."""
    found = re.findall(r"^(\w[\w ]*):\n((?:  .*\n)+)", text, re.MULTILINE)
    return {title: re.findall(r"^  (?:-\w, )?([^\s,]+)", lines, re.MULTILINE) for title, lines in found}


@pytest.mark.parametrize("path", TREE)
def test_the_short_help_fits_32_lines_with_usage_purpose_and_whole_examples(help_of, path):
    """The last paragraph points to `--help` for the rest."""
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
def test_the_full_help_has_examples_first_and_all_options_and_descriptions(help_of, path):
    """The examples directly follow the usage and the purpose.

    No visible option is missing, nor any word of the docstring or the epilog.
    """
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
def test_help_fits_80_columns_and_has_no_click_notation_or_docs_path(help_of, path, flag):
    """Wrapped examples break when they are pasted, and an installation has no docs folder."""
    text = help_of(f"{path} {flag}")
    assert [line for line in text.splitlines() if len(line) > 80] == []
    assert NOTATION.findall(text) == []
    assert "docs/" not in text


def test_every_command_with_many_options_has_a_list_of_common_ones_that_all_exist():
    """Otherwise a renamed option would silently disappear from the short help."""
    long = {path for path, command in TREE.items() if len(command.params) > MAX_UNGROUPED_OPTIONS}
    assert long <= COMMON_OPTIONS.keys()
    for path, names in COMMON_OPTIONS.items():
        assert set(names.split()) <= options_by_name(TREE[path]).keys(), path
    known = {name for command in TREE.values() for name in options_by_name(command)}
    assert SECTION_BY_OPTION.keys() - known == {"--json", "-h", "--help"}


def test_help_groups_a_long_option_list_into_sections_but_not_a_short_one(help_of):
    """The command's own options come first."""
    sections = sections_of(help_of("secrets restore --help"))
    titles = ["Examples", "Description", "Options", "Cluster and target", "Server", "Keys", "Output"]
    assert list(sections) == titles
    assert "--yes" in sections["Options"]
    assert "--unseal-keys" in sections["Keys"]
    assert list(sections_of(help_of("crds --help")))[2:] == ["Options"]


def test_both_help_screens_list_all_commands_and_put_init_first(help_of):
    """The short help lists easily confused commands among the common ones. The full help lists exit codes."""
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
def test_help_shows_aliases_limits_and_defaults_in_plain_words(help_of, line, shown):
    assert shown in " ".join(help_of(line).split())


@pytest.mark.parametrize("value", ["-1", "many"])
def test_an_invalid_number_for_a_numeric_option_is_refused_in_plain_words(command, value):
    """The error must not use click's notation for ranges, such as `>=`."""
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


def test_epilog_parsing_separates_notes_from_examples_and_never_cuts_an_example():
    """The short help also omits examples that need their own introduction."""
    examples = "Examples:\n  bao-backup a \\\n    --b\n  bao-backup c\n\nElse:\n  bao-backup d"
    epilog = Epilog.parse(f"\b\n{examples}\n\n\b\nCodes:\n  0 OK\n")
    assert epilog == (examples, "Codes:\n  0 OK")
    assert epilog.first_examples(0) == epilog.first_examples(2) == ["  bao-backup a \\", "    --b"]
    assert epilog.first_examples(9)[2:] == ["  bao-backup c"]


def test_the_programs_help_imports_no_command_module():
    """The help must work without the optional extras, and start quickly."""
    script = (
        "import sys; from bao_backup.cli.main import main; main(['-h']); main(['--help']);"
        "sys.exit(any(name.startswith('bao_backup.cli.commands') for name in sys.modules))"
    )
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, check=False).returncode == 0
