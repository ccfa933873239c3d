"""`maxVerifyAge` and `maxDrillAge` count only real checks, and a scrub reads enough to meet the first."""

import pytest
from msgspec.structs import replace
from tests.core.health.test_cluster import codes
from tests.core.reconcile.backup.world import DAY, HOUR, MIDNIGHT, World
from tests.core.verify.test_scrub import NOW, backup

from bao_backup.core.reconcile.backup.observed import Run, RunState
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.verify.scrub import NOTHING_READ, ScrubPolicy, VerifyObjective, plan_scrub

OBJECTIVES = {"maxAge": "900d", "maxVerifyAge": "8d"}


def scrub_daily(world, days, reason="BackupsVerified", **result):
    """Finish a successful scrub with this result on each of these days."""
    for day in days:
        world.until(MIDNIGHT + day * DAY)
        (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
        times = {"started": world.now, "finished": world.now}
        passed = Result(outcome=Outcome.SUCCEEDED, reason=reason, message="", exit_code=0, **times, **result)
        world.checks[name] = Run(name=name, state=RunState.FINISHED, result=passed)
        world.settle()


@pytest.mark.parametrize("result", [{"last_verified": MIDNIGHT}, {"reason": NOTHING_READ}], ids=str)
def test_passing_scrubs_that_read_no_backup_do_not_satisfy_max_verify_age(result):
    """Either the last verification is old, or there is no backup to read."""
    world = World(schedule="@yearly", scrub={"schedule": "@daily"}, objectives=OBJECTIVES)
    world.settle()
    scrub_daily(world, range(1, 8), **result)
    assert codes(world) == []
    scrub_daily(world, [8], **result)
    assert codes(world) == ["ScrubOverdue"]
    scrub_daily(world, [9], last_verified=MIDNIGHT + 9 * DAY)
    assert codes(world) == []


def test_the_scrubs_of_a_new_cluster_are_neither_a_verification_nor_overdue():
    world = World(schedule="@yearly", scrub={"schedule": "@daily"})
    world.settle()
    scrub_daily(world, range(1, 5), reason=NOTHING_READ)
    assert codes(world) == []
    assert (world.status.last_verified_time, world.status.scrub.last_success_time) == (None, None)
    assert world.status.condition("BackupsVerified").status == "Unknown"


@pytest.mark.parametrize("verified", [None, MIDNIGHT], ids=["never", "earlier"])
def test_a_scrub_with_no_backup_due_does_not_advance_the_last_verification(verified):
    world = World(schedule="@yearly", scrub={"schedule": "@daily"})
    world.settle()
    scrub_daily(world, [1, 2], stored=1, last_verified=verified)
    assert (world.status.last_verified_time, world.status.scrub.last_verified_time) == (verified, verified)


@pytest.mark.parametrize("ahead", [0, 99])
def test_verifications_and_drills_reported_by_a_backup_count_for_the_objectives(ahead):
    """They postpone ScrubOverdue and DrillOverdue. A time in the future counts as now.

    In practice, such reports come from `verify: Full`, or from a drill run by cron.
    """
    world = World(schedule="0 0 * * 0", objectives=OBJECTIVES | {"maxDrillAge": "8d"})
    world.until(MIDNIGHT + 7 * DAY)
    world.finish()
    name, time = world.names[-1], world.now + ahead * DAY
    world.runs[name] = replace(
        world.runs[name], result=replace(world.runs[name].result, last_verified=time, last_drilled=time)
    )
    world.settle()
    assert codes(world, MIDNIGHT + 14 * DAY) == []
    assert codes(world, MIDNIGHT + 16 * DAY) == ["ScrubOverdue", "DrillOverdue"]


@pytest.mark.parametrize(
    ("age", "after_next", "needed"),
    [(None, 2, True), (1, None, True), (1, 2, False), (4, 0.1, True), (1, 7, True), (0, 14, True)],
)
def test_a_scrub_must_verify_a_backup_if_max_verify_age_is_half_used_up_or_at_risk(age, after_next, needed):
    """The objective is at risk if it would be missed should the next scrub fail, or if a time is unknown.

    `age` is the days since the last verification, and `after_next` the days until the second scrub from now.
    """
    last = None if age is None else NOW - age * DAY
    slot = None if after_next is None else NOW + after_next * DAY
    assert VerifyObjective(max_age=8 * DAY).needs_verification(last, NOW, slot) == needed


@pytest.mark.parametrize(
    ("stored", "read"),
    [
        ([backup(1), backup(2), backup(3)], [1]),
        ([backup(1, 0), backup(2), backup(3, 2)], [2]),
        ([backup(4, 0), backup(5, 3), backup(6, 2)], [5]),
        ([backup(1, 0), backup(2), backup(40)], [40]),
        ([backup(1, proven=False), replace(backup(2), archived=True), backup(3)], [3]),
        ([backup(1), backup(40, proven=False, damaged=True)], [1, 40]),
        ([], []),
    ],
)
def test_a_scrub_that_must_read_a_backup_picks_one_even_if_none_is_due(stored, read):
    """It then picks the newest unread backup, or else the one that was read longest ago.

    `read` lists backups by age in days.
    """
    plan = plan_scrub(stored, ScrubPolicy(), NOW + HOUR, at_least_one=True)
    assert [(NOW - each.taken).days for each in plan.chosen] == read
