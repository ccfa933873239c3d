"""Builds the rows of a table: times with or without a peer, peak memory, and counts."""

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import replace

from bench.plan import MIB
from bench.report import Row, mebibytes, seconds, spread
from bench.usage.figures import Figure, Pair, Usage, wall

#: The memory limit of a run with static keys, in MiB.
PEAK_LIMIT = 100


def timed(what: str, pairs: Sequence[Pair], target: float | None = None, figure: Figure = wall) -> Row:
    """Return a row that compares a figure in seconds. `target` limits the ratio of the two medians."""
    mine, peer = [figure(pair.ours) for pair in pairs], [figure(pair.peer) for pair in pairs]
    ratio = statistics.median(mine) / statistics.median(peer)
    return Row(what, seconds(*mine), seconds(*peer), ratio, target)


def alone(what: str, times: Sequence[float], target: float | None = None) -> Row:
    """Return a row of times in seconds, without a peer."""
    return Row(what, seconds(*times), "", statistics.median(times), target, " s")


def at_least(row: Row, ratios: Iterable[float]) -> Row:
    """Return the row with a lower bound: the median of the lowest ratio achievable in each round."""
    return replace(row, least=statistics.median(ratios))


def most_memory(what: str, usages: Iterable[Usage], limit: float = PEAK_LIMIT) -> Row:
    """Return a row with the highest peak memory of these runs, which may be of different kinds."""
    most = max(usage.peak for usage in usages)
    return Row(what, mebibytes(most), "", most / MIB, limit, " MiB")


def peaks(what: str, usages: Sequence[Usage], limit: float = PEAK_LIMIT) -> Row:
    """Return a row with the median and range of the peak memory of equal runs. `limit` bounds the maximum."""
    return replace(most_memory(what, usages, limit), ours=spread((x.peak / MIB for x in usages), "MiB", 0))


def counted(what: str, count: float, target: float | None = None) -> Row:
    """Return a row with a count. Its unit is a space, because an empty unit would mean a ratio."""
    return Row(what, f"{round(count, 2):,g}", "", count, target, " ")
