"""Formats tables: aligned columns that are wrapped or omitted to fit the terminal, and coloured states."""

import textwrap
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

import click

from bao_backup.core.catalog.names import display_id
from bao_backup.core.errors.base import one_line
from bao_backup.core.verify.levels import Level

COLUMN_GAP = "  "
#: A text that begins with this is a remedy.
REMEDY_MARK = "-> "
#: The text column keeps at least this width before another column is left out.
MIN_TEXT_WIDTH = 24

_GOOD = "green"
_ATTENTION = "yellow"
_BAD = "red"
_NEUTRAL = "cyan"
#: The colours of states. A state has the same colour in every table.
STATE_COLOURS = {
    **dict.fromkeys((*Level, "pinned", "Verified", "Copied", "Passed", "Ready", "Completed", "keep"), _GOOD),
    **dict.fromkeys(("yes", "there", "added", "appeared", "undeleted"), _GOOD),
    **dict.fromkeys(("unproven", "never opened", "misdated", "unsigned", "changed", "deleted"), _ATTENTION),
    **dict.fromkeys(("NotPermitted", "Blocked", "Suspended", "Removed", "drop", "Warning"), _ATTENTION),
    **dict.fromkeys(("Failed", "Failing", "Unknown", "lost", "no", "removed", "destroyed"), _BAD),
    "not opened": _ATTENTION,
    "vanished": _BAD,
    **dict.fromkeys(("Pending", "Validating", "Running", "Adopted", "Skipped"), _NEUTRAL),
}
SHORTENED_NOTICE = "Keys are shortened to IDs. Add `| cat` to see the full keys."


class Layout(NamedTuple):
    """How a table's columns behave. All names are column names."""

    #: Right-aligned columns.
    right: tuple[str, ...] = ()
    #: The column with free text. A terminal wraps it if it is too wide, and leaves it out if it is empty.
    #: No column has this name by default.
    text: str = "\0"
    #: Columns to omit on a narrow terminal, in this order.
    optional: tuple[str, ...] = ()


def format_table(
    columns: Sequence[str], rows: Iterable[Sequence[str]], layout: Layout, width: int | None = None
) -> str:
    """Format a table for a terminal that is `width` characters wide. None means unlimited.

    If the table is too wide, its text is wrapped and optional columns are omitted. Next, keys are shortened
    to IDs. If that is not enough, each row becomes a block of lines. Keys are never truncated or wrapped.
    """
    full_rows = [dict(zip(columns, map(one_line, row), strict=True)) for row in rows]
    if table := _format_columns(columns, full_rows, layout, width):
        return table
    short_rows = [{name: _shorten_key(cell) for name, cell in row.items()} for row in full_rows]
    if table := _format_columns(columns, short_rows, layout, width):
        return f"{table}\n{textwrap.fill(SHORTENED_NOTICE, width or len(SHORTENED_NOTICE))}"
    return "\n\n".join(_format_block(row, layout.text, width or 0) for row in full_rows)


def _shorten_key(cell: str) -> str:
    """Return the backup's ID if the cell is a backup's key. Cells with free text are left unchanged."""
    return cell if " " in cell else display_id(cell)


def _format_columns(
    columns: Sequence[str], rows: list[dict[str, str]], layout: Layout, width: int | None
) -> str:
    """Format the headings and rows in aligned columns. Return "" if they do not fit."""
    headings = {name: name for name in columns}
    widths = {name: max(len(row[name]) for row in (headings, *rows)) for name in columns}
    if width is not None:
        if layout.text in widths and not any(row[layout.text] for row in rows):
            del widths[layout.text]
        _fit_widths(widths, layout, width)
        if rows and sum(widths.values()) + len(COLUMN_GAP) * (len(widths) - 1) > width:
            return ""
    lines = []
    for row in (headings, *rows):
        visible_cells = {name: row[name] for name in widths}
        lines += _format_row(visible_cells, widths, layout, coloured=row is not headings)
    return "\n".join(lines)


def _format_block(row: dict[str, str], text_column: str, width: int) -> str:
    """Format one row with a line for each non-empty cell. Only the text column is wrapped."""
    indent = max(map(len, row)) + len(COLUMN_GAP)
    text_width = max(width - indent, MIN_TEXT_WIDTH)
    lines = []
    for name, cell in row.items():
        if not cell:
            continue
        parts = _wrap(cell, text_width) if name == text_column else [cell]
        for number, part in enumerate(parts):
            label = name if number == 0 else ""
            lines.append(label.ljust(indent) + _colour_state(part))
    return "\n".join(lines)


def _wrap(text: str, width: int) -> list[str]:
    """Split the text into lines. A remedy stays whole, so that its commands can be pasted."""
    return [text] if text.startswith(REMEDY_MARK) else textwrap.wrap(text, width)


def _colour_state(cell: str) -> str:
    return click.style(cell, fg=STATE_COLOURS[cell]) if cell in STATE_COLOURS else cell


def _fit_widths(widths: dict[str, int], layout: Layout, width: int) -> None:
    """Narrow the text column and drop optional columns until the table fits. Modifies `widths`."""
    optional = list(layout.optional)
    while True:
        fixed = sum(widths.values()) + len(COLUMN_GAP) * (len(widths) - 1) - widths.get(layout.text, 0)
        needed = min(widths.get(layout.text, 0), MIN_TEXT_WIDTH)
        if fixed + needed <= width or not optional:
            break
        widths.pop(optional.pop(0), None)
    if layout.text in widths:
        widths[layout.text] = min(widths[layout.text], max(width - fixed, MIN_TEXT_WIDTH))


def _format_row(row: dict[str, str], widths: dict[str, int], layout: Layout, *, coloured: bool) -> list[str]:
    """Format one row, as several lines if its text wraps."""
    wrapped = _wrap(row[layout.text], widths[layout.text]) if layout.text in row else []
    lines = []
    for number in range(max(1, len(wrapped))):
        line = []
        for name, cell in row.items():
            content = cell if number == 0 else ""
            if name == layout.text:
                content = wrapped[number] if wrapped else ""
            align: Callable[[str, int], str] = str.rjust if name in layout.right else str.ljust
            padded = align(content, widths[name])
            line.append(padded.replace(content, _colour_state(content), 1) if coloured else padded)
        lines.append(COLUMN_GAP.join(line).rstrip())
    return lines
