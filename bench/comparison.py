"""The kinds of rows: a time beside a peer's, peak memory, a count."""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import replace

from bench.plan import MIB
from bench.report import Row, mebibytes, seconds, spread
from bench.usage.figures import Figure, Pair, Usage, wall

#: Of a run with static keys, in MiB.
PEAK_LIMIT = 90


def timed(what: str, pairs: Sequence[Pair], target: float | None = None, figure: Figure = wall) -> Row:
    """One figure in seconds. The ratio is that of the two medians, and the target bounds it."""
    mine, peer = [figure(pair.ours) for pair in pairs], [figure(pair.peer) for pair in pairs]
    ratio = statistics.median(mine) / statistics.median(peer)
    return Row(what, seconds(*mine), seconds(*peer), ratio, target)


def alone(what: str, times: Sequence[float], target: float | None = None) -> Row:
    """Seconds without a peer."""
    return Row(what, seconds(*times), "", statistics.median(times), target, " s")


def at_least(row: Row, ratios: Iterable[float]) -> Row:
    """The row, with the median of the lowest ratios that its rounds allowed."""
    return replace(row, least=statistics.median(ratios))


def most_memory(what: str, usages: Iterable[Usage], limit: float = PEAK_LIMIT) -> Row:
    """The highest peak of these runs, which may differ in kind."""
    most = max(usage.peak for usage in usages)
    return Row(what, mebibytes(most), "", most / MIB, limit, " MiB")


def peaks(what: str, usages: Sequence[Usage], limit: float = PEAK_LIMIT) -> Row:
    """The peaks of equal runs; the limit bounds the highest."""
    return replace(most_memory(what, usages, limit), ours=spread((x.peak / MIB for x in usages), "MiB", 0))


def counted(what: str, count: float, target: float | None = None) -> Row:
    """A number of things. Its unit is blank, not empty: it is no ratio."""
    return Row(what, f"{round(count, 2):,g}", "", count, target, " ")
