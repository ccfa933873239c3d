"""Writes the figures of a run as the page of the benchmarks."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from bench.report import Row, Run, Section

HEADINGS = ("what", "ours", "peer", "ratio", "target", "least")
METHOD = """\
"Ours" is bao-backup. The peer does the same work, or a part of it. Both run in turn, and share the
processors with the servers. Times are medians of the rounds, and a ratio is the median of ours / peer.
A target is an upper limit. "Least" is the lowest ratio that the machine and the servers allowed in the same
rounds. `--help` lists options for more rounds and larger sizes."""


def document(run: Run) -> str:
    """The whole page."""
    busy = max((section.busy for section in run.sections.values()), default=0.0)
    blocks = [
        "# Benchmarks",
        "\n".join(f"- {each.summary}" for each in run.sections.values() if each.summary),
        *_verdict(run),
        "## Method",
        f"`{run.command}` measured all of this on {run.day}, and wrote this page.",
        (
            f"- Machine: {run.machine}. Before a case, other programs kept at most {busy:.1f} cores busy.\n"
            f"- Versions: {run.versions}."
        ),
        METHOD,
        *map(section_text, run.sections.values()),
    ]
    return "\n\n".join(filter(None, blocks)) + "\n"


def section_text(section: Section) -> str:
    """A section in Markdown."""
    blocks = [
        f"## {section.title}",
        section.meaning,
        _table(section.grid) if section.grid else "",
        _table([HEADINGS, *map(_cells, section.rows)]),
        " ".join(section.notes),
    ]
    return "\n\n".join(filter(None, blocks))


def _verdict(run: Run) -> Iterator[str]:
    """The cases without figures, and each missed target."""
    unfinished = [name for name in run.cases if name not in run.sections and name not in run.failed]
    for what, names in (("Failed", list(run.failed)), ("Not finished", unfinished)):
        if names:
            yield f"**{what}, so without figures: {', '.join(f'`{name}`' for name in names)}.**"
    bound = [(each, row) for each in run.sections.values() for row in each.rows if row.target is not None]
    missed = [
        f"- [{section.title}](#{_anchor(section.title)}), {row.what}: "
        f"{row.ours if row.unit else f'ratio {row.value:.2f}'}, target {_target(row)}"
        f"{'' if row.least is None else f', least {row.least:.2f}'}."
        for section, row in bound
        if row.missed
    ]
    yield f"{len(bound) - len(missed)} of {len(bound)} targets are met.{' Missed:' if missed else ''}"
    yield "\n".join(missed)


def _anchor(title: str) -> str:
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def _target(row: Row) -> str:
    return "" if row.target is None else f"{row.target:g}{row.unit.rstrip()}"


def _cells(row: Row) -> tuple[str, ...]:
    target = f"**{_target(row)}, missed**" if row.missed else _target(row)
    least = "" if row.least is None else f"{row.least:.2f}"
    return row.what, row.ours, row.peer, "" if row.unit else f"{row.value:.2f}", target, least


def _table(lines: Sequence[Sequence[str]]) -> str:
    """A table that reads the same on a terminal and in Markdown, without its empty columns."""
    columns = [column for column in zip(*lines, strict=True) if any(column[1:])]
    widths = [max(map(len, column)) for column in columns]
    head, *body = (
        "| " + " | ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)) + " |"
        for line in zip(*columns, strict=True)
    )
    return "\n".join([head, "|" + "|".join("-" * (width + 2) for width in widths) + "|", *body])
