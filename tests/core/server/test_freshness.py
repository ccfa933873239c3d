"""Whether a snapshot has the leader's data, and how long to wait after a rate limit."""

import pytest

from bao_backup.core.server.connection import MAX_RATE_LIMIT_WAIT, rate_limit_delay
from bao_backup.core.server.freshness import LeaderPosition, snapshot_index_problem

BEFORE, AFTER = LeaderPosition(applied=100, last=102), LeaderPosition(applied=108, last=110)


@pytest.mark.parametrize(
    ("index", "why", "asks_again"),
    [
        (99, "its Raft index is 99, but the leader had applied 100", False),
        (100, "", False),
        (102, "", False),
        (103, "", True),
        (110, "", True),
        (111, "it comes from another cluster: its Raft index is 111, but the leader's log ends at 110", True),
    ],
)
def test_a_snapshot_index_outside_the_leaders_before_and_after_positions_is_rejected(
    index: int, why: str, asks_again: bool
) -> None:
    """The Raft index must lie between the leader's applied index before the request and its last one after.

    The leader is queried again only if the index is beyond its position before the request.
    """
    answers = [AFTER]
    assert snapshot_index_problem(index, BEFORE, answers.pop) == why
    assert (not answers) == asks_again


@pytest.mark.parametrize(
    ("waited", "retry_after", "pause"),
    [(0, 0, 0.5), (2, 0, 2), (60, 0, 15), (0, 40, 40), (MAX_RATE_LIMIT_WAIT, 0, None), (0, 3600, None)],
)
def test_rate_limit_delays_double_honour_retry_after_and_stop_at_the_maximum_wait(
    waited: float, retry_after: float, pause: float | None
) -> None:
    assert rate_limit_delay(waited, retry_after) == pause
