"""Tables, pairs and lines."""

from __future__ import annotations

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


def test_a_table_is_as_wide_as_its_cells(capsys: pytest.CaptureFixture[str]) -> None:
    """Two spaces between columns, none at the end of a line."""
    print_table(("NAME", "SIZE", "WHY"), [("a", "1", ""), ("long", "1000", "because")], right=("SIZE",))
    assert capsys.readouterr().out.splitlines() == [
        "NAME  SIZE  WHY",
        "a        1",
        "long  1000  because",
    ]


def test_a_table_without_rows(capsys: pytest.CaptureFixture[str]) -> None:
    """A sentence on standard error takes its place."""
    print_table(("NAME", "SIZE"), [], empty="no backups found")
    assert capsys.readouterr() == ("", "no backups found\n")


def test_a_cell_stays_in_its_line(capsys: pytest.CaptureFixture[str]) -> None:
    """Line ends and control characters come from others, never through us."""
    print_table(("A", "B"), [("one\ntwo", "\x1b[31mred")])
    assert capsys.readouterr().out.splitlines() == ["A        B", "one two  [31mred"]


def test_pairs_without_a_value_are_left_out(capsys: pytest.CaptureFixture[str]) -> None:
    """Values are aligned."""
    print_pairs((("name", "a"), ("empty", ""), ("longer", "b")))
    assert capsys.readouterr().out == "name    a\nlonger  b\n"


def test_json_is_one_document(capsys: pytest.CaptureFixture[str]) -> None:
    """Indented, for people as well."""
    print_json({"a": [1]})
    assert capsys.readouterr().out == '{\n  "a": [\n    1\n  ]\n}\n'


def test_what_is_said_goes_to_standard_error(capsys: pytest.CaptureFixture[str]) -> None:
    """Standard output is the answer's alone."""
    print_message("working")
    assert capsys.readouterr() == ("", "working\n")


def on_terminal(monkeypatch):
    """Make both captured streams pass for a terminal with colours."""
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
def test_no_control_character_reaches_a_terminal(capsys, monkeypatch, printer):
    """The rest of the text is printed, and is not taken for markup."""
    on_terminal(monkeypatch)
    PRINTERS[printer](HOSTILE)

    printed = click.unstyle("".join(capsys.readouterr()))
    if printer == "progress":  # it returns to the start of its own line
        printed = re.sub(r"\r(?! )", "", printed)
    assert "[/b]:cd:é" in printed
    assert printed.replace("\n", "").isprintable()


@pytest.mark.parametrize(
    "value",
    ["a\tb\nc", "-----BEGIN X-----\r\nAAAA\r\n", "10\u00a0€\u202f!", "山田\u3000太郎", "\u0645\u200c\u062e"],
)
def test_an_ordinary_value_is_shown_as_it_is(capsys, monkeypatch, value):
    """People copy a secret from the terminal, and would take an escape for a part of it."""
    on_terminal(monkeypatch)
    write_data(value, raw=True)
    assert capsys.readouterr().out == f"{value}\n"


def test_a_message_stays_in_its_line(capsys):
    """Otherwise a server's version could pose as our advice."""
    print_message("version 1\nnext: run this")
    assert capsys.readouterr().err == "version 1 next: run this\n"


def test_states_keep_their_colour(capsys, monkeypatch):
    """Only our own escape codes pass."""
    on_terminal(monkeypatch)
    print_table(("STATE",), [("lost",)])
    assert click.style("lost", fg="red") in capsys.readouterr().out


def test_a_program_gets_exact_output(capsys):
    """Colour codes, too, which click would remove from a pipe."""
    write_data(f"\x1b[31m{HOSTILE}", raw=True)
    write_data("\x1b[31m")
    assert capsys.readouterr().out == f"\x1b[31m{HOSTILE}\x1b[31m\n"


@pytest.mark.parametrize("print_list", [print_json, print_json_list])
def test_json_keeps_its_value_on_a_terminal(capsys, monkeypatch, print_list):
    """A program behind `ssh -t` or `kubectl exec -t` reads through one."""
    on_terminal(monkeypatch)
    print_list([HOSTILE, "\U000e0041"])
    assert json.loads(capsys.readouterr().out) == [HOSTILE, "\U000e0041"]


def test_nothing_prints_past_the_cleaning():
    """Besides the printers tested above, only fixed texts and a pipe between our processes are written."""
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
        "cli/help/screens.py",
        "cli/main.py",
        "cli/program.py",
        "adapters/drill/supervisor.py",
    }
