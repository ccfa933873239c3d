"""Errors are one line, and --verbose adds the cause."""

import re
from collections.abc import Iterator

import click
import pytest
from tests.cli.conftest import Command
from tests.cli.test_process import on_terminal
from tests.cli.world import World
from tests.project.tree import source_files

from bao_backup.cli.program import program


@pytest.fixture
def crashing_command() -> Iterator[str]:
    """The name of a command that fails unexpectedly, with a secret in the exception."""

    @click.command("defect")
    @click.option("--verbose", is_flag=True, expose_value=False)
    def fail() -> None:
        raise LookupError("hvs.SECRET")

    program.add_command(fail)
    yield "defect"
    del program.commands["defect"]


def test_an_unexpected_exception_exits_8_with_one_line_and_no_traceback(
    command: Command, crashing_command: str
) -> None:
    """The exception's text is left out, since it may contain a secret."""
    answer = command(crashing_command, config=None)
    assert (answer.code, answer.out) == (8, "")
    assert answer.err == (
        "bao-backup: InternalError: cannot finish the command: unexpected LookupError; "
        "run the command again with --verbose, and report the output as a bug\n"
    )


def test_an_unexpected_exception_prints_its_traceback_with_verbose(
    command: Command, crashing_command: str
) -> None:
    answer = command(crashing_command, "--verbose", config=None)
    assert answer.code == 8
    assert "Traceback (most recent call last)" in answer.err
    assert "LookupError: hvs.SECRET" in answer.err


@pytest.mark.parametrize("name", ["list", "backup"])
def test_verbose_as_option_or_variable_prints_the_cause_below_the_error_line(
    command: Command, world: World, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The error is a configuration file with invalid YAML, and the variable is BAO_BACKUP_VERBOSE."""
    world.config.write_text("kind: [")
    plain = command(name)
    assert plain.err.splitlines() == [plain.error_line]
    by_option = command(name, "--verbose")
    monkeypatch.setenv("BAO_BACKUP_VERBOSE", "1")
    by_variable = command(name)
    for verbose in (by_option, by_variable):
        assert verbose.code == plain.code == 1
        assert verbose.err.startswith(plain.err)
        assert "yaml.parser.ParserError" in verbose.err


@pytest.mark.parametrize("arguments", ["list", "show latest", "verify --all", "prune", "inspect latest"])
def test_with_json_a_missing_target_folder_exits_5_and_leaves_standard_output_empty(
    command: Command, world: World, arguments: str
) -> None:
    """A script must get either a complete document or nothing."""
    world.configure(world.document(retention={"maxCount": 1}))
    world.target.rmdir()
    answer = command(*arguments.split(), "--output", "json")
    assert (answer.code, answer.out) == (5, "")
    assert "BucketNotFound" in answer.error_line


def test_no_source_file_suggests_pip_install_with_the_bare_package_name() -> None:
    """In a public index, the name may belong to a stranger.

    Results, statuses and the API show hints unchanged, so the source itself must not contain the command.
    """
    sources = source_files()
    bare = re.compile(r"pip install '?bao-backup")
    assert [file.name for file in sources if bare.search(file.read_text(encoding="utf-8"))] == []


def test_an_error_at_a_terminal_has_separate_error_cause_and_hint_lines(world: World) -> None:
    world.target.rmdir()
    code, shown = on_terminal(80, "list", "--config", str(world.config))
    error, cause, hint = shown.splitlines()
    assert code == 5
    assert error == f"Error: cannot open file://{world.target} (BucketNotFound)"
    assert (cause[:7], hint[:7]) == ("Cause: ", "Hint:  ")


def test_a_usage_error_at_a_terminal_has_clicks_layout_and_exits_1() -> None:
    code, shown = on_terminal(80, "list", "--outptu", "json")
    assert code == 1
    assert shown.splitlines() == [
        "Usage: bao-backup list [OPTIONS]",
        "Try 'bao-backup list -h' for help.",
        "",
        "Error: No such option '--outptu'. Did you mean '--output'?",
    ]


def test_a_usage_error_at_a_terminal_does_not_echo_a_stray_secret() -> None:
    """Click's own message would show the extra argument."""
    code, shown = on_terminal(80, "list", "hvs.CAESIJ0123456789abcdefghijklmnop")
    assert code == 1
    assert "unexpected extra argument" in shown
    assert "CAESIJ" not in shown
