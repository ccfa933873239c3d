"""The figures of a run, as `--json` stores them."""

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from bench.plan import GIB, KIB, MIB


@dataclass(frozen=True)
class Row:
    """One figure. `target` is the upper limit of `value`, which is a ratio if `unit` is empty."""

    what: str
    ours: str
    peer: str
    value: float
    target: float | None = None
    unit: str = ""
    #: The lowest ratio that this machine and the servers allow. The section's notes explain how it is
    #: estimated.
    least: float | None = None
    #: False keeps the row off the page.
    for_users: bool = True

    @property
    def missed(self) -> bool:
        """Whether the row has a target and exceeds it."""
        return self.target is not None and self.value > self.target


@dataclass(frozen=True)
class Conditions:
    """When, where and how a case was measured."""

    day: str = ""
    command: str = ""
    machine: str = ""
    version: str = ""
    #: The versions of servers and peers.
    programs: str = ""


@dataclass(frozen=True)
class Section:
    """The result of one case: its rows, and their explanation."""

    title: str
    meaning: str
    rows: Sequence[Row]
    #: These appear in the terminal output, but not on the page.
    notes: Sequence[str] = ()
    #: The case's sentence at the top of the page. It must be based on at least five rounds.
    summary: str = ""
    #: How many processors other programs kept busy just before the case was measured.
    busy: float = 0.0
    conditions: Conditions = Conditions()


def seconds(*values: float) -> str:
    """Format the median and range, such as "3.21 s (3.10 to 3.48)". Below one second the unit is ms."""
    middle = statistics.median(values)
    if middle < 1:
        return spread((each * 1000 for each in values), "ms", 0)
    return spread(values, "s", 2 if middle < 10 else 1)


def spread(values: Iterable[float], unit: str, digits: int) -> str:
    """Format the median with its unit, and the range if there are several values."""
    ordered = sorted(values)
    low, middle, high = (f"{x:,.{digits}f}" for x in (ordered[0], statistics.median(ordered), ordered[-1]))
    return f"{middle} {unit} ({low} to {high})" if len(ordered) > 1 else f"{middle} {unit}"


def mebibytes(value: float) -> str:
    """Format bytes as whole mebibytes, such as "61 MiB"."""
    return f"{value / MIB:.0f} MiB"


def size_in_words(size: int) -> str:
    """Format a size in the largest unit that divides it, such as "256 MiB" or "1 GiB"."""
    for unit, name in ((GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")):
        if size >= unit and size % unit == 0:
            return f"{size // unit} {name}"
    return f"{size} bytes"
