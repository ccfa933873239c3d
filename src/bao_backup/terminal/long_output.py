"""Prints tables and JSON lists of any length, in constant memory."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Any

import msgspec

from bao_backup.core.errors.base import one_line
from bao_backup.terminal.output import print_table, write_data, write_out
from bao_backup.terminal.table import COLUMN_GAP, Layout

#: How many rows are formatted at once. A longer table is not fitted to the terminal.
MAX_FITTED_ROWS = 2000
#: How many characters are written at once.
_WRITE_BATCH_CHARS = 64 << 10


def print_long_table[T](
    columns: Sequence[str],
    items: Iterable[T],
    to_row: Callable[[T], Sequence[str]],
    *,
    right: tuple[str, ...] = (),
    text: str = Layout().text,
    optional: tuple[str, ...] = (),
    empty: str = "",
) -> None:
    """Print a row for each item, as `print_table` does. The items are iterated up to three times."""
    first_rows = [to_row(item) for item in islice(items, MAX_FITTED_ROWS + 1)]
    if len(first_rows) <= MAX_FITTED_ROWS:
        print_table(columns, first_rows, right=right, text=text, optional=optional, empty=empty)
        return
    widths = [len(name) for name in columns]
    for item in items:
        widths = [max(width, len(one_line(cell))) for width, cell in zip(widths, to_row(item), strict=True)]
    row_format = COLUMN_GAP.join(
        f"{{:{'>' if name in right else '<'}{width}}}" for name, width in zip(columns, widths, strict=True)
    )
    rows = chain([columns], map(to_row, items))
    write_lines(row_format.format(*map(one_line, cells)).rstrip() for cells in rows)


def print_json_list(items: Iterable[Any], *, name: str = "", header: Mapping[str, Any] | None = None) -> None:
    """Print the items as a JSON list in the format of `print_json`, one item at a time.

    With `name`, print an object instead: the fields of `header`, and then the list as the field `name`.
    """
    skeleton = _format_json({**(header or {}), name: []} if name else [])
    head, _, tail = skeleton.rpartition("[]")
    write_lines(_json_lines(iter(items), head, tail, "  " if name else ""), write_data)


def write_lines(lines: Iterable[str], write: Callable[[str], None] = write_out) -> None:
    """Print lines on standard output, in batches."""
    batch = []
    size = 0
    for line in lines:
        batch.append(line)
        size += len(line) + 1
        if size >= _WRITE_BATCH_CHARS:
            write("\n".join(batch))
            batch = []
            size = 0
    if batch:
        write("\n".join(batch))


def _json_lines(items: Iterator[Any], head: str, tail: str, indent: str) -> Iterator[str]:
    """Yield the lines of a JSON array of the items, between `head` and `tail`."""
    item_indent = f"{indent}  "
    texts = (item_indent + _format_json(item).replace("\n", f"\n{item_indent}") for item in items)
    pending = next(texts, None)
    if pending is None:
        yield f"{head}[]{tail}"
        return
    yield f"{head}["
    for text in texts:
        yield f"{pending},"
        pending = text
    yield f"{pending}\n{indent}]{tail}"


def _format_json(value: Any) -> str:
    return msgspec.json.format(msgspec.json.encode(value), indent=2).decode()
