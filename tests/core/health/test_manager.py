"""Detecting a dead manager from outside, by its Lease or by a stale status."""

from datetime import timedelta

import pytest
from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT, MINUTE, SECOND, World, at

from bao_backup.core.health.cluster import assess
from bao_backup.core.health.fleet import ClusterHealth
from bao_backup.core.health.manager import ObservedLease, lease_findings, stale_status_findings


def seen(world):
    """Return a list with the health of the world's cluster, placed in the namespace "a"."""
    result = assess(world.document, world.status, world.now)
    return [ClusterHealth("a", "prod", "uid", world.status, (), result.deadline, lambda: world.document)]


def lease(age, *namespaces):
    """Return a Lease for these namespaces that was last renewed `age` before midnight."""
    return ObservedLease("system/bao-backup", namespaces, MIDNIGHT - age, timedelta(seconds=15))


@pytest.mark.parametrize(
    ("leases", "down"),
    [
        ([], False),
        ([lease(20 * SECOND)], False),
        ([lease(30 * SECOND)], True),
        ([lease(DAY), lease(SECOND, "a")], False),
        ([lease(DAY, "a"), lease(SECOND, "b")], True),
        ([lease(DAY, "b")], False),
    ],
)
def test_the_manager_is_down_if_all_leases_that_cover_the_namespace_are_abandoned(leases, down):
    """If no Lease covers the cluster's namespace, there is no finding."""
    assert [each.code for each in lease_findings(leases, seen(World()), MIDNIGHT)] == ["ManagerDown"] * down


def test_an_abandoned_lease_is_ignored_if_a_run_started_long_after_it():
    """A manager that runs without a Lease has taken over from the one that left the Lease."""
    world = World()
    world.until(at("01:00"))
    assert lease_findings([lease(DAY)], seen(world), world.now) == ()


def test_a_status_that_the_manager_leaves_stale_is_a_finding_after_a_grace_period():
    """The grace period begins when the document is created, or at a slot's start time including jitter."""
    world = World(schedule="@daily", jitterSeconds=20 * 3600)
    created = {"uid": MIDNIGHT}
    assert stale_status_findings(seen(world), MIDNIGHT + MINUTE, created) == ()
    assert [each.since for each in stale_status_findings(seen(world), MIDNIGHT + HOUR, created)] == [MIDNIGHT]
    world.settle()
    start = world.document.schedule.starts_at(world.status.next_scheduled_backup)
    assert stale_status_findings(seen(world), start + 9 * MINUTE, created) == ()
    assert [each.since for each in stale_status_findings(seen(world), start + 11 * MINUTE, created)] == [
        start
    ]
