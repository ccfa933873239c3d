"""A dead manager, as seen from outside."""

from __future__ import annotations

from datetime import timedelta

import pytest
from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT, MINUTE, SECOND, World, at

from bao_backup.core.health.cluster import assess
from bao_backup.core.health.fleet import ClusterHealth
from bao_backup.core.health.manager import ObservedLease, lease_findings, stale_status_findings


def seen(world):
    """The world's cluster, in the namespace "a"."""
    result = assess(world.document, world.status, world.now)
    return [ClusterHealth("a", "prod", "uid", world.status, (), result.deadline, lambda: world.document)]


def lease(age, *namespaces):
    """A Lease that was renewed so long before midnight."""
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
def test_leases(leases, down):
    """A cluster needs one living Lease among those of its namespace, if there are any."""
    assert [each.code for each in lease_findings(leases, seen(World()), MIDNIGHT)] == ["ManagerDown"] * down


def test_a_manager_without_a_lease_has_taken_over():
    """The Lease that an earlier one left says nothing about it."""
    world = World()
    world.until(at("01:00"))
    assert lease_findings([lease(DAY)], seen(world), world.now) == ()


def test_a_status_that_nobody_wrote():
    """That of a new document, and that of a slot, which may start late by its jitter."""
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
