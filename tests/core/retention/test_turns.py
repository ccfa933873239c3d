"""Which histories of a folder show that clusters took turns."""

import pytest

from bao_backup.core.retention.turns import FolderHistory, classify_history


@pytest.mark.parametrize(
    ("oldest_first", "expected"),
    [
        pytest.param("", FolderHistory.ONE_CLUSTER, id="empty"),
        pytest.param("aa-a", FolderHistory.ONE_CLUSTER, id="one cluster"),
        pytest.param("aabbc", FolderHistory.REBUILD, id="rebuilds"),
        pytest.param("a-a-b-b", FolderHistory.REBUILD, id="unknown IDs are no turns"),
        pytest.param("aabba", FolderHistory.RECOVERY, id="a recovery"),
        pytest.param("abaca-", FolderHistory.RECOVERY, id="two recoveries"),
        pytest.param("abac", FolderHistory.TURNS, id="another cluster after a recovery"),
        pytest.param("ab-ab", FolderHistory.TURNS, id="neighbours"),
    ],
)
def test_a_folders_history_depends_on_which_clusters_came_back(oldest_first, expected):
    assert classify_history(letter.strip("-") for letter in reversed(oldest_first)) is expected
