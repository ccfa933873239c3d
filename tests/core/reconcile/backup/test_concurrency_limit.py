"""The limit on concurrent runs is never exceeded, and waiting clusters are served in order of arrival."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Attempt, BackupStatus, WaitingSlot
from bao_backup.core.reconcile.backup.concurrency_limit import TURN_TIMEOUT_SECONDS, ConcurrencyLimit
from bao_backup.core.reconcile.backup.preflight import TOO_MANY_RUNS

NOW = datetime(2026, 11, 22, 2, tzinfo=UTC)
ATTEMPT = Attempt(name="a", key="k", slot=NOW, trigger=Trigger.SCHEDULED, accepted=NOW)
NOTHING = BackupStatus()
RUNS = BackupStatus(attempt=ATTEMPT)
OVER = BackupStatus(attempt=replace(ATTEMPT, settled=True))
TO_RETRY = BackupStatus(attempt=replace(ATTEMPT, retry_at=NOW))
WAITS = BackupStatus(waiting=WaitingSlot(slot=NOW, reason=TOO_MANY_RUNS, message="full"))
WAITS_ELSE = BackupStatus(waiting=WaitingSlot(slot=NOW, reason="OperationLocked", message="a restore"))


def full(most: int, *waiting: str) -> ConcurrencyLimit:
    """Return a limit that is filled by the clusters "0", "1" and so on, with `waiting` queued in order."""
    limit = ConcurrencyLimit(most)
    for number in range(most):
        assert limit.try_track(str(number), RUNS)
    for uid in waiting:
        assert limit.try_track(uid, WAITS)
    return limit


def test_a_limit_of_zero_admits_a_thousand_concurrent_runs() -> None:
    limit = ConcurrencyLimit(0)
    for number in range(1000):
        assert limit.admits("new")
        assert limit.try_track(str(number), RUNS)


@pytest.mark.parametrize("end", [NOTHING, OVER, TO_RETRY, WAITS_ELSE])
def test_a_run_counts_against_the_limit_only_while_the_status_shows_it_running(end: BackupStatus) -> None:
    limit = full(1)
    assert limit.admits("0")
    assert limit.try_track("0", RUNS)
    assert not limit.admits("b")
    assert not limit.try_track("b", RUNS)
    assert limit.try_track("0", end)
    assert limit.try_track("b", RUNS)


def test_the_longest_waiting_cluster_is_woken_first_and_cannot_be_overtaken() -> None:
    """Three clusters are queued because the limit on concurrent runs is reached, and then a run finishes."""
    limit = full(1, "z", "m", "a")
    assert limit.wake_next(0.0) == set()
    limit.try_track("0", OVER)
    assert not limit.admits("newcomer")
    assert not limit.try_track("newcomer", RUNS)
    assert not limit.admits("m")
    assert limit.wake_next(1.0) == {"z"}
    assert limit.wake_next(2.0) == set()
    assert limit.try_track("z", RUNS)
    assert limit.wake_next(3.0) == set()
    limit.try_track("z", OVER)
    assert limit.wake_next(4.0) == {"m"}


def test_a_cluster_with_back_to_back_runs_yields_to_a_waiting_cluster() -> None:
    """For a slow cluster, a single decision records the end of one run and finds the next slot due."""
    limit = full(1, "waits")
    assert not limit.admits("0")
    assert limit.try_track("0", RUNS)
    limit.try_track("0", WAITS)
    assert limit.wake_next(0.0) == {"waits"}


def test_a_cluster_that_reports_waiting_again_keeps_its_place_in_the_queue() -> None:
    """A cluster writes its status repeatedly while it waits for room under the concurrency limit."""
    limit = full(2, "a", "b", "c", "a")
    for uid in ("0", "1"):
        limit.try_track(uid, OVER)
    assert limit.wake_next(0.0) == {"a", "b"}


def test_a_woken_cluster_that_starts_no_run_loses_its_turn_after_a_timeout() -> None:
    """When the concurrency limit has room again, the turn passes on to the next cluster in the queue."""
    limit = full(1, "broken", "well")
    limit.try_track("0", OVER)
    assert limit.wake_next(0.0) == {"broken"}
    assert limit.wake_next(TURN_TIMEOUT_SECONDS - 1) == set()
    assert limit.wake_next(TURN_TIMEOUT_SECONDS + 1) == {"well"}
    assert limit.admits("well")
    assert not limit.admits("broken")


def test_removing_a_cluster_frees_its_capacity_and_its_place_in_the_queue() -> None:
    """A running cluster and a queued one are removed from the concurrency limit, so the next one is woken."""
    limit = full(1, "b", "c")
    limit.remove("b")
    limit.remove("0")
    limit.remove("0")
    assert limit.wake_next(0.0) == {"c"}


def test_runs_over_the_limit_continue_and_a_new_one_waits_until_there_is_room() -> None:
    """More runs than the limit are active after the limit was lowered."""
    limit = ConcurrencyLimit(1)
    limit.running |= {"a", "b"}
    assert limit.try_track("a", RUNS)
    assert limit.try_track("b", RUNS)
    assert not limit.try_track("c", RUNS)
    limit.try_track("a", OVER)
    assert not limit.admits("c")
    limit.try_track("b", OVER)
    assert limit.admits("c")


@given(
    st.integers(1, 3),
    st.lists(st.tuples(st.sampled_from("abcdef"), st.sampled_from([RUNS, OVER, TO_RETRY, WAITS, None]))),
)
def test_any_sequence_of_statuses_and_removals_respects_the_limit_and_the_queue(
    most: int, steps: list[tuple[str, BackupStatus | None]]
) -> None:
    """In random sequences, the concurrency limit admits a run only if there is room for it.

    The clusters that have waited longer take their room first.
    """
    limit = ConcurrencyLimit(most)
    running: set[str] = set()
    queue: list[str] = []
    for uid, status in steps:
        ahead = queue.index(uid) if uid in queue else len(queue)
        may = most - len(running - {uid}) > ahead
        assert limit.admits(uid) is may
        if status is None:
            limit.remove(uid)
        else:
            saved = limit.try_track(uid, status)
            assert saved is (status is not RUNS or may or uid in running)
            if not saved:
                continue
        running.discard(uid)
        if status is RUNS:
            running.add(uid)
        if status is WAITS and uid not in queue:
            queue.append(uid)
        elif status is not WAITS and uid in queue:
            queue.remove(uid)
        assert len(running) <= most
