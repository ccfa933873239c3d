"""The manager's loop with many clusters: the initial observation of each, and the periodic ones."""

import asyncio
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest
from tests.flows.manager.stage import Stage, until, went_round

from bao_backup.flows.manager.loop import Manager


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    """A manager that has not been started yet."""
    return Stage(tmp_path)


def test_idle_clusters_are_all_observed_within_five_minutes_but_not_in_one_burst(stage: Stage) -> None:
    """The manager rereads the state of 40 clusters, at most ten of them in each 15-second step."""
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


def test_manager_wait_until_idle_returns_after_all_clusters_were_observed_and_scheduled(stage: Stage) -> None:
    uids = [stage.put(f"bao-{number:02}") for number in range(40)]

    async def play(manager: Manager) -> None:
        await manager.wait_until_idle(0.05)
        assert set(stage.runtime.requested_uids) == set(uids)
        assert all(stage.runtime.status(uid).next_scheduled_backup for uid in uids)

    stage.run(play, *uids)


def test_manager_wait_until_idle_returns_although_the_health_probe_of_one_cluster_hangs(stage: Stage) -> None:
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
