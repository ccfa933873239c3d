"""Work that failed is repeated when its cause seems gone, and only the repeat ends its finding."""

import pytest
from tests.core.reconcile.backup.test_targets import VAULTED, end_task, findings
from tests.core.reconcile.backup.world import MINUTE, World, at

from bao_backup.core.reconcile.backup.observed import RunState

DAILY = "30 0 * * *"
WORK = {
    "scrub": {"scrub": {"schedule": DAILY}},
    "drill": {"restoreTest": {"schedule": DAILY, "server": {"binary": "/usr/bin/bao"}}},
    "copy": {"secondaryTargets": [VAULTED | {"schedule": DAILY}]},
}
DAMAGE = "StoredDiffers"


def failed(work, reason):
    """A world in which the daily work has failed at 00:30."""
    world = World(**WORK[work])
    world.until(at("00:30"))
    end_task(world, reason)
    assert len(findings(world)) == 1
    return world


def back_up(world, *, manual=False, **result):
    """The next backup succeeds."""
    if manual:
        world.now += MINUTE
        world.trigger = f"request-{len(world.started)}"
        world.settle()
    else:
        world.until(world.status.next_scheduled_backup)
    world.finish(**result)
    world.settle()


def runs_a_task(world):
    """Whether a scrub, drill or copy is under way."""
    return any(run.state is RunState.UNFINISHED for run in world.checks.values())


@pytest.mark.parametrize(
    ("work", "reason", "backup", "repeated"),
    [
        ("scrub", DAMAGE, {"damaged": 0}, True),
        ("scrub", "ObjectNotFound", {"damaged": 0}, True),
        ("scrub", DAMAGE, {"damaged": 1}, False),
        ("scrub", DAMAGE, {"damaged": None}, False),
        ("scrub", DAMAGE, {"damaged": 1, "last_verified": at("00:45")}, False),
        ("scrub", DAMAGE, {"damaged": 1, "manual": True}, True),
        ("scrub", "StorageDenied", {"damaged": 0}, False),
        ("scrub", "StorageDenied", {"last_verified": at("00:45")}, True),
        ("scrub", "StorageDenied", {"last_verified": at("01:00:30")}, False),  # the backup's own reading
        ("drill", "CanaryDiffers", {"damaged": 0, "last_drilled": at("00:15")}, False),
        ("drill", "CanaryDiffers", {"last_drilled": at("00:45")}, True),
        ("drill", "CanaryDiffers", {"manual": True}, True),
        ("drill", "DrillFailed", {"damaged": 0}, True),
        ("drill", "DrillFailed", {"damaged": 1}, False),
        ("copy", DAMAGE, {"damaged": 0}, True),
        ("copy", "StorageUnreachable", {"damaged": 0}, False),
        ("copy", "StorageUnreachable", {"manual": True}, True),
    ],
)
def test_what_prompts_a_repeat(work, reason, backup, repeated):
    """The finding stays until the repeat has passed."""
    world = failed(work, reason)
    back_up(world, **backup)
    assert (runs_a_task(world), len(findings(world))) == (repeated, 1)
    if repeated:
        assert end_task(world)[0] == work
        assert (runs_a_task(world), findings(world)) == (False, set())


def test_a_repeat_that_fails_keeps_the_finding_and_the_schedule():
    """The same drill by hand does not prompt a second repeat."""
    world = failed("drill", "CanaryDiffers")
    back_up(world, last_drilled=at("00:45"))
    end_task(world, "CanaryDiffers")
    back_up(world, last_drilled=at("00:45"))
    assert (runs_a_task(world), findings(world)) == (False, {("DrillFailed", "", "warning")})
    world.edit(suspend=True)
    world.until(at("00:30", day=23))
    assert list(world.checks)[-1] == "drill-prod-20261123-003000"


def test_a_trigger_repeats_no_work_that_passed():
    """It is no way to start a scrub."""
    world = World(**WORK["scrub"])
    world.until(at("00:30"))
    end_task(world)
    back_up(world, manual=True, damaged=0)
    assert not runs_a_task(world)


@pytest.mark.parametrize("left", [0, 1])
def test_only_a_copy_tells_of_damage_in_its_target(left):
    """The primary target's listing says nothing about a secondary one."""
    world = World(secondaryTargets=[VAULTED], **WORK["scrub"])
    world.until(at("00:30"))
    assert [end_task(world), end_task(world, DAMAGE)] == [("scrub", ""), ("scrub", "vaulted")]
    back_up(world, damaged=0)
    assert end_task(world, damaged=left) == ("copy", "vaulted")
    assert runs_a_task(world) is (left == 0)


def test_a_trigger_looks_for_an_accepted_hold_in_a_target_with_a_schedule():
    """Its next copy may be a week away."""
    world = World(**WORK["copy"])
    world.until(at("00:30"))
    end_task(world, shrunk="2026-11-22T00-00-00Z-5c7ad90e.snap")
    assert findings(world) == {("InventoryDropped", "vaulted", "warning")}
    back_up(world, manual=True)
    end_task(world)
    assert findings(world) == set()
