"""The manager's loop: one cluster's problem does not affect others, and nothing runs before it is due."""

from __future__ import annotations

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
    """A manager that was not started yet."""
    return Stage(tmp_path)


def test_others_go_on(stage: Stage) -> None:
    """A cluster that cannot be observed is reported repeatedly, and the others are backed up."""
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


def test_surprise(stage: Stage) -> None:
    """An unexpected error is reported as a defect, by its type alone."""
    uid = stage.put("bao")
    stage.runtime.unobservable = {uid: RuntimeError("s3cret")}

    async def play(_: Manager) -> None:
        await until(lambda: stage.reported_errors)

    stage.run(play, uid)
    _, error = stage.reported_errors[0]
    assert error.exit_code == 8
    assert "RuntimeError" in error.message
    assert "s3cret" not in error.message


def test_what_cannot_be_tidied_up(stage: Stage) -> None:
    """A request that cannot be cleared does not prevent its run; the failure is reported."""
    uid = stage.put("one")
    stage.runtime.trigger_backup(uid, "now")
    stage.runtime.unclearable = True

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.started and stage.reported_errors)

    stage.run(play, uid)
    assert [started for started, _ in stage.runtime.started] == [uid]
    assert stage.reported_errors[0][1].reason == "KubernetesDenied"


def test_longer_pauses(stage: Stage) -> None:
    """After an error it is tried again after 1 s, 2 s, 4 s and so on up to a minute; then it is well."""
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


def test_slow_server(stage: Stage) -> None:
    """A server that does not answer keeps no other cluster waiting, and the loop goes round."""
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


def test_conflict(stage: Stage) -> None:
    """If another program wrote the status, nothing is done, and the manager decides again at once."""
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


def test_idle(stage: Stage) -> None:
    """While nothing is due, the loop runs about once a second, asks nothing and writes nothing."""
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


def test_every_five_minutes(stage: Stage) -> None:
    """A cluster is observed after 5 minutes even if nothing is due, and nothing is written for it."""
    uid = stage.put("bao")

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.status(uid).next_scheduled_backup)
        observations, saves = len(stage.runtime.requested_uids), stage.runtime.saves
        stage.clock.time += timedelta(minutes=5)
        await until(lambda: len(stage.runtime.requested_uids) > observations)
        assert stage.runtime.saves == saves

    stage.run(play, uid)


def test_clock_goes_back(stage: Stage) -> None:
    """If the clock is set back by an hour, slots follow the clock, under unique names."""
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


def test_removed(stage: Stage) -> None:
    """A cluster that is not followed any more is not looked at any more."""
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


def test_ends_while_a_server_is_slow(stage: Stage) -> None:
    """The loop ends during an observation, starts no run from it, and leaves no thread behind."""
    before = set(threading.enumerate())  # of other tests
    uid = stage.put("bao")
    stage.runtime.slow = {uid: asyncio.Event()}
    stage.runtime.trigger_backup(uid, "please")

    async def play(_: Manager) -> None:
        await until(lambda: stage.runtime.requested_uids)

    stage.run(play, uid)
    assert stage.runtime.started == []
    assert set(threading.enumerate()) <= before


def result_of(now: datetime) -> Result:
    """A run that ended well."""
    return Result(
        outcome=Outcome.SUCCEEDED,
        reason="BackupSucceeded",
        message="done",
        exit_code=0,
        started=now,
        finished=now,
    )
