"""Help texts, and errors for wrong command lines."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from tests.cli.conftest import Command

from bao_backup import __version__
from bao_backup.cli.program import COMMANDS, program

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("name", COMMANDS)
def test_each_command_has_help_with_an_example(command: Command, name: str) -> None:
    """Each help text has an example."""
    answer = command(name, "--help", config=None)
    assert answer.code == 0
    assert answer.out.startswith(f"Usage: bao-backup {name}")
    assert f"  bao-backup {name}" in answer.out.partition("Examples:")[2]
    assert not answer.err


@pytest.mark.parametrize("name", ["", *COMMANDS])
def test_help_fits_a_terminal_of_80_columns(command: Command, name: str) -> None:
    """Folded examples are hard to read, and break when they are pasted."""
    out = command(*name.split(), "--help", config=None).out
    assert out.startswith("Usage:")
    assert [line for line in out.splitlines() if len(line) > 80] == []


def test_the_program_lists_its_commands_and_exit_codes(command: Command) -> None:
    """One screen for all."""
    answer = command("--help", config=None)
    assert answer.code == 0
    assert all(f"\n  {name} " in answer.out for name in COMMANDS)
    assert all(f"{code} " in answer.out.partition("Exit codes:")[2] for code in range(10))


def sections_of(text):
    """Title -> the first word of each entry."""
    found = re.findall(r"^(\w[\w ]*):\n((?:  .*\n)+)", text, re.MULTILINE)
    return {title: re.findall(r"^  (?:-\w, )?(\S+)", lines, re.MULTILINE) for title, lines in found}


def test_commands_are_grouped_by_task(command):
    """Everyday ones first."""
    sections = sections_of(command("--help", config=None).out)
    assert list(sections)[:2] == ["Options", "Back up and restore"]
    assert {"verify", "prove", "drill"} <= set(sections["Check stored backups"])


def test_a_long_list_of_options_is_grouped(command):
    """The command's own come first, and none is lost. A short list stays whole."""
    sections = sections_of(command("secrets", "restore", "--help", config=None).out)
    assert list(sections) == ["Options", "Cluster and target", "Server", "Keys", "Output"]
    assert "--yes" in sections["Options"]
    assert "--unseal-keys" in sections["Keys"]
    options = program.get_command(None, "secrets").commands["restore"].params
    known = [name for option in options for name in option.opts if name.startswith("--")]
    assert sorted(name for names in sections.values() for name in names) == sorted([*known, "--help"])
    assert list(sections_of(command("show", "--help", config=None).out)) == ["Options"]


def test_h_is_help(command: Command) -> None:
    """As everywhere."""
    short, long = command("list", "-h", config=None), command("list", "--help", config=None)
    assert (short.code, short.out, short.err) == (0, long.out, "")


def test_a_mistyped_command_is_told_the_right_one(command: Command) -> None:
    """The error suggests the most similar command."""
    assert command("lsit", config=None).complaint == (
        "bao-backup: InvalidConfiguration: cannot run bao-backup: no such command 'lsit'; "
        "did you mean 'list'? See bao-backup --help"
    )


def test_the_version(command: Command) -> None:
    """Name and number, and the commit in a checkout."""
    out = command("--version", config=None).out
    assert re.fullmatch(rf"bao-backup, version {__version__}( \(commit [0-9a-f]{{8}}(-dirty)?\))?\n", out)


def test_nothing_at_all_is_answered_with_help(command: Command) -> None:
    """On standard error, as a mistake."""
    answer = command(config=None)
    assert (answer.code, answer.out) == (1, "")
    assert answer.err.startswith("Usage: bao-backup [OPTIONS] COMMAND")


@pytest.mark.parametrize(
    ("options", "why"),
    [
        (
            ["--certificate", __file__],
            "the PEM has no certificate, or the key does not belong to it; check --certificate",
        ),
        (["--key", __file__], "--key needs --certificate; give --certificate, too"),
    ],
)
def test_a_dev_server_without_its_certificate_says_so(command: Command, options: list[str], why: str) -> None:
    """The error is clear, and the server does not start without TLS."""
    answer = command("dev-server", "--port", "0", *options, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.complaint


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        ("nonsense", "no such command 'nonsense'"),
        ("--nonsense", "no such option '--nonsense'"),
        ("list --nonsense", "no such option '--nonsense'"),
        ("list --outptu json", "no such option '--outptu'; did you mean '--output'?"),
        ("list --output xml", "'xml' is not one of 'table', 'json'"),
        ("list surplus", "got unexpected extra argument (surplus)"),
        ("list --state good", "'good' is not one of 'proven', 'unproven'"),
        ("show", "missing argument 'KEY'"),
        ("download latest", "missing argument 'FILE'"),
        ("inspect", "missing argument 'FILE|KEY'"),
        ("verify", "one of KEY, --all and --unproven is needed"),
        ("verify latest --all", "one of KEY, --all and --unproven is needed"),
        ("serve", "missing option '--config'"),
        ("serve --config x --max-runs 0", "0 is not in the range 1<=x<=1000"),
        ("trigger", "missing argument '[NAMESPACE/]NAME'"),
        ("dev-server --port x", "'x' is not a valid integer"),
        ("completion tcsh", "'tcsh' is not one of"),
    ],
)
def test_wrong_usage_is_exit_1_and_one_line(command: Command, arguments: str, why: str) -> None:
    """The error has the problem and a hint, and standard output is empty."""
    answer = command(*arguments.split(), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert answer.err.splitlines() == [answer.complaint]
    assert answer.complaint.startswith("bao-backup: InvalidConfiguration: ")
    assert why.lower() in answer.complaint.lower()
    assert answer.complaint.endswith(" --help") or "give one of them" in answer.complaint
