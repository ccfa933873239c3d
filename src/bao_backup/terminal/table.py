"""Formats tables: aligned columns that are folded or left out to fit the terminal, and coloured states."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

import click

from bao_backup.core.catalog.names import short_name
from bao_backup.core.errors.base import one_line
from bao_backup.core.verify.levels import Level

GAP = "  "
#: The text column keeps at least this width before another column is left out.
LEAST_TEXT = 24

_GOOD, _ATTENTION, _BAD, _NEUTRAL = "green", "yellow", "red", "cyan"
#: The colours of states. A state has the same colour in every table.
COLOURS = {
    **dict.fromkeys((*Level, "pinned", "Verified", "Copied", "Passed", "Ready", "Completed", "keep"), _GOOD),
    **dict.fromkeys(("yes", "there", "added", "appeared", "undeleted"), _GOOD),
    **dict.fromkeys(("unproven", "never opened", "misdated", "unsigned", "changed", "deleted"), _ATTENTION),
    **dict.fromkeys(("NotPermitted", "Blocked", "Suspended", "Removed", "drop", "Warning"), _ATTENTION),
    **dict.fromkeys(("Failed", "Failing", "Unknown", "lost", "no", "removed", "destroyed"), _BAD),
    "not opened": _ATTENTION,
    "vanished": _BAD,
    **dict.fromkeys(("Pending", "Validating", "Running", "Adopted", "Skipped"), _NEUTRAL),
}
SHORTENED = "Keys are shortened to IDs. Add `| cat` to see the full keys."


class Layout(NamedTuple):
    """How a table's columns behave. All names are column names."""

    #: Right-aligned columns.
    right: tuple[str, ...] = ()
    #: The column with sentences. A terminal folds it if it is too wide, and leaves it out if it is empty.
    #: No column has this name by default.
    text: str = "\0"
    #: Columns that a narrow terminal leaves out, the first one first.
    optional: tuple[str, ...] = ()


def format_table(
    columns: Sequence[str], rows: Iterable[Sequence[str]], layout: Layout, width: int | None = None
) -> str:
    """The table as lines. `width` is the terminal's in characters; None means unlimited.

    A table that is too wide first folds its text and leaves out optional columns. Then its keys become short
    ids. If that is not enough, each row becomes a block of lines. Keys are never cut or folded.
    """
    whole = [dict(zip(columns, map(one_line, row), strict=True)) for row in rows]
    if table := _as_table(columns, whole, layout, width):
        return table
    short = [{name: _shorten(cell) for name, cell in row.items()} for row in whole]
    if table := _as_table(columns, short, layout, width):
        return f"{table}\n{textwrap.fill(SHORTENED, width or len(SHORTENED))}"
    return "\n\n".join(_as_block(row, layout.text, width or 0) for row in whole)


def _shorten(cell: str) -> str:
    return cell if " " in cell else short_name(cell)


def _as_table(columns: Sequence[str], rows: list[dict[str, str]], layout: Layout, width: int | None) -> str:
    """The headings and the rows. Empty if they do not fit."""
    headings = {name: name for name in columns}
    widths = {name: max(len(row[name]) for row in (headings, *rows)) for name in columns}
    if width is not None:
        if layout.text in widths and not any(row[layout.text] for row in rows):
            del widths[layout.text]
        _fit(widths, layout, width)
        if rows and sum(widths.values()) + len(GAP) * (len(widths) - 1) > width:
            return ""
    return "\n".join(
        line
        for row in (headings, *rows)
        for line in _lines({name: row[name] for name in widths}, widths, layout, coloured=row is not headings)
    )


def _as_block(row: dict[str, str], text: str, width: int) -> str:
    """One row, with a line for each cell that has a value. Only the text is folded."""
    indent = max(map(len, row)) + len(GAP)
    room, lines = max(width - indent, LEAST_TEXT), list[str]()
    for name, cell in row.items():
        parts = textwrap.wrap(cell, room) if name == text else [cell] if cell else []
        lines += [
            ("" if number else name).ljust(indent) + _coloured(part) for number, part in enumerate(parts)
        ]
    return "\n".join(lines)


def _coloured(cell: str) -> str:
    return click.style(cell, fg=COLOURS[cell]) if cell in COLOURS else cell


def _fit(widths: dict[str, int], layout: Layout, width: int) -> None:
    """Make the text column narrower, and take optional columns out, until the table fits."""
    optional = list(layout.optional)
    while True:
        fixed = sum(widths.values()) + len(GAP) * (len(widths) - 1) - widths.get(layout.text, 0)
        needed = min(widths.get(layout.text, 0), LEAST_TEXT)
        if fixed + needed <= width or not optional:
            break
        widths.pop(optional.pop(0), None)
    if layout.text in widths:
        widths[layout.text] = min(widths[layout.text], max(width - fixed, LEAST_TEXT))


def _lines(row: dict[str, str], widths: dict[str, int], layout: Layout, *, coloured: bool) -> list[str]:
    """Format one row. Folded text makes several lines."""
    folded = textwrap.wrap(row[layout.text], widths[layout.text]) if layout.text in row else []
    lines = []
    for number in range(max(1, len(folded))):
        line = []
        for name, cell in row.items():
            shown = cell if number == 0 else ""
            if name == layout.text:
                shown = folded[number] if folded else ""
            align: Callable[[str, int], str] = str.rjust if name in layout.right else str.ljust
            padded = align(shown, widths[name])
            line.append(padded.replace(shown, _coloured(shown), 1) if coloured else padded)
        lines.append(GAP.join(line).rstrip())
    return lines
