"""The version, and errors for wrong command lines."""

import re

import pytest
from tests.cli.conftest import Command

from bao_backup import __version__


def test_a_mistyped_command_gets_a_suggestion_of_the_most_similar_one(command: Command) -> None:
    assert command("lsit", config=None).error_line == (
        "bao-backup: InvalidConfiguration: cannot run bao-backup: no such command 'lsit'; "
        "did you mean 'list'? See bao-backup --help"
    )


def test_version_prints_the_name_the_number_and_an_optional_commit(command: Command) -> None:
    out = command("--version", config=None).out
    assert re.fullmatch(rf"bao-backup, version {__version__}( \(commit [0-9a-f]{{8}}(-dirty)?\))?\n", out)


def test_running_without_arguments_prints_the_usage_to_stderr_and_exits_1(command: Command) -> None:
    answer = command(config=None)
    assert (answer.code, answer.out) == (1, "")
    assert answer.err.startswith("Usage: bao-backup [OPTIONS] COMMAND")


@pytest.mark.parametrize(
    ("options", "why"),
    [
        (
            ["--certificate", __file__],
            "the PEM file has no certificate, or the key does not match it; check --certificate",
        ),
        (["--key", __file__], "--key needs --certificate; add --certificate"),
    ],
)
def test_dev_server_with_an_invalid_or_missing_certificate_exits_1(
    command: Command, options: list[str], why: str
) -> None:
    """The server must not fall back to starting without TLS."""
    answer = command("dev-server", "--port", "0", *options, config=None)
    assert (answer.code, answer.out) == (1, "")
    assert why in answer.error_line


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        ("nonsense", "no such command 'nonsense'"),
        ("--nonsense", "no such option '--nonsense'"),
        ("list --nonsense", "no such option '--nonsense'"),
        ("list --outptu json", "no such option '--outptu'; did you mean '--output'?"),
        ("list --output xml", "'xml' is not one of 'table', 'json'"),
        ("list surplus", "got unexpected extra argument (surplus)"),
        ("list --state good", "'good' is not one of 'stored', 'unproven'"),
        ("show", "missing argument 'BACKUP'"),
        ("download latest", "missing argument 'FILE'"),
        ("inspect", "missing argument 'FILE|BACKUP'"),
        ("verify", "one of a backup, --all and --unproven is required"),
        ("verify latest --all", "one of a backup, --all and --unproven is required"),
        ("serve --config x --max-runs 0", "expected a whole number from 1 to 1000, got 0"),
        ("check --wait 1h", "expected a duration from 0s to 10m, got 3600s"),
        ("dev-server --port x", "expected a whole number from 0 to 65535, got 'x'"),
        ("completion tcsh", "'tcsh' is not one of"),
    ],
)
def test_wrong_usage_exits_1_with_one_line_that_has_the_problem_and_a_hint(
    command: Command, arguments: str, why: str
) -> None:
    answer = command(*arguments.split(), config=None)
    assert (answer.code, answer.out) == (1, "")
    assert answer.err.splitlines() == [answer.error_line]
    assert answer.error_line.startswith("bao-backup: InvalidConfiguration: ")
    assert why.lower() in answer.error_line.lower()
    assert answer.error_line.endswith(" --help") or "give latest, an ID" in answer.error_line
