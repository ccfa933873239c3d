"""Failed calls while a server is watched: none of them shows what it did with the snapshot."""

from __future__ import annotations

from typing import Any

import pytest
from tests.fakes.server import MemoryBao
from tests.fakes.server.cluster import MARKER_PATH
from tests.flows.restore.site import RestoreSite
from tests.flows.site import NODES

from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.errors.server import ServerUntrustedError
from bao_backup.core.server.auth_methods import TokenInfo
from bao_backup.core.server.nodes import Leader

FAILURES: dict[str, BaoBackupError] = {
    "a CA file that is being replaced": ConfigurationError("read the CA file ca.crt", "no such file"),
    "another certificate": ServerUntrustedError("connect to it", "its certificate is refused"),
    "a defect": InternalError("look", "IndexError"),
}


class Failing(MemoryBao):
    """Its observations fail after the submission, this many times."""

    def __init__(self, site: RestoreSite, method: str, error: BaoBackupError, times: int) -> None:
        super().__init__(site.cluster)
        self._site, self._method, self._error, self._left = site, method, error, times

    def _fail(self, method: str) -> None:
        if method == self._method and self._site.cluster.submissions and self._left:
            self._left -= 1
            raise self._error

    def nodes(self) -> Any:
        self._site.clock.pass_(1)
        self._site.cluster.look()
        self._fail("nodes")
        return super().nodes()

    def look_up_token(self, leader: Leader) -> TokenInfo:
        self._fail("look_up_token")
        return super().look_up_token(leader)

    def has_marker(self, leader: Leader) -> bool:
        self._fail("has_marker")
        return super().has_marker(leader)


@pytest.mark.parametrize("error", FAILURES.values(), ids=FAILURES)
@pytest.mark.parametrize("method", ["nodes", "look_up_token", "has_marker"])
def test_a_call_that_fails_for_a_while_does_not_end_the_watch(method: str, error: BaoBackupError) -> None:
    """The next ones show that the snapshot was applied."""
    site = RestoreSite()
    assert site.run(bao=Failing(site, method, error, 2)).warnings == ()
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize("error", FAILURES.values(), ids=FAILURES)
def test_nodes_that_never_answer_leave_the_outcome_unknown(error: BaoBackupError) -> None:
    """The server has the snapshot's data: the report must not claim that it has the old data."""
    site = RestoreSite()
    with pytest.raises(RestoreUnknownError, match="the server accepted the snapshot") as caught:
        site.run(bao=Failing(site, "nodes", error, 1000))
    assert error.why in caught.value.why
    assert (site.data(), site.cluster.submissions) == ("old", 1)


@pytest.mark.parametrize(("method", "doubts"), [("look_up_token", 1), ("has_marker", 0)])
def test_one_kind_of_evidence_is_enough(method: str, doubts: int) -> None:
    """Records count without a marker; a marker counts without records, and leaves a doubt."""
    site = RestoreSite()
    restored = site.run(bao=Failing(site, method, FAILURES["a defect"], 1000))
    assert len([warning for warning in restored.warnings if "were not compared" in warning]) == doubts
    assert (site.data(), site.cluster.submissions) == ("old", 1)


SERVES = f"{NODES[0]} serves restored data now; comparing it with the backup"


def test_restored_data_is_announced_before_the_leader_has_settled() -> None:
    """Comparing takes as long as a backup, and clients need not wait for it."""
    site, seen = RestoreSite(), []
    site.reporter.at_words = (SERVES, lambda: seen.append((site.data(), site.reporter.words[-2])))
    site.run()
    [(data, before)] = seen
    assert data == "old"
    assert "no leader responds" in before


def test_restored_data_is_announced_if_only_the_login_waited_for_it() -> None:
    """OpenBao looks settled while it applies a large snapshot, and lookups of the marker time out."""
    site = RestoreSite()
    site.run(bao=Failing(site, "has_marker", FAILURES["a defect"], 3))
    assert site.reporter.words[-2].startswith(SERVES)
    assert site.reporter.words[-1].startswith("comparing the records")


def test_without_a_marker_nothing_is_announced() -> None:
    """A leader that answers may still have the data from before."""
    site = RestoreSite()
    assert site.cluster.capabilities is not None
    del site.cluster.capabilities[MARKER_PATH]
    site.run()
    assert [each for each in site.reporter.words if "serves" in each] == []


def test_no_evidence_at_all_leaves_the_outcome_unknown() -> None:
    """Each thing that is missing is reported."""
    site = RestoreSite()
    assert site.cluster.capabilities is not None
    del site.cluster.capabilities[MARKER_PATH]
    site.cluster.restored_accepts_login = False
    with pytest.raises(RestoreUnknownError) as caught:
        site.run(bao=site.slow())
    assert "its records could not be compared: cannot log in to" in caught.value.why
    assert "no marker was written: the token lacks permission to update sys/wrapping/wrap" in caught.value.why
