"""With several targets, a slot can fall back to another one, and each target has its own maintenance."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.results import retention
from tests.core.reconcile.backup.world import DAY, MINUTE, World, at

from bao_backup.core.catalog.backups import KeysProof, KeysState
from bao_backup.core.health.cluster import assess
from bao_backup.core.reconcile.backup.observed import Run, RunState
from bao_backup.core.run.outcome import Outcome, Result
from bao_backup.core.run.request import RequestState, track_request
from bao_backup.core.verify.scrub import NOTHING_READ

NEAR = {"name": "near", "fallback": True, "target": {"bucket": "near"}}
FAR = {"name": "far", "fallback": True, "target": {"bucket": "far"}}
VAULTED = {"name": "vaulted", "target": {"bucket": "vaulted"}}


def finish(world, reason="", exit_code=5):
    """Finish the running backup after one second, as a failure if `reason` is given, and settle."""
    name = world.unfinished
    world.finish(reason=reason, after=MINUTE / 60)
    if reason:
        world.runs[name] = replace(
            world.runs[name], result=replace(world.runs[name].result, exit_code=exit_code)
        )
    world.settle()


def end_task(world, reason="", **fields):
    """Finish the only running task, and return its kind and its target."""
    (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
    result = Result(
        outcome=Outcome.FAILED if reason else Outcome.SUCCEEDED,
        reason=reason or "Done",
        message="of the test",
        exit_code=5 if reason else 0,
        started=world.now,
        finished=world.now,
        **fields,
    )
    target = next(each.target for each in world.started_checks if each.name == name)
    world.checks[name] = Run(name=name, state=RunState.FINISHED, result=result)
    world.settle()
    return name.partition("-")[0], target


def findings(world):
    """Return the code, subject and severity of each of the cluster's health findings."""
    found = assess(world.document, world.status, world.now).findings
    return {(each.code, each.subject, each.severity) for each in found}


def at_the_first_slot(*targets, **changes):
    """Return a world with these secondary targets, whose first backup is running."""
    world = World(secondaryTargets=list(targets), **changes)
    world.until(at("01:00"))
    return world


def test_a_slot_tries_the_fallbacks_in_order_until_one_stores_the_backup():
    """The backup counts as a success, with a warning about the primary target.

    Copies then read from the fallback, until the primary target has stored a backup again.
    """
    world = at_the_first_slot(VAULTED, NEAR, FAR)
    finish(world, "StorageUnreachable")
    finish(world, "VolumeNotMounted", 1)
    finish(world)
    assert [(run.target, run.slot) for run in world.started] == [
        (each, at("01:00")) for each in ("", "near", "far")
    ]
    status = world.status
    assert (status.consecutive_failures, status.last_successful_backup.target, world.lock) == (0, "far", None)
    assert findings(world) == {("PrimaryTargetFailing", "", "warning")}
    assert [end_task(world) for _ in range(2)] == [("copy", "vaulted"), ("copy", "near")]
    assert [task.source for task in world.started_checks] == ["far", "far"]
    world.until(at("02:00"))
    assert world.started[-1].target == ""
    finish(world)
    assert findings(world) == set()
    assert [end_task(world) for _ in range(3)] == [("copy", "far"), ("copy", "near"), ("copy", "vaulted")]
    assert [task.source for task in world.started_checks[2:]] == ["", "", ""]
    assert world.event_messages("BackupsLeftBehind") == world.event_messages("BackupsMissing") == []


@pytest.mark.parametrize(
    ("reason", "code"), [("LoginFailed", 2), ("NoLeader", 3), ("SnapshotFailed", 4), ("Interrupted", 7)]
)
def test_a_server_failure_or_an_interruption_does_not_try_the_fallback(reason, code):
    """Another target cannot help if the store was not at fault."""
    world = at_the_first_slot(NEAR)
    finish(world, reason, code)
    assert (len(world.started), world.status.last_failure_reason) == (1, reason)


@pytest.mark.parametrize("reason", ["StorageFull", "StorageQuotaReached"])
@pytest.mark.parametrize(
    ("secondary", "named"),
    [
        (None, "lower spec.backup.retention"),
        (VAULTED, "--target-name vaulted"),
        (NEAR, "the full target's own"),
    ],
    ids=["the backup", "a copy", "a fallback's copy, which also writes into the primary target"],
)
def test_the_remedy_for_a_full_target_names_no_other_targets_retention(secondary, named, reason):
    world = at_the_first_slot(secondary or VAULTED)
    finish(world, "" if secondary else reason)
    if secondary:
        end_task(world, reason)
    (finding,) = assess(world.document, world.status, world.now).findings
    assert (named in finding.remedy, "spec.backup.retention" in finding.remedy) == (True, not secondary)


