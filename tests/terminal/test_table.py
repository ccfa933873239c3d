"""Tables on terminals of any width."""

import click
import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.check.report import LineState
from bao_backup.core.documents.restore import RestorePhase
from bao_backup.flows.verify.verdicts import VerifyVerdict
from bao_backup.terminal.table import MIN_TEXT_WIDTH, SHORTENED_NOTICE, STATE_COLOURS, Layout, format_table

KEY = "default/prod/2026-11-22T02-00-00Z-5c7ad90e.snap"
COLUMNS = ("TAKEN", "SIZE", "STATE", "KEY")
ROWS = [("2026-11-22 02:00:00Z", "1.5 KiB", "stored", KEY)]
LAYOUT = Layout(right=("SIZE",), optional=("TAKEN", "SIZE"))


def plain(text: str) -> list[str]:
    """Return the lines of the text, without colours."""
    return click.unstyle(text).splitlines()


def test_optional_columns_are_dropped_in_order_until_the_table_fits() -> None:
    """Columns are dropped before the key is shortened."""
    assert plain(format_table(COLUMNS, ROWS, LAYOUT, 100))[0].split() == ["TAKEN", "SIZE", "STATE", "KEY"]
    assert plain(format_table(COLUMNS, ROWS, LAYOUT, 70))[0].split() == ["SIZE", "STATE", "KEY"]
    assert plain(format_table(COLUMNS, ROWS, LAYOUT, 55)) == [
        "STATE   KEY",
        f"stored  {KEY}",
    ]


def test_a_key_too_wide_for_the_terminal_is_replaced_by_its_id_with_a_notice() -> None:
    """The optional columns then return, and the notice says how to see the whole key."""
    _, row, *note = plain(format_table(COLUMNS, ROWS, LAYOUT, 54))
    assert row == "2026-11-22 02:00:00Z  1.5 KiB  stored  5c7ad90e"
    assert " ".join(note) == SHORTENED_NOTICE


def test_rows_on_a_very_narrow_terminal_become_blocks_with_all_fields_in_full() -> None:
    block = ["TAKEN  2026-11-22 02:00:00Z", "SIZE   1.5 KiB", "STATE  stored", f"KEY    {KEY}"]
    assert plain(format_table(COLUMNS, ROWS * 2, LAYOUT, 15)) == [*block, "", *block]


@given(st.integers(60, 200), st.lists(st.integers(0, 40), max_size=9))
def test_a_table_without_optional_columns_fits_terminals_60_to_200_wide(
    width: int, lengths: list[int]
) -> None:
    """The key or its ID stays unbroken."""
    columns = [*map(str, range(len(lengths))), "KEY", "WHY"]
    row = [*("x" * length for length in lengths), KEY, "because " * 20]
    lines = plain(format_table(columns, [row], Layout(text="WHY"), width))
    assert max(map(len, lines)) <= width
    assert {KEY, "5c7ad90e"} & set(" ".join(lines).split())


def test_every_check_verification_and_restore_state_has_a_colour() -> None:
    assert {
        *LineState,
        *(verdict.label for verdict in VerifyVerdict),
        *RestorePhase,
    } - STATE_COLOURS.keys() == set()


def test_long_text_wraps_within_its_column_without_breaking_words() -> None:
    rows = [("server", "Failed", "it does not answer on any of the addresses"), ("store", "Passed", "")]
    assert plain(format_table(("LINE", "STATE", "WHAT"), rows, Layout(text="WHAT"), 42)) == [
        "LINE    STATE   WHAT",
        "server  Failed  it does not answer on any",
        "                of the addresses",
        "store   Passed",
    ]


def test_an_empty_column_is_omitted_at_a_terminal_but_kept_in_a_pipe() -> None:
    """A script that reads a pipe must always find the same columns."""
    rows = [("Copied", ""), ("Copied", "")]
    assert format_table(("VERDICT", "WHY"), rows, Layout(text="WHY"), 80).splitlines()[0] == "VERDICT"
    assert format_table(("VERDICT", "WHY"), rows, Layout(text="WHY")).splitlines()[0] == "VERDICT  WHY"


def test_without_a_terminal_a_long_row_stays_one_complete_line() -> None:
    """Programs read the output line by line."""
    text = "because " * 40
    (_, line) = plain(format_table(("STATE", "WHY"), [("keep", text)], Layout(text="WHY")))
    assert line == f"keep   {text.strip()}"


@pytest.mark.parametrize(("state", "colour"), [("stored", "green"), ("Failed", "red"), ("drop", "yellow")])
def test_states_are_coloured_without_breaking_the_column_alignment(state: str, colour: str) -> None:
    rows = [(state, "x"), ("no state", "y")]
    table = format_table(("STATE", "KEY"), rows, Layout())
    assert click.style(state, fg=colour) in table
    assert [line.index(end) for line, end in zip(plain(table)[1:], "xy", strict=True)] == [10, 10]


@given(st.integers(0, 200), st.text(max_size=200))
def test_table_lines_fit_the_terminal_down_to_the_text_columns_minimum_width(width: int, text: str) -> None:
    lines = plain(format_table(("STATE", "WHY"), [("keep", text)], Layout(text="WHY"), width))
    assert max(map(len, lines)) <= max(width, len("STATE  ") + MIN_TEXT_WIDTH)


@pytest.mark.parametrize("width", [20, 60])
def test_a_remedy_is_not_wrapped_in_the_column_or_the_block_layout(width) -> None:
    """A command with a line break cannot be pasted."""
    remedy = "-> run bao-backup prune --cluster-id 0a1b2c3d --config /etc/bao-backup/clusters.yaml"
    table = format_table(("CHECK", "DETAILS"), [("", remedy)], Layout(text="DETAILS"), width)
    assert plain(table)[-1].endswith(remedy)
