"""Calls that fail while the server is watched are no evidence of what it did with the snapshot."""

from typing import Any

import pytest
from msgspec.structs import replace
from tests.fakes.server import MemoryBao
from tests.fakes.server.cluster import MARKER_PATH
from tests.flows.restore.site import RestoreSite
from tests.flows.site import NODES

from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.errors.server import LeaderLostError, ServerUntrustedError
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.server.auth_methods import TokenInfo
from bao_backup.core.server.nodes import Leader

FAILURES: dict[str, BaoBackupError] = {
    "a CA file that is being replaced": ConfigurationError("read the CA file ca.crt", "no such file"),
    "another certificate": ServerUntrustedError("connect to it", "its certificate is refused"),
    "a defect": InternalError("look", "IndexError"),
}


class Failing(MemoryBao):
    """A client whose `method` fails `times` times after the submission."""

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
def test_two_failed_calls_after_the_submission_still_give_a_confirmed_restore(
    method: str, error: BaoBackupError
) -> None:
    site = RestoreSite()
    assert site.run(bao=Failing(site, method, error, 2)).warnings == ()
    site.check(data="old", submissions=1, safety=True)


@pytest.mark.parametrize("error", FAILURES.values(), ids=FAILURES)
def test_health_checks_that_keep_failing_leave_the_restores_outcome_unknown(error: BaoBackupError) -> None:
    """The server has applied the snapshot, so the report must not claim that its data is unchanged."""
    site = RestoreSite()
    with pytest.raises(RestoreUnknownError, match="the server accepted the snapshot") as caught:
        site.run(bao=Failing(site, "nodes", error, 1000))
    assert error.why in caught.value.why
    assert (site.data(), site.cluster.submissions) == ("old", 1)


@pytest.mark.parametrize(("method", "doubts"), [("look_up_token", 1), ("has_marker", 0)])
def test_either_the_records_or_the_marker_alone_confirm_a_restore(method: str, doubts: int) -> None:
    """The marker is written just before the snapshot is sent, and applying the snapshot removes it.

    If that is the only evidence, a warning says that the records were not compared.
    """
    site = RestoreSite()
    restored = site.run(bao=Failing(site, method, FAILURES["a defect"], 1000))
    assert len([warning for warning in restored.warnings if "were not compared" in warning]) == doubts
    assert not any("no login" in warning for warning in restored.warnings)
    assert (site.data(), site.cluster.submissions) == ("old", 1)


class Loading(Failing):
    """A leader that looks healthy, while token and marker lookups time out for this many seconds."""

    def __init__(self, site, seconds):
        super().__init__(site, "", LeaderLostError("ask it", "timed out"), seconds)

    def _fail(self, method):
        if self._site.cluster.submissions and self._left:
            if method != "nodes":
                raise self._error
            self._left -= 1


@pytest.mark.parametrize("marker", [True, False])
def test_timeouts_while_the_snapshot_loads_do_not_count_as_refused_logins(marker):
    """Once the snapshot is loaded, the restore logs in and compares the records."""
    site = RestoreSite()
    if not marker:
        del site.cluster.capabilities[MARKER_PATH]
    restored = site.run(bao=Loading(site, 40))
    assert "records of the backup" in restored.evidence
    assert not site.last.login.exhausted
    site.check(data="old", submissions=1, safety=True)


def test_a_restore_whose_snapshot_never_loads_ends_unknown_without_blaming_the_login():
    site = RestoreSite()
    with pytest.raises(RestoreUnknownError, match="after 60 s"):
        site.run(bao=Loading(site, 1000))
    assert not site.last.login.exhausted


@pytest.mark.parametrize(("product", "seconds", "hints"), [(VAULT, 40, 1), (VAULT, 5, 0), (OPENBAO, 40, 0)])
def test_the_kill_hint_for_a_hung_server_is_printed_once_and_only_for_slow_vault(product, seconds, hints):
    """The `kill -9` hint appears if Vault takes long to apply a restore, but not if OpenBao does.

    The restore keeps waiting, since loading a large backup looks the same as a hang.
    """

    class Silent(Loading):
        def _leader(self, address):
            return replace(super()._leader(address), product=product)

    site = RestoreSite()
    site.cluster.looks_until_applied = 2 * seconds
    site.run(bao=Silent(site, 0))
    assert sum("kill -9" in line for line in site.reporter.words) == hints


SERVES = f"{NODES[0]} serves restored data now; comparing it with the backup"


def test_progress_announces_restored_data_as_soon_as_a_leader_responds_again() -> None:
    """The comparison of the records takes as long as a backup, and clients need not wait for it."""
    site, seen = RestoreSite(), []
    site.reporter.at_words = (SERVES, lambda: seen.append((site.data(), site.reporter.words[-2])))
    site.run()
    [(data, before)] = seen
    assert data == "old"
    assert "no leader responds" in before


def test_restored_data_is_announced_before_comparing_if_marker_lookups_fail_first() -> None:
    """A restore writes a marker that the snapshot erases. Here the first three lookups of it fail.

    Such failures occur while OpenBao applies a large snapshot, although it looks settled.
    """
    site = RestoreSite()
    site.run(bao=Failing(site, "has_marker", FAILURES["a defect"], 3))
    assert site.reporter.words[-2].startswith(SERVES)
    assert site.reporter.words[-1].startswith("comparing the records")


def test_progress_does_not_announce_restored_data_if_the_login_cannot_write_a_marker() -> None:
    """Without the marker that a restore erases, a leader that responds may still have the old data."""
    site = RestoreSite()
    assert site.cluster.capabilities is not None
    del site.cluster.capabilities[MARKER_PATH]
    site.run()
    assert [each for each in site.reporter.words if "serves" in each] == []


def test_without_login_or_marker_the_outcome_is_unknown_and_both_gaps_are_named() -> None:
    """The restore cannot write the marker that a snapshot erases, nor log in to compare the records."""
    site = RestoreSite()
    assert site.cluster.capabilities is not None
    del site.cluster.capabilities[MARKER_PATH]
    site.cluster.restored_accepts_login = False
    with pytest.raises(RestoreUnknownError) as caught:
        site.run(bao=site.slow())
    assert "its records could not be compared: cannot log in to" in caught.value.why
    assert "no marker was written: the token lacks permission to update sys/wrapping/wrap" in caught.value.why