def test_if_all_targets_fail_the_slot_fails_once_with_the_primarys_reason():
    """The slot's retry starts with the primary target again."""
    world = at_the_first_slot(NEAR)
    finish(world, "StorageUnreachable")
    finish(world, "StorageFull")
    status = world.status
    assert (status.consecutive_failures, status.last_failure_reason) == (1, "StorageUnreachable")
    assert "near also failed: StorageFull" in status.last_failure_message
    world.until(status.attempt.retry_at)
    assert [run.target for run in world.started] == ["", "near", ""]


@pytest.mark.parametrize("dies_at", range(6))
def test_a_backup_to_the_fallback_target_starts_exactly_once_despite_a_manager_crash(dies_at):
    """The run to the primary target ends without a result.

    The manager then crashes at one of the round's first six runtime calls, if it makes that many.
    """
    world = at_the_first_slot(NEAR)
    world.finish(with_result=False)
    world.dies_at = dies_at
    world.round_or_death()
    world.settle()
    assert [run.target for run in world.started] == ["", "near"]


def test_runs_to_the_primary_folder_still_expect_its_last_backup_after_a_fallback():
    """The fallback's backups do not replace that expectation, which serves to detect an unmounted disk."""
    world = at_the_first_slot(NEAR, target={"provider": "file", "path": "/backups"})
    finish(world)
    known = world.status.last_backup_name
    for hour in ("02:00", "03:00"):
        world.until(at(hour))
        assert world.started[-1].earlier == known
        finish(world, "BucketNotFound")
        assert world.started[-1].earlier == ""
        finish(world)


def test_a_fallbacks_backup_leaves_the_primarys_conditions_and_location_unchanged():
    """The primary's retention has failed, and its keys have changed. Only its own backup can clear that."""
    covered = KeysProof(state=KeysState.COVERED, time=at("00:00"), key="k")
    healthy = {"retention": retention(), "keys": covered}
    troubled = {
        "retention": retention(failed=("a: denied",)),
        "keys": replace(covered, state=KeysState.REKEYED),
    }

    def of_the_primary():
        status = world.status
        reasons = [status.condition(name).reason for name in ("RetentionEnforced", "KeysProven")]
        return (*reasons, status.last_backup_location, status.stored_backups)

    world = at_the_first_slot(NEAR, retention={"maxCount": 2})
    world.finish(location="s3://primary", stored=3, **troubled)
    world.settle()
    end_task(world)

    for hour in ("02:00", "03:00"):
        world.until(at(hour))
        finish(world, "StorageUnreachable")
        world.finish(location="s3://near", stored=2, **healthy)
        world.settle()
        assert world.status.last_successful_backup.target == "near"
        assert of_the_primary() == ("RetentionFailed", "KeysChanged", "s3://primary", 3)
        assert ("RetentionFailed", "", "warning") in findings(world)

    world.until(at("04:00"))
    world.finish(location="s3://primary", stored=2, **healthy)
    world.settle()
    assert of_the_primary() == ("RetentionApplied", "KeysCovered", "s3://primary", 2)
    assert world.event_messages("BackupsLeftBehind") == []


def test_a_fallbacks_backup_does_not_clear_the_primarys_shrunk_condition():
    world = at_the_first_slot(NEAR)
    world.finish(shrunk="a.snap")
    world.until(at("02:00"))
    finish(world, "StorageUnreachable")
    finish(world)
    assert world.status.last_successful_backup.target == "near"
    assert ("InventoryDropped", "", "warning") in findings(world)


def test_a_tracked_request_stays_open_during_the_fallback_and_then_succeeds():
    """`trigger --wait` must report the backup that was actually made."""
    world = World(secondaryTargets=[NEAR])
    world.now, world.trigger = at("00:10"), "now"
    world.settle()
    state, run = track_request("now", None, world.status, "")
    finish(world, "StorageUnreachable")
    state, run = track_request("now", run, world.status, "")
    assert state is RequestState.OPEN
    finish(world)
    assert track_request("now", run, world.status, "")[0] is RequestState.SUCCEEDED


