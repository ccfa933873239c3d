"""Which histories of a folder show that clusters took turns."""

import pytest

from bao_backup.core.retention.turns import count_returning_clusters


@pytest.mark.parametrize(
    ("history", "count"),
    [
        pytest.param("", 0, id="empty"),
        pytest.param("aaa", 0, id="one cluster"),
        pytest.param("aabbc", 0, id="rebuilds"),
        pytest.param("a-a-b-b", 0, id="unknown IDs are no turns"),
        pytest.param("aabba", 1, id="a recovery"),
        pytest.param("abaca", 1, id="two recoveries"),
        pytest.param("abac", 1, id="a rebuild after a recovery"),
        pytest.param("ab-ab", 2, id="neighbours"),
    ],
)
def test_a_cluster_returns_if_it_has_backups_on_both_sides_of_anothers(history, count):
    assert count_returning_clusters(letter.strip("-") for letter in history) == count
