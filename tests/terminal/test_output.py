"""Printing tables, pairs, messages and JSON, without passing control characters to a terminal."""

import json
import re
import sys
from pathlib import Path

import click
import pytest

import bao_backup
from bao_backup.core.errors.base import InternalError
from bao_backup.managers.logs import LineLog
from bao_backup.terminal.long_output import print_json_list, write_lines
from bao_backup.terminal.output import (
    print_error,
    print_json,
    print_message,
    print_pairs,
    print_run_error,
    print_table,
    write_data,
    write_out,
)
from bao_backup.terminal.progress_bar import TerminalReporter

#: An escape code, its C1 form, a carriage return, a backspace, DEL and a bidirectional override.
HOSTILE = "a\x1b]0;title\x07\x9b2J\r\x08\x7f\u202e[/b]:cd:é"


def test_table_columns_fit_their_cells_with_two_spaces_between_and_none_trailing(
    capsys: pytest.CaptureFixture[str],
) -> None:
    print_table(("NAME", "SIZE", "WHY"), [("a", "1", ""), ("long", "1000", "because")], right=("SIZE",))
    assert capsys.readouterr().out.splitlines() == [
        "NAME  SIZE  WHY",
        "a        1",
        "long  1000  because",
    ]


def test_a_table_without_rows_prints_only_a_sentence_to_stderr(capsys: pytest.CaptureFixture[str]) -> None:
    print_table(("NAME", "SIZE"), [], empty="no backups found")
    assert capsys.readouterr() == ("", "no backups found\n")


def test_newlines_and_escape_characters_in_a_table_cell_are_not_printed(
    capsys: pytest.CaptureFixture[str],
) -> None:
    """Cells may hold untrusted text."""
    print_table(("A", "B"), [("one\ntwo", "\x1b[31mred")])
    assert capsys.readouterr().out.splitlines() == ["A        B", "one two  [31mred"]


def test_print_pairs_aligns_the_values_and_omits_empty_ones(capsys: pytest.CaptureFixture[str]) -> None:
    print_pairs((("name", "a"), ("empty", ""), ("longer", "b")))
    assert capsys.readouterr().out == "name    a\nlonger  b\n"


def test_print_json_prints_one_indented_document(capsys: pytest.CaptureFixture[str]) -> None:
    print_json({"a": [1]})
    assert capsys.readouterr().out == '{\n  "a": [\n    1\n  ]\n}\n'


def test_print_message_writes_to_stderr_and_not_to_stdout(capsys: pytest.CaptureFixture[str]) -> None:
    """Standard output is reserved for a command's result."""
    print_message("working")
    assert capsys.readouterr() == ("", "working\n")


def on_terminal(monkeypatch):
    """Make both captured streams look like a colour terminal."""
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    for stream in (sys.stdout, sys.stderr):
        monkeypatch.setattr(stream, "isatty", lambda: True)


def report_progress(text):
    """Show the text above the progress line, and in it."""
    with TerminalReporter() as reporter:
        reporter.waiting(text)
        reporter.report(text)


def log_error(text):
    """Log the text in each part of an event, and in its traceback."""
    error = InternalError.from_exception("run", ValueError(text))
    LineLog("text", verbose=True).write(text, cluster=text, reason=text, error=error)


PRINTERS = {
    "output": write_out,
    "lines": lambda text: write_lines([text]),
    "message": print_message,
    "details": lambda text: print_error(InternalError("run", "why", details=text), verbose=True),
    "traceback": lambda text: print_error(InternalError.from_exception("run", OSError(text)), verbose=True),
    "run error": lambda text: print_run_error(text, text),
    "table": lambda text: print_table(("A",), [(text,)]),
    "field": lambda text: write_data(text, raw=True),
    "json": print_json,
    "progress": report_progress,
    "log": log_error,
}


@pytest.mark.parametrize("printer", PRINTERS)
def test_each_printer_keeps_control_characters_from_reaching_a_terminal(capsys, monkeypatch, printer):
    """The rest of the text is printed, and is not interpreted as markup."""
    on_terminal(monkeypatch)
    PRINTERS[printer](HOSTILE)

    printed = click.unstyle("".join(capsys.readouterr()))
    if printer == "progress":  # the progress line redraws itself with a carriage return
        printed = re.sub(r"\r(?! )", "", printed)
    assert "[/b]:cd:é" in printed
    assert printed.replace("\n", "").isprintable()


@pytest.mark.parametrize(
    "value",
    ["a\tb\nc", "-----BEGIN X-----\r\nAAAA\r\n", "10\u00a0€\u202f!", "山田\u3000太郎", "\u0645\u200c\u062e"],
)
def test_a_value_with_ordinary_whitespace_or_unicode_is_printed_unchanged(capsys, monkeypatch, value):
    """Users copy secrets from the terminal, and would mistake an escape sequence for part of the value."""
    on_terminal(monkeypatch)
    write_data(value, raw=True)
    assert capsys.readouterr().out == f"{value}\n"


def test_a_newline_in_a_message_is_replaced_by_a_space(capsys):
    """Otherwise a server's version string could pose as the program's own advice."""
    print_message("version 1\nnext: run this")
    assert capsys.readouterr().err == "version 1 next: run this\n"


def test_a_state_in_a_table_is_coloured_at_a_terminal(capsys, monkeypatch):
    """The program's own escape codes must survive the removal of control characters."""
    on_terminal(monkeypatch)
    print_table(("STATE",), [("lost",)])
    assert click.style("lost", fg="red") in capsys.readouterr().out


def test_data_written_to_a_pipe_keeps_its_control_characters(capsys):
    """This includes colour codes, which click would strip from a pipe."""
    write_data(f"\x1b[31m{HOSTILE}", raw=True)
    write_data("\x1b[31m")
    assert capsys.readouterr().out == f"\x1b[31m{HOSTILE}\x1b[31m\n"


@pytest.mark.parametrize("print_list", [print_json, print_json_list])
def test_json_with_control_characters_parses_to_the_same_value_at_a_terminal(capsys, monkeypatch, print_list):
    """A program behind `ssh -t` or `kubectl exec -t` reads its input through a terminal."""
    on_terminal(monkeypatch)
    print_list([HOSTILE, "\U000e0041"])
    assert json.loads(capsys.readouterr().out) == [HOSTILE, "\U000e0041"]


def test_only_the_listed_modules_write_directly_to_stdout_or_stderr():
    """Direct writes bypass the removal of control characters, so each new one needs a review.

    Apart from the printers tested above, the listed modules are allowed because they write only the program's
    own or already cleaned texts, or to a pipe between the program's own processes.
    """
    source = Path(bao_backup.__file__).parent
    prints = re.compile(
        r"click\.(s?echo|confirm|prompt)|(?<![\w.])print\(|sys\.std(out|err)(\.buffer)?\.write"
    )
    files = {
        str(file.relative_to(source)) for file in source.rglob("*.py") if prints.search(file.read_text())
    }

    assert files == {
        "terminal/output.py",
        "managers/logs.py",
        "cli/commands/init/prompts.py",
        "cli/main.py",
        "adapters/drill/supervisor.py",
    }