def test_a_fallbacks_copy_ignores_its_schedule_when_the_primary_recovers():
    """Once the fallback has stored a backup, its copy runs after each later backup until it succeeds.

    This matters because the copy is what hands the fallback's backups over to the primary.
    """
    world = at_the_first_slot(NEAR | {"schedule": "0 0 1 1 *"})
    finish(world, "StorageUnreachable")
    finish(world)
    assert world.started_checks == []
    for hour, reason in (("02:00", "StorageUnreachable"), ("03:00", "")):
        world.until(at(hour))
        finish(world)
        assert end_task(world, reason) == ("copy", "near")
    world.until(at("04:00"))
    finish(world)
    assert len(world.started_checks) == 2


@pytest.mark.parametrize(("field", "code"), [("shrunk", "InventoryDropped"), ("forked", "ClusterForked")])
def test_a_shrunk_or_forked_mark_in_a_secondary_target_is_a_finding(field, code):
    """A copy reports a backup that is marked as shrunk (InventoryDropped) or forked (ClusterForked).

    A failed copy keeps the finding. A copy that finds no mark clears it, as does removing the target.
    """
    world = at_the_first_slot(VAULTED)
    held = (code, "vaulted", "warning")
    for hour, reason, mark, expected in (
        ("02:00", "", "a.snap", True),
        ("03:00", "StorageUnreachable", "", True),
        ("04:00", "", "", False),
        ("05:00", "", "a.snap", True),
    ):
        finish(world)
        end_task(world, reason, **{field: mark})
        assert (held in findings(world)) is expected
        if reason:
            world.until(world.now + 15 * MINUTE)
            end_task(world, **{field: "a.snap"})
        world.until(at(hour))
    world.edit(secondaryTargets=[])
    world.settle()
    assert held not in findings(world)


UNPROTECTED = [
    ("PinNotExempt", {"pin_danger": "a.snap is in danger"}, {"pins_unchecked": True}),
    ("LockMissing", {"lock_missing": True}, {"lock_unchecked": True}),
]


@pytest.mark.parametrize(("code", "found", "unchecked"), UNPROTECTED)
def test_a_threatened_pin_or_a_missing_lock_is_a_finding_of_each_target_until_a_run_rules_it_out(
    code, found, unchecked
):
    world = at_the_first_slot(VAULTED)
    for hour, backup, copy, subjects in (
        ("02:00", found, found, {"", "vaulted"}),
        ("03:00", unchecked, unchecked, {"", "vaulted"}),
        ("04:00", {}, found, {"vaulted"}),
        ("05:00", {}, {}, set()),
    ):
        world.finish(stored=1, **backup)
        world.settle()
        end_task(world, **copy)
        assert findings(world) == {(code, subject, "warning") for subject in subjects}
        world.until(at(hour))


def test_a_missing_lock_in_a_fallback_target_is_a_finding_of_that_target():
    world = at_the_first_slot(NEAR)
    finish(world, "StorageUnreachable")
    world.finish(stored=1, lock_missing=True)
    world.settle()
    assert {subject for code, subject, _ in findings(world) if code == "LockMissing"} == {"near"}


def test_a_failed_copy_is_a_finding_and_is_retried_before_the_next_backup():
    world = at_the_first_slot(VAULTED, NEAR)
    finish(world)
    assert [end_task(world, "StorageUnreachable"), end_task(world)] == [("copy", "vaulted"), ("copy", "near")]
    assert findings(world) == {("CopyFailed", "vaulted", "warning")}
    world.until(at("01:20"))
    assert end_task(world) == ("copy", "vaulted")
    assert findings(world) == set()
    world.until(at("01:59"))
    assert len(world.started_checks) == 3


def test_a_secondary_target_gets_its_own_copy_scrub_and_prune_runs():
    """Removing the target also removes its status and conditions."""
    prune = {"schedule": "40 * * * *", "credentialsSecretRef": {"name": "deletes"}}
    own = VAULTED | {"schedule": "10 * * * *", "retention": {"maxCount": 3}, "prune": prune}
    world = World(secondaryTargets=[own], scrub={"schedule": "20 * * * *"})
    done = []
    for minute, count in (("00:10", 1), ("00:20", 2), ("00:40", 1)):
        world.until(at(minute))
        done += [end_task(world) for _ in range(count)]
    assert done == [("copy", "vaulted"), ("scrub", ""), ("scrub", "vaulted"), ("prune", "vaulted")]
    world.edit(secondaryTargets=[])
    world.settle()
    assert world.status.secondary_targets == ()
    assert not [each for each in world.status.conditions if "vaulted" in each.type]


