"""Findings whose end no manager can observe are notified only once."""

from datetime import timedelta

from tests.core.reconcile.backup.test_maintenance import end
from tests.core.reconcile.backup.world import World, _Clock
from tests.flows.notify.test_dispatcher import BACKED_UP, DOCUMENT, START, Scene
from tests.managers.test_health_board import OneCluster

from bao_backup.cli.remedies import RemedyCompleter
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import Code, build_finding
from bao_backup.core.health.fleet import ClusterHealth, Fleet
from bao_backup.core.restore.records import ANNOUNCED_WITHIN
from bao_backup.managers.health_board import HealthBoard

STALE = (("ns/a", build_finding(Code.STALE_STANDBYS, START, "restart the standbys b", subject="back")),)


def test_a_one_time_finding_is_notified_once_without_reminder_or_all_clear():
    """A one-time finding is one whose end the manager cannot observe, such as stale standby servers.

    It goes only to its cluster's receivers, waits for one that is down, and survives restarts.
    """
    scene = Scene("ops", "team")
    cluster = ClusterHealth("ns", "a", "a", BACKED_UP, (), None, lambda: DOCUMENT, ("team",))
    for down, once in ((True, STALE), (False, STALE), (False, STALE), (False, ())):
        scene.restart()
        scene.inboxes["team"].down = down
        scene.seconds += 100_000
        for _ in range(2):
            fleet = Fleet(START + timedelta(seconds=scene.seconds), (cluster,), one_time_findings=once)
            scene.dispatcher.step(fleet, scene.inboxes)
            scene.dispatcher.wait(30)
    (message,) = scene.inboxes["team"]
    assert "restart the standbys b" in message.text
    assert (message.open_count, scene.inboxes["ops"], fleet.worst) == (0, [], None)


def test_warnings_of_consecutive_scrubs_are_notified_once_and_the_cluster_stays_healthy():
    world = World(schedule="@yearly", scrub={"schedule": "@hourly"})
    scene = Scene("ops")
    world.settle()
    for warnings in (["3 backups not read in time"], ["2 backups not read in time"], []):
        while not world.status.scrub.active:
            world.until(world.wake)
        end(world, warnings=tuple(warnings))
        assert assess(world.document, world.status, world.now).findings == ()
        scene.seconds += 3600
        cluster = ClusterHealth("ns", "a", "a", world.status, (), None, lambda: DOCUMENT)
        for _ in range(2):
            scene.dispatcher.step(Fleet(START + timedelta(seconds=scene.seconds), (cluster,)), scene.inboxes)
            scene.dispatcher.wait(30)
    (message,) = scene.inboxes["ops"]
    assert ("the scrub warned: 3 backups not read in time" in message.text, world.status.run_warnings) == (
        True,
        (),
    )


def test_a_manager_announces_each_restore_once_even_if_only_their_times_differ():
    world = World(schedule="@hourly")
    scene = Scene("ops")
    world.settle()
    for restores in (("restored at 01:10",), ("restored at 02:10",), ()):
        while not (world.status.attempt and world.status.attempt.under_way):
            world.until(world.wake)
        world.finish(warnings=restores, restores=restores)
        world.settle()
        scene.seconds += 3600
        cluster = ClusterHealth("ns", "a", "a", world.status, (), None, lambda: DOCUMENT)
        for _ in range(2):
            scene.dispatcher.step(Fleet(START + timedelta(seconds=scene.seconds), (cluster,)), scene.inboxes)
            scene.dispatcher.wait(30)
    notices = [
        (notice.code, notice.message) for message in scene.inboxes["ops"] for notice in message.notices
    ]
    assert notices == [(Code.CLUSTER_RESTORED, f"restored at {time}") for time in ("01:10", "02:10")]
    assert [run.warnings for run in world.status.run_warnings] == [("restored at 02:10",)]
    world.until(world.wake)
    world.finish(after=ANNOUNCED_WITHIN)
    world.settle()
    assert world.status.run_warnings == ()


def test_the_commands_in_a_runs_warning_are_completed_without_notifying_it_again():
    """The first board stands for an earlier release, or for a manager with other options."""
    world = World(schedule="@yearly", scrub={"schedule": "@hourly"})
    world.settle()
    while not world.status.scrub.active:
        world.until(world.wake)
    end(world, warnings=("a backup has no receipt (bao-backup verify --all writes one)",))
    board = HealthBoard(_Clock(world))
    board.source = OneCluster(world)
    told, fresh = Scene("ops"), Scene("ops")

    def notify(scene):
        for _ in range(2):
            scene.dispatcher.step(board.fleet(), scene.inboxes)
            scene.dispatcher.wait(30)
        return [message.text for message in scene.inboxes["ops"]]

    before = notify(told)
    board.complete = RemedyCompleter.for_manager({"--config": "/etc/clusters.yaml"})
    assert (len(before), notify(told)) == (1, before)
    (text,) = notify(fresh)
    assert "bao-backup verify --all --config /etc/clusters.yaml --cluster a/b writes" in text
