"""Tables on terminals of any width."""

from __future__ import annotations

import click
import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.check.report import LineState
from bao_backup.core.documents.restore import RestorePhase
from bao_backup.flows.verify.verify import VerifyVerdict
from bao_backup.terminal.table import MIN_TEXT_WIDTH, SHORTENED_NOTICE, STATE_COLOURS, Layout, format_table

KEY = "default/prod/2026-11-22T02-00-00Z-5c7ad90e.snap"
COLUMNS = ("TAKEN", "SIZE", "STATE", "KEY")
ROWS = [("2026-11-22 02:00:00Z", "1.5 KiB", "stored", KEY)]
LAYOUT = Layout(right=("SIZE",), optional=("TAKEN", "SIZE"))


def plain(text: str) -> list[str]:
    """The lines without colours."""
    return click.unstyle(text).splitlines()


def test_columns_are_left_out_until_the_table_fits() -> None:
    """In a fixed order, and before the key shrinks."""
    assert plain(format_table(COLUMNS, ROWS, LAYOUT, 100))[0].split() == ["TAKEN", "SIZE", "STATE", "KEY"]
    assert plain(format_table(COLUMNS, ROWS, LAYOUT, 70))[0].split() == ["SIZE", "STATE", "KEY"]
    assert plain(format_table(COLUMNS, ROWS, LAYOUT, 55)) == [
        "STATE   KEY",
        f"stored  {KEY}",
    ]


def test_a_key_that_does_not_fit_becomes_its_short_id() -> None:
    """The columns come back that the key stood for, and a line says how to see it whole."""
    _, row, *note = plain(format_table(COLUMNS, ROWS, LAYOUT, 54))
    assert row == "2026-11-22 02:00:00Z  1.5 KiB  stored  5c7ad90e"
    assert " ".join(note) == SHORTENED_NOTICE


def test_rows_that_cannot_fit_become_blocks() -> None:
    """Nothing is left out then, and the key is whole."""
    block = ["TAKEN  2026-11-22 02:00:00Z", "SIZE   1.5 KiB", "STATE  stored", f"KEY    {KEY}"]
    assert plain(format_table(COLUMNS, ROWS * 2, LAYOUT, 15)) == [*block, "", *block]


@given(st.integers(60, 200), st.lists(st.integers(0, 40), max_size=9))
def test_any_table_fits_a_usual_terminal(width: int, lengths: list[int]) -> None:
    """However many columns it has, and also if none is optional."""
    columns = [*map(str, range(len(lengths))), "KEY", "WHY"]
    row = [*("x" * length for length in lengths), KEY, "because " * 20]
    lines = plain(format_table(columns, [row], Layout(text="WHY"), width))
    assert max(map(len, lines)) <= width
    assert {KEY, "5c7ad90e"} & set(" ".join(lines).split())


def test_every_state_has_a_colour() -> None:
    """Of checks, verifications and restores."""
    assert {
        *LineState,
        *(verdict.label for verdict in VerifyVerdict),
        *RestorePhase,
    } - STATE_COLOURS.keys() == set()


def test_text_is_folded_below_itself() -> None:
    """Without breaking a word."""
    rows = [("server", "Failed", "it does not answer on any of the addresses"), ("store", "Passed", "")]
    assert plain(format_table(("LINE", "STATE", "WHAT"), rows, Layout(text="WHAT"), 42)) == [
        "LINE    STATE   WHAT",
        "server  Failed  it does not answer on any",
        "                of the addresses",
        "store   Passed",
    ]


def test_a_column_without_text_is_left_out() -> None:
    """On a terminal. A script that reads a pipe always finds the same columns."""
    rows = [("Copied", ""), ("Copied", "")]
    assert format_table(("VERDICT", "WHY"), rows, Layout(text="WHY"), 80).splitlines()[0] == "VERDICT"
    assert format_table(("VERDICT", "WHY"), rows, Layout(text="WHY")).splitlines()[0] == "VERDICT  WHY"


def test_without_a_terminal_a_row_is_a_line() -> None:
    """Complete, for programs that read lines."""
    text = "because " * 40
    (_, line) = plain(format_table(("STATE", "WHY"), [("keep", text)], Layout(text="WHY")))
    assert line == f"keep   {text.strip()}"


@pytest.mark.parametrize(("state", "colour"), [("stored", "green"), ("Failed", "red"), ("drop", "yellow")])
def test_states_have_colours(state: str, colour: str) -> None:
    """Colours do not count as width: cells stay aligned."""
    rows = [(state, "x"), ("no state", "y")]
    table = format_table(("STATE", "KEY"), rows, Layout())
    assert click.style(state, fg=colour) in table
    assert [line.index(end) for line, end in zip(plain(table)[1:], "xy", strict=True)] == [10, 10]


@given(st.integers(0, 200), st.text(max_size=200))
def test_no_line_is_wider_than_the_terminal_where_that_is_possible(width: int, text: str) -> None:
    """The text column shrinks to its minimum width."""
    lines = plain(format_table(("STATE", "WHY"), [("keep", text)], Layout(text="WHY"), width))
    assert max(map(len, lines)) <= max(width, len("STATE  ") + MIN_TEXT_WIDTH)


@pytest.mark.parametrize("width", [20, 60])
def test_a_remedy_is_never_folded(width) -> None:
    """In columns and in blocks: a command with a line break cannot be pasted."""
    remedy = "-> run bao-backup prune --cluster-id 0a1b2c3d --config /etc/bao-backup/clusters.yaml"
    table = format_table(("CHECK", "DETAILS"), [("", remedy)], Layout(text="DETAILS"), width)
    assert plain(table)[-1].endswith(remedy)
