"""Failed maintenance is retried when its cause seems fixed, and only the retry clears its finding."""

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
    """Return a world in which the daily scrub, drill or copy failed at 00:30 with `reason`."""
    world = World(**WORK[work])
    world.until(at("00:30"))
    end_task(world, reason)
    assert len(findings(world)) == 1
    return world


def back_up(world, *, manual=False, **result):
    """Run the next scheduled backup, or a manual one, to a success with the given result fields."""
    if manual:
        world.now += MINUTE
        world.trigger = f"request-{len(world.started)}"
        world.settle()
    else:
        world.until(world.status.next_scheduled_backup)
    world.finish(**result)
    world.settle()


def runs_a_task(world):
    """Return whether a scrub, drill or copy is running."""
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
        ("scrub", "StorageDenied", {"last_verified": at("01:00:30")}, False),  # read by the backup itself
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
def test_failed_maintenance_is_retried_early_only_after_a_manual_backup_or_signs_of_a_fix(
    work, reason, backup, repeated
):
    """The signs come from a scheduled backup's result.

    Either the damage that caused the failure is gone, or a manual verify or drill has passed since. The
    finding remains until the retry passes.
    """
    world = failed(work, reason)
    back_up(world, **backup)
    assert (runs_a_task(world), len(findings(world))) == (repeated, 1)
    if repeated:
        assert end_task(world)[0] == work
        assert (runs_a_task(world), findings(world)) == (False, set())


def test_a_failed_drill_retry_keeps_the_finding_and_waits_for_the_next_slot():
    """The manual drill that prompted the retry must not prompt a second one."""
    world = failed("drill", "CanaryDiffers")
    back_up(world, last_drilled=at("00:45"))
    end_task(world, "CanaryDiffers")
    back_up(world, last_drilled=at("00:45"))
    assert (runs_a_task(world), findings(world)) == (False, {("DrillFailed", "", "warning")})
    world.edit(suspend=True)
    world.until(at("00:30", day=23))
    assert list(world.checks)[-1] == "drill-prod-20261123-003000"


def test_a_manual_backup_does_not_rerun_a_scrub_that_passed():
    world = World(**WORK["scrub"])
    world.until(at("00:30"))
    end_task(world)
    back_up(world, manual=True, damaged=0)
    assert not runs_a_task(world)


@pytest.mark.parametrize("left", [0, 1])
def test_a_secondarys_failed_scrub_is_retried_only_once_a_copy_finds_no_damage(left):
    """A backup lists the primary target, which says nothing about damage in a secondary one."""
    world = World(secondaryTargets=[VAULTED], **WORK["scrub"])
    world.until(at("00:30"))
    assert [end_task(world), end_task(world, DAMAGE)] == [("scrub", ""), ("scrub", "vaulted")]
    back_up(world, damaged=0)
    assert end_task(world, damaged=left) == ("copy", "vaulted")
    assert runs_a_task(world) is (left == 0)


def test_a_manual_backup_starts_a_scheduled_copy_early_to_clear_inventory_dropped():
    """The last copy reported a backup marked as shrunk in its target, and the early one reports none.

    Only a copy can see that a user has accepted the loss, and the next scheduled one may be a week away.
    """
    world = World(**WORK["copy"])
    world.until(at("00:30"))
    end_task(world, shrunk="2026-11-22T00-00-00Z-5c7ad90e.snap")
    assert findings(world) == {("InventoryDropped", "vaulted", "warning")}
    back_up(world, manual=True)
    end_task(world)
    assert findings(world) == set()