def live(world, days):
    """Advance the world by `days`, letting every run succeed, and return it."""
    end = world.now + days * DAY
    while world.now < end:
        world.settle()
        if any(run.state is RunState.UNFINISHED for run in world.runs.values()):
            world.finish()
        elif any(run.state is RunState.UNFINISHED for run in world.checks.values()):
            end_task(world)
        else:
            world.now = min(world.wake, end)
    return world


@pytest.mark.parametrize("schedule", ["0 2 * * *", "0 2 * * 1"])
@pytest.mark.parametrize("targets", [[VAULTED, NEAR], [VAULTED | {"name": "renamed"}]])
def test_a_new_target_gets_a_grace_period_before_its_first_copy_is_overdue(schedule, targets):
    """A secondary target is added or renamed in a four-day-old cluster with daily or weekly backups.

    There is no finding at first, and CopyOverdue three days later.
    """
    world = live(World(schedule=schedule, secondaryTargets=[VAULTED]), 4)
    world.edit(secondaryTargets=targets)
    world.settle()
    assert findings(world) == set()
    world.now += 3 * DAY
    assert ("CopyOverdue", targets[-1]["name"], "warning") in findings(world)


def test_a_scrub_is_not_overdue_in_a_target_that_waits_for_its_first_copy():
    """The scrub runs every day, but finds nothing to read."""
    world = World(
        schedule="0 0 1 1 *",
        scrub={"schedule": "0 5 * * *"},
        secondaryTargets=[VAULTED | {"schedule": "0 0 1 1 *"}],
    )
    for day in range(22, 26):
        world.until(at("05:00", day))
        end_task(world)
        (name,) = (run.name for run in world.checks.values() if run.state is RunState.UNFINISHED)
        result = Result(
            outcome=Outcome.SUCCEEDED,
            reason=NOTHING_READ,
            message="",
            exit_code=0,
            started=world.now,
            finished=world.now,
        )
        world.checks[name] = Run(name=name, state=RunState.FINISHED, result=result)
        world.settle()
    assert findings(world) == set()


@pytest.mark.parametrize(
    "target",
    [
        {"bucket": "new"},
        {"bucket": "old", "endpoint": "https://new.test"},
        {"bucket": "old", "pathPrefix": "new"},
    ],
)
def test_copies_wait_for_the_first_backup_in_a_moved_primary_target(target):
    """The new primary target is empty until that backup, so there is nothing to copy."""
    world = live(World(schedule="0 2 * * *", target={"bucket": "old"}), 1)
    world.edit(target=target, secondaryTargets=[VAULTED])
    world.until(at("02:00", 23))
    assert (world.started_checks, findings(world)) == ([], set())
    finish(world)
    assert end_task(world) == ("copy", "vaulted")


def test_a_run_does_not_require_an_earlier_backup_after_a_folders_prefix_changes():
    """Otherwise every scheduled backup would mistake the empty prefix for an unmounted disk."""
    folder = {"provider": "file", "path": "/backups"}
    world = live(World(schedule="0 2 * * *", target=folder), 1)
    world.edit(target=folder | {"pathPrefix": "new"})
    world.until(at("02:00", 23))
    assert world.started[-1].earlier == ""


@pytest.mark.parametrize(
    ("targets", "events"), [([], 1), ([{"name": "old", "target": {"bucket": "old"}}], 0)]
)
def test_moving_the_primary_warns_of_backups_left_behind_unless_kept_as_secondary(targets, events):
    """A secondary target needs no warning, since its backups can still be pruned and checked."""
    world = World(target={"bucket": "old"})
    for hour, bucket in (("01:00", "old"), ("02:00", "new")):
        world.until(at(hour))
        world.finish()
        run = world.runs[world.names[-1]]
        world.runs[run.name] = replace(run, result=replace(run.result, location=f"s3://{bucket}"))
        world.settle()
        world.edit(target={"bucket": "new"}, secondaryTargets=targets)
    assert len(world.event_messages("BackupsLeftBehind")) == events
