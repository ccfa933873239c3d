"""The figures of a run, as `--json` stores them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from bench.plan import GIB, KIB, MIB


@dataclass(frozen=True)
class Row:
    """One figure; `value` is what the target bounds: the ratio where there is no `unit`."""

    what: str
    ours: str
    peer: str
    value: float
    target: float | None = None
    unit: str = ""
    #: The lowest ratio that this machine and the servers allow; the section says how it is found.
    least: float | None = None

    @property
    def missed(self) -> bool:
        """Whether it has a target, and is above it."""
        return self.target is not None and self.value > self.target


@dataclass(frozen=True)
class Section:
    """One case: its rows, and what they mean."""

    title: str
    meaning: str
    rows: Sequence[Row]
    notes: Sequence[str] = ()
    #: A table of its own before the rows, with the headings first.
    grid: Sequence[Sequence[str]] = ()
    #: Its sentence in the page's summary.
    summary: str = ""
    #: How many processors other programs kept busy just before it was measured.
    busy: float = 0.0


@dataclass
class Run:
    """All that the page is written from."""

    day: str
    command: str
    machine: str
    versions: str
    #: The cases that were asked for. One that is in neither of the next two was interrupted, or never began.
    cases: Sequence[str]
    sections: dict[str, Section] = field(default_factory=dict)
    #: Case -> its error.
    failed: dict[str, str] = field(default_factory=dict)


def seconds(value: float) -> str:
    """Such as "3.2 s", or milliseconds where it is short."""
    return f"{value:,.1f} s" if value >= 2 else f"{value * 1000:.0f} ms"


def mebibytes(value: float) -> str:
    """Such as "61 MiB"."""
    return f"{value / MIB:.0f} MiB"


def size_in_words(size: int) -> str:
    """Such as "256 MiB" and "1 GiB"."""
    for unit, name in ((GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")):
        if size >= unit and size % unit == 0:
            return f"{size // unit} {name}"
    return f"{size} bytes"
