"""What no manager can see the end of is told once."""

from datetime import timedelta

from tests.core.reconcile.backup.test_maintenance import end
from tests.core.reconcile.backup.world import World
from tests.flows.notify.test_dispatcher import BACKED_UP, DOCUMENT, START, Scene

from bao_backup.core.health.cluster import assess
from bao_backup.core.health.finding import Code, build_finding
from bao_backup.core.health.fleet import ClusterHealth, Fleet

STALE = (("ns/a", build_finding(Code.STALE_STANDBYS, START, "restart the standbys b", subject="back")),)


def test_it_has_no_reminder_and_no_end():
    """It waits for a receiver that is down, goes to those of its cluster, and outlives a restart."""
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


def test_a_manager_tells_the_warnings_of_its_runs():
    """Once, from the status that its decisions wrote. The cluster stays healthy."""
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
