"""The bandwidth limit allows at most its rate plus one burst, and waits no longer than necessary."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bao_backup.core.storage.rate_limit import RateLimit

#: Pairs of idle seconds and the number of bytes to send after them.
TRANSFERS = st.lists(st.tuples(st.floats(0, 100), st.integers(0, 5000)), max_size=40)


@given(TRANSFERS, st.integers(1, 3000), st.integers(1, 3000))
def test_the_bytes_sent_in_any_period_stay_within_the_rate_plus_one_burst(
    transfers: list[tuple[float, int]], rate: int, burst: int
) -> None:
    """Bytes are counted at the end of their wait.

    If a period begins with a chunk that is larger than the burst, that chunk's size is allowed in its place.
    """
    pace, now, gone = RateLimit(rate, burst), 0.0, [(0.0, 0)]
    for passed, size in transfers:
        now += passed
        now += pace.reserve(size, now)
        gone.append((now, size))
    for first in range(1, len(gone)):
        begun = gone[first][0]
        for last in range(first, len(gone)):
            sent = sum(size for _, size in gone[first : last + 1])
            largest = gone[first][1]
            allowed = max(burst, largest) + rate * (gone[last][0] - begun)
            assert sent <= allowed + 1e-6 * (1 + allowed)


@given(st.lists(st.integers(1, 5000), min_size=1, max_size=40), st.integers(1, 3000))
def test_a_continuous_stream_takes_its_size_divided_by_the_rate_after_one_burst(
    sizes: list[int], rate: int
) -> None:
    """This is the total time for which the bandwidth limit makes the sender wait."""
    pace, now = RateLimit(rate, rate), 0.0
    for size in sizes:
        now += pace.reserve(size, now)
    assert now == pytest.approx(max(0.0, (sum(sizes) - rate) / rate))


def test_after_an_idle_hour_only_one_burst_is_sent_without_waiting() -> None:
    """The bandwidth limit does not save up unused time beyond one burst."""
    pace = RateLimit(100, 100)
    assert pace.reserve(100, 0.0) == 0
    assert pace.reserve(100, 3600.0) == 0
    assert pace.reserve(100, 3600.0) == 1


def test_a_chunk_larger_than_the_burst_waits_in_proportion_to_its_size() -> None:
    """Such a chunk never fits into one burst, but the bandwidth limit must not block it forever."""
    pace = RateLimit(10, 10)
    assert pace.reserve(1000, 0.0) == 99
