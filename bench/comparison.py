"""The kinds of rows: a time beside a peer's, peak memory, a count."""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import replace

from bench.plan import MIB
from bench.report import Row, mebibytes, seconds
from bench.usage.figures import Figure, Pair, Usage, median, ratio, wall

#: Of a run with static keys, in MiB.
PEAK_LIMIT = 90


def timed(what: str, pairs: Sequence[Pair], target: float | None = None, figure: Figure = wall) -> Row:
    """One figure in seconds; the target bounds the ratio."""
    mine = median((pair.ours for pair in pairs), figure)
    peer = median((pair.peer for pair in pairs), figure)
    return Row(what, seconds(mine), seconds(peer), ratio(pairs, figure), target)


def at_least(row: Row, ratios: Iterable[float]) -> Row:
    """The row, with the median of the lowest ratios that its rounds allowed."""
    return replace(row, least=statistics.median(ratios))


def most_memory(what: str, usages: Iterable[Usage], limit: float = PEAK_LIMIT) -> Row:
    """The highest peak of these runs."""
    most = max(usage.peak for usage in usages)
    return Row(what, mebibytes(most), "", most / MIB, limit, " MiB")


def counted(what: str, count: float, target: float | None = None) -> Row:
    """A number of things. Its unit is blank, not empty: it is no ratio."""
    return Row(what, f"{round(count, 2):,g}", "", count, target, " ")
