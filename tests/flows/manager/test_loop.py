"""The manager's loop: one cluster's problem does not affect others, and nothing runs before it is due."""

import asyncio
import threading
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

import pytest
from tests.flows.manager.stage import START, Stage, until, went_round

from bao_backup.core.errors.base import InternalError
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.flows.manager.loop import Manager


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    """A manager that has not been started yet."""
    return Stage(tmp_path)


def test_a_cluster_that_cannot_be_observed_is_reported_while_another_is_backed_up(stage: Stage) -> None:
    """The manager cannot read the first cluster's state, and reports the error again on its retry."""
    bad, good = stage.put("bad"), stage.put("good")
    stage.runtime.unobservable = {bad: InternalError("read", "it is broken")}
    stage.runtime.trigger_backup(good, "please")

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.started)
        await until(lambda: len(stage.reported_errors) == 1)
        stage.clock.time += timedelta(seconds=1)
        await until(lambda: len(stage.reported_errors) == 2)

    stage.run(play, bad, good)
    assert {uid for uid, _ in stage.reported_errors} == {bad}
    assert [uid for uid, _ in stage.runtime.started] == [good]


def test_an_unexpected_exception_is_reported_by_its_type_without_its_message(stage: Stage) -> None:
    """The manager meets the exception while it reads a cluster's state.

    The message might contain a secret.
    """
    uid = stage.put("bao")
    stage.runtime.unobservable = {uid: RuntimeError("s3cret")}

    async def play(_: Manager) -> None:
        await until(lambda: stage.reported_errors)

    stage.run(play, uid)
    _, error = stage.reported_errors[0]
    assert error.exit_code == 8
    assert "RuntimeError" in error.message
    assert "s3cret" not in error.message


def test_a_trigger_that_cannot_be_cleared_still_starts_its_run_and_reports_the_error(stage: Stage) -> None:
    """A trigger is a request for a backup, and Kubernetes denies the manager the removal of this one."""
    uid = stage.put("one")
    stage.runtime.trigger_backup(uid, "now")
    stage.runtime.unclearable = True

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.started and stage.reported_errors)

    stage.run(play, uid)
    assert [started for started, _ in stage.runtime.started] == [uid]
    assert stage.reported_errors[0][1].reason == "KubernetesDenied"


def test_a_failing_cluster_is_retried_with_exponential_backoff_from_1_to_60_seconds(stage: Stage) -> None:
    """The manager cannot read the cluster's state. Once the error is gone, it schedules the next backup."""
    uid = stage.put("bao")
    stage.runtime.unobservable = {uid: InternalError("read", "it is broken")}
    pauses = [1, 2, 4, 8, 16, 32, 60, 60]

    async def play(manager: Manager) -> None:
        await until(lambda: len(stage.reported_errors) == 1)
        for pause in pauses:
            before = len(stage.reported_errors)
            stage.clock.time += timedelta(seconds=pause - 0.5)
            rounds = manager.iterations + 2
            await until(partial(went_round, manager, rounds))
            assert len(stage.reported_errors) == before
            stage.clock.time += timedelta(seconds=0.5)
            await until(partial(went_round, manager, rounds + 3))
            assert len(stage.reported_errors) == before + 1
        stage.runtime.unobservable.clear()
        stage.clock.time += timedelta(seconds=60)
        await until(lambda: stage.runtime.status(uid).next_scheduled_backup)

    stage.run(play, uid)


def test_a_hanging_server_blocks_neither_the_loop_nor_the_backup_of_another_cluster(stage: Stage) -> None:
    slow, quick = stage.put("slow"), stage.put("quick")
    stage.runtime.slow = {slow: asyncio.Event()}
    for uid in (slow, quick):
        stage.runtime.trigger_backup(uid, "please")

    async def play(manager: Manager) -> None:
        await until(lambda: stage.runtime.started)
        seen = manager.iterations
        manager.requeue([slow])
        await until(lambda: manager.iterations > seen)
        assert [uid for uid, _ in stage.runtime.started] == [quick]
        stage.runtime.slow[slow].set()
        await until(lambda: len(stage.runtime.started) == 2)

    stage.run(play, slow, quick)
    assert [uid for uid, _ in stage.runtime.started] == [quick, slow]


