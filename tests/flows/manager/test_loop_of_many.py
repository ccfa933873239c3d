"""The manager's loop with many clusters: the first observations of all, and the regular ones."""

from __future__ import annotations

import asyncio
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest
from tests.flows.manager.stage import Stage, until, went_round

from bao_backup.flows.manager.loop import Manager


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    """A manager that was not started yet."""
    return Stage(tmp_path)


def test_looks_are_spread(stage: Stage) -> None:
    """Each idle cluster is observed at least every 5 minutes, but not all at once."""
    uids = [stage.put(f"bao-{number:02}") for number in range(40)]
    bursts = []

    async def play(manager: Manager) -> None:
        await until(lambda: set(stage.runtime.requested_uids) == set(uids))
        await until(partial(went_round, manager, manager.iterations + 3))
        stage.runtime.requested_uids.clear()
        for _ in range(20):
            seen = len(stage.runtime.requested_uids)
            stage.clock.time += timedelta(seconds=15)
            await until(partial(went_round, manager, manager.iterations + 3))
            bursts.append(len(stage.runtime.requested_uids) - seen)

    stage.run(play, *uids, rest=0.005)
    assert set(stage.runtime.requested_uids) == set(uids)
    assert max(bursts) <= len(uids) / 4


def test_caught_up_when_all_were_looked_at(stage: Stage) -> None:
    """A caller that waits for the first observations continues after all of them."""
    uids = [stage.put(f"bao-{number:02}") for number in range(40)]

    async def play(manager: Manager) -> None:
        await manager.wait_until_idle(0.05)
        assert set(stage.runtime.requested_uids) == set(uids)
        assert all(stage.runtime.status(uid).next_scheduled_backup for uid in uids)

    stage.run(play, *uids)


def test_caught_up_though_one_hangs(stage: Stage) -> None:
    """An observation that does not end, for example of a hanging server, does not delay the others."""
    uids = [stage.put(f"bao-{number:02}") for number in range(4)]
    stage.runtime.slow = {uids[0]: asyncio.Event()}
    stage.runtime.trigger_backup(uids[0], "please")

    async def play(manager: Manager) -> None:
        await manager.wait_until_idle(0.05)
        assert set(stage.runtime.requested_uids) == set(uids)
        assert not stage.runtime.started
        stage.runtime.slow[uids[0]].set()
        await until(lambda: stage.runtime.started)

    stage.run(play, *uids)
