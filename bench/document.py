"""Formats the figures as the page for users, and as terminal output with targets for maintainers."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from bench.report import Row, Section

HEADINGS = ("what", "bao-backup", "peer", "ratio")
METHOD = """\
`python -m bench --update` writes this page. With `headline`, it measures only backups, memory and the start.

The peer is a common tool that does the same work, or part of it. Both share the processors with the servers.
Their order alternates, and each output is deleted and the disk synced before the next start. A time is the
median of the rounds, with their range in parentheses, and a ratio divides the row's two medians.
Overlapping ranges show no clear difference. A time without a range comes from one run. The speed of a
virtual machine varies from hour to hour, so compare ratios between tables, and not times.
`bench/figures.json` has the command and date of each figure."""


def document(sections: Mapping[str, Section]) -> str:
    """Return the Markdown of the benchmarks page."""
    found = sections.values()
    blocks = [
        "# Benchmarks",
        "\n".join(f"- {each.summary}" for each in found if each.summary),
        "## Method",
        METHOD,
        "\n".join(_conditions(list(found))),
        *map(_for_users, found),
    ]
    return "\n\n".join(filter(None, blocks)) + "\n"


def section_text(section: Section) -> str:
    """Return a section as terminal output, with all rows and their targets."""
    lines = [(*_cells(row), _target(row), f"{row.least:.2f}" if row.least else "") for row in section.rows]
    table = _table([(*HEADINGS, "target", "least"), *lines])
    return "\n\n".join([f"## {section.title}", section.meaning, table, *section.notes])


def verdict(sections: Mapping[str, Section]) -> str:
    """Return a summary that counts the targets that are met, and lists the missed ones."""
    bound = [(each, row) for each in sections.values() for row in each.rows if row.target is not None]
    missed = [
        f"- {section.title}, {row.what}: {row.ours if row.unit else f'ratio {row.value:.2f}'}, "
        f"target {_target(row)}"
        for section, row in bound
        if row.missed
    ]
    return "\n".join([f"{len(bound) - len(missed)} of {len(bound)} targets are met.", *missed])


def _for_users(section: Section) -> str:
    lines = [HEADINGS, *(_cells(row) for row in section.rows if row.for_users)]
    return f"## {section.title}\n\n{section.meaning}\n\n{_table(lines)}"


def _conditions(sections: Sequence[Section]) -> Iterator[str]:
    """Yield a line for each combination of measured version, machine and programs."""
    machines: dict[tuple[str, str, str], list[Section]] = defaultdict(list)
    for each in sections:
        machines[each.conditions.version, each.conditions.machine, each.conditions.programs].append(each)
    for (version, machine, programs), own in machines.items():
        which = f" ({'; '.join(section.title for section in own)})" if len(machines) > 1 else ""
        # Counts, whose unit is a space, do not depend on the machine's load.
        busy = max((each.busy for each in own if any(row.unit != " " for row in each.rows)), default=0)
        yield (
            f"- bao-backup {version}{which} on {machine}. {programs}. "
            f"Other programs used at most {busy:.1f} cores before a timed case."
        )


def _target(row: Row) -> str:
    target = "" if row.target is None else f"{row.target:g}{row.unit.rstrip()}"
    return f"{target}, missed" if row.missed else target


def _cells(row: Row) -> tuple[str, ...]:
    return row.what, row.ours, row.peer, "" if row.unit else f"{row.value:.2f}"


def _table(lines: Sequence[Sequence[str]]) -> str:
    """Return a table that is readable both on a terminal and as Markdown. Empty columns are omitted."""
    columns = [column for column in zip(*lines, strict=True) if any(column[1:])]
    widths = [max(map(len, column)) for column in columns]
    head, *body = (
        "| " + " | ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)) + " |"
        for line in zip(*columns, strict=True)
    )
    return "\n".join([head, "|" + "|".join("-" * (width + 2) for width in widths) + "|", *body])