def test_status_write_conflicts_are_retried_without_error_before_the_run_starts(stage: Stage) -> None:
    """A conflict means that another program wrote the status, so the manager must decide again."""
    uid = stage.put("bao")
    stage.runtime.conflicts = 3
    stage.runtime.trigger_backup(uid, "please")

    async def play(_: Manager) -> None:
        while not stage.runtime.started:
            await asyncio.sleep(0.01)
            stage.clock.time += timedelta(milliseconds=60)
        assert stage.runtime.saves == 4

    stage.run(play, uid)
    assert stage.reported_errors == []


def test_an_idle_loop_does_not_spin_and_neither_observes_clusters_nor_saves_a_status(stage: Stage) -> None:
    """With 20 clusters and no backup due, the manager's loop wakes at most three times in 1.5 seconds."""
    uids = [stage.put(f"bao-{number}") for number in range(20)]

    async def play(manager: Manager) -> None:
        await until(lambda: all(stage.runtime.status(uid).next_scheduled_backup for uid in uids))
        await asyncio.sleep(0.1)
        rounds, saves, observations = (
            manager.iterations,
            stage.runtime.saves,
            len(stage.runtime.requested_uids),
        )
        await asyncio.sleep(1.5)
        assert manager.iterations - rounds <= 3
        assert (stage.runtime.saves, len(stage.runtime.requested_uids)) == (saves, observations)

    stage.run(play, *uids, rest=1.0)


def test_after_five_minutes_an_idle_cluster_is_observed_again_but_no_status_is_saved(stage: Stage) -> None:
    """The manager reads the cluster's state again, although no backup is due and nothing has changed."""
    uid = stage.put("bao")

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.status(uid).next_scheduled_backup)
        observations, saves = len(stage.runtime.requested_uids), stage.runtime.saves
        stage.clock.time += timedelta(minutes=5)
        await until(lambda: len(stage.runtime.requested_uids) > observations)
        assert stage.runtime.saves == saves

    stage.run(play, uid)


def test_a_slot_that_recurs_after_the_clock_is_set_back_runs_again_as_number_2(stage: Stage) -> None:
    """The second backup for the same scheduled time needs the number to keep its run's name unique."""
    uid = stage.put("bao", "0 * * * *")

    async def play(_manager: Manager) -> None:
        await until(lambda: stage.runtime.status(uid).schedule)
        stage.clock.time = START + timedelta(hours=1, seconds=1)
        await until(lambda: len(stage.runtime.started) == 1)
        run = stage.runtime.started[0][1]
        stage.runtime.end(uid, run.name, result_of(stage.clock.time))
        stage.clock.time -= timedelta(hours=1)
        await until(lambda: stage.runtime.status(uid).successful_backups)
        stage.clock.time = START + timedelta(hours=1, seconds=30)  # the same slot again
        await until(lambda: len(stage.runtime.started) == 2)
        again = stage.runtime.started[1][1]
        assert (again.slot, again.number) == (run.slot, 2)

    stage.run(play, uid)


def test_the_manager_reports_no_error_when_a_removed_cluster_is_requeued(stage: Stage) -> None:
    uid = stage.put("bao")

    async def play(manager: Manager) -> None:
        await until(lambda: stage.runtime.status(uid).next_scheduled_backup)
        manager.set_tracked([])
        stage.runtime.remove_document(uid)
        manager.requeue([uid])
        stage.clock.time += timedelta(days=1)
        await asyncio.sleep(0.05)

    stage.run(play, uid)
    assert stage.reported_errors == []


def test_stopping_the_loop_during_a_hanging_probe_starts_no_run_and_leaks_no_thread(stage: Stage) -> None:
    """The manager is stopped while a requested backup waits for the health probe of its cluster."""
    before = set(threading.enumerate())  # threads of other tests
    uid = stage.put("bao")
    stage.runtime.slow = {uid: asyncio.Event()}
    stage.runtime.trigger_backup(uid, "please")

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.requested_uids)

    stage.run(play, uid)
    assert stage.runtime.started == []
    assert set(threading.enumerate()) <= before


def result_of(now: datetime) -> Result:
    """Return the result of a successful run."""
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="BackupSucceeded",
        message="done",
        exit_code=0,
        started=now,
        finished=now,
    )
