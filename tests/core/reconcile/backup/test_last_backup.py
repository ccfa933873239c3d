"""The last backup in the status stays true when the target is moved, or a listing no longer shows it."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.backup.test_targets import NEAR, VAULTED, end_task, findings, finish
from tests.core.reconcile.backup.world import DAY, HOUR, World, at

from bao_backup.core.catalog.last_good import LastGoodBackup, TargetListing
from bao_backup.core.documents.status import LatestSnapshot
from bao_backup.core.health.cluster import assess
from bao_backup.core.health.state import (
    LastBackup,
    last_backup_state,
    ready_condition,
    summarize_state,
    target_states,
)
from bao_backup.core.targets.emptied import KnownHoldings

OLD = {"bucket": "old"}
NEW = {"bucket": "new"}
FOLDER = {"provider": "file", "path": "/backups"}
SCRUB = {"schedule": "0 3 * * *"}


def backed_up(target=OLD, **changes):
    """Return a world that has taken its first daily backup, at 02:00."""
    world = World(schedule="0 2 * * *", target=target, **changes)
    world.until(at("02:00"))
    world.finish()
    world.settle()
    return world


def edit(world, **changes):
    world.edit(**changes)
    world.settle()
    assert world.problems == ()


def state(world):
    return summarize_state(world.status, assess(world.document, world.status, world.now).findings, ())


def promise(world):
    """Return what the metrics say of the last success and of the deadline."""
    return world.status.last_backup_time, assess(world.document, world.status, world.now).deadline


def other_backup(time, **fields):
    return LastGoodBackup(time=time, key="default/prod/other.snap", size=7, **fields)


def listing(world, newest, name="primary"):
    target = world.document.spec.backup.for_target(name).target
    return TargetListing(place=target.canonical_place, newest=newest)


def scrub(world, newest):
    """Run the next scrub, whose listing has `newest`."""
    world.until(at("03:00"))
    assert end_task(world, listing=listing(world, newest)) == ("scrub", "")


def s3(endpoint):
    return OLD | {"endpoint": endpoint}


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (OLD, NEW),
        (OLD, OLD | {"pathPrefix": "new"}),
        (OLD, OLD | {"provider": "gcs"}),
        (OLD, s3("https://store.test")),
        (s3("https://store.test"), s3("https://store.test:8443")),
        (FOLDER, FOLDER | {"path": "/Backups"}),
        (FOLDER, OLD),
    ],
)
def test_a_moved_cluster_waits_for_its_next_backup_and_keeps_its_deadline(before, after):
    world = backed_up(before)
    promised = promise(world)
    edit(world, target=after)
    assert (state(world), world.status.restorable, promise(world)) == ("Waiting", None, promised)
    assert last_backup_state(world.status) is LastBackup.NONE
    ready = ready_condition((), world.status, world.now, critical_only=False)
    assert (ready.status, ready.reason) == ("True", "AwaitingFirstBackup")
    world.until(at("02:00", 23))
    finish(world)
    assert (state(world), world.status.restorable.key) == ("Ready", world.started[-1].key)


RESPELLED = [
    (FOLDER, FOLDER | {"path": "/backups/"}),
    (FOLDER | {"path": "//backups/."}, FOLDER),
    (OLD | {"pathPrefix": "a"}, OLD | {"pathPrefix": "/a/"}),
    (s3("https://store.test/"), s3("https://STORE.test:443")),
    (OLD, s3("https://s3.eu-west-1.amazonaws.com")),
    (OLD, OLD | {"credentialsSecretRef": {"name": "renamed"}, "maxRetries": 2}),
]


@pytest.mark.parametrize("saved_by", ["this release", "an earlier one", "one without places"])
@pytest.mark.parametrize(("before", "after"), RESPELLED)
def test_neither_an_upgrade_nor_a_respelled_target_is_a_move(before, after, saved_by):
    """A folder also keeps its guard against an unmounted disk."""
    world = backed_up(before)
    last = world.status.last_successful_backup
    if saved_by != "this release":
        place = world.document.spec.backup.target.place if saved_by == "an earlier one" else ""
        last = replace(last, place=place)
        world.status = replace(world.status, last_backup_place="", last_successful_backup=last)
    world.settle()
    assert state(world) == "Ready"
    edit(world, target=after)
    assert state(world) == "Ready"
    world.until(at("02:00", 23))
    assert world.started[-1].earlier == (last.key if "path" in after else "")


def test_a_move_that_is_taken_back_keeps_the_backup_and_the_guard_of_its_folder():
    world = backed_up(FOLDER, scrub=SCRUB)
    backup = world.status.restorable
    edit(world, target=NEW)
    scrub(world, None)
    edit(world, target=FOLDER)
    assert (state(world), world.status.restorable) == ("Ready", backup)
    world.until(at("02:00", 23))
    assert world.started[-1].earlier == backup.key


def test_the_row_of_the_primary_target_follows_a_listing_and_a_move():
    world = backed_up(scrub=SCRUB)
    edit(world, secondaryTargets=[VAULTED | {"schedule": "0 9 * * *"}])
    scrub(world, other_backup(at("01:00")))
    assert target_states(world.status, ())[0].backed_up == at("01:00")
    edit(world, target=NEW)
    assert target_states(world.status, ())[0].backed_up is None


@pytest.mark.parametrize(
    ("target", "is_empty", "is_missing"), [(OLD, True, True), (OLD, False, False), (NEW, True, False)]
)
def test_a_listing_reports_missing_backups_only_if_the_unmoved_target_is_empty(target, is_empty, is_missing):
    world = backed_up(scrub=SCRUB)
    world.status = replace(world.status, holdings=(KnownHoldings(folder="a", newest=at("02:00")),))
    edit(world, target=target)
    world.until(at("03:00"))
    end_task(world, listing=replace(listing(world, None), is_empty=is_empty))
    assert world.status.restorable is None
    assert (("BackupsMissing", "", "warning") in findings(world)) == is_missing


@pytest.mark.parametrize(("lost_at", "stays"), [("02:30", False), ("03:30", True)])
def test_a_loss_of_all_backups_keeps_only_an_earlier_scrub_failure_open(lost_at, stays):
    """The backup that failed before the loss may be on an unmounted disk."""
    world = backed_up(scrub={"schedule": "0 3,4 * * *"})
    world.until(at("03:00"))
    end_task(world, "ObjectNotFound", stored=1, damaged=1)
    lost = KnownHoldings(folder="a", newest=at("02:00"), lost_at=at(lost_at))
    world.status = replace(world.status, holdings=(lost,))
    world.until(at("04:00"))
    end_task(world, stored=1)
    assert (("ScrubFailed", "", "warning") in findings(world)) == stays


def test_a_move_does_not_end_an_overdue_backup():
    world = backed_up()
    world.now += 3 * DAY
    world.room = False
    edit(world, target=NEW)
    assert ("BackupOverdue", "", "critical") in findings(world)


def test_a_backup_that_was_running_during_a_move_is_not_in_the_new_target():
    world = World(target=OLD)
    world.until(at("01:00"))
    edit(world, target=NEW)
    finish(world)
    assert state(world) == "Waiting"


def test_a_former_primary_target_that_stays_a_fallback_is_no_move():
    world = backed_up()
    edit(world, target=NEW, secondaryTargets=[NEAR | {"target": OLD}])
    assert world.status.restorable.key == world.started[0].key


@pytest.mark.parametrize(
    ("is_moved", "age", "sets_deadline"),
    [
        (False, 3 * DAY, True),
        (False, -HOUR / 2, True),
        (False, None, False),
        (True, 3 * DAY, False),
        (True, 0 * DAY, True),
        (True, None, False),
    ],
    ids=["discarded", "taken by hand", "emptied", "moved to older", "moved along", "moved to empty"],
)
def test_a_listing_decides_what_a_restore_would_find(is_moved, age, sets_deadline):
    """`age` is that of the newest listed backup, at the time of the manager's own."""
    world = backed_up(scrub=SCRUB)
    own = world.status.last_successful_backup
    edit(world, target=NEW if is_moved else OLD)
    newest = None if age is None else other_backup(own.time - age)
    scrub(world, newest)
    status = world.status
    assert status.restorable == newest
    assert status.last_backup_time == (newest if sets_deadline else own).time
    assert {code for code, *_ in findings(world)} == (
        {"BackupOverdue"} if (is_moved, age) == (False, 3 * DAY) else set()
    )
    assert status.last_successful_backup == own
    world.until(at("02:00", 23))
    finish(world)
    assert (state(world), world.status.restorable.key) == ("Ready", world.started[-1].key)


@pytest.mark.parametrize("reason", ["", "StorageDenied"])
@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("scrub", {"scrub": SCRUB}),
        ("drill", {"restoreTest": SCRUB | {"server": {"binary": "/usr/bin/bao"}}}),
        (
            "prune",
            {"prune": SCRUB | {"credentialsSecretRef": {"name": "prune"}}, "retention": {"maxCount": 3}},
        ),
        ("copy", {"secondaryTargets": [VAULTED | SCRUB]}),
        ("check", {"checkOnCreate": True}),
    ],
)
def test_the_listing_of_any_run_counts_even_if_the_run_failed(kind, fields, reason):
    world = backed_up()
    edit(world, **fields)
    if kind != "check":
        world.until(at("03:00"))
    older = other_backup(at("01:00"))
    assert end_task(world, reason, listing=listing(world, older))[0] == kind
    assert world.status.restorable == older


@pytest.mark.parametrize("fields", [{"scrub": {"schedule": "0 2 * * *"}}, {"checkOnCreate": True}])
def test_a_run_that_started_before_a_backup_ended_cannot_make_the_manager_forget_it(fields):
    world = World(schedule="0 2 * * *")
    world.until(at("01:59"))
    edit(world, **fields)
    world.until(at("02:00"))
    finish(world)
    end_task(world, listing=listing(world, other_backup(at("01:00"))))
    assert world.status.restorable.key == world.started[0].key


@pytest.mark.parametrize("name", ["vaulted", None], ids=["a secondary target", "no listing"])
def test_only_a_listing_of_the_primary_target_counts(name):
    world = backed_up()
    edit(world, secondaryTargets=[VAULTED | {"schedule": "0 9 * * *"}], scrub=SCRUB)
    world.until(at("03:00"))
    end_task(world, listing=name and listing(world, None, name))
    assert world.status.restorable.key == world.started[0].key


def test_a_listing_of_the_primary_target_does_not_forget_a_backup_in_a_fallback():
    world = World(schedule="0 2 * * *", secondaryTargets=[NEAR], scrub=SCRUB)
    world.until(at("02:00"))
    finish(world, "StorageUnreachable")
    finish(world)
    scrub(world, other_backup(at("01:00")))
    assert world.status.restorable.key == world.started[1].key


def test_another_clusters_backup_neither_counts_nor_moves_the_deadline():
    world = backed_up(scrub=SCRUB)
    own = LatestSnapshot(digest="sha256:" + "0" * 64, cluster_id="own", version="2.7.2", size=1)
    world.status = replace(world.status, latest_snapshot=own)
    promised = promise(world)
    scrub(world, other_backup(at("02:30"), cluster_id="other"))
    assert (state(world), promise(world)) == ("Waiting", promised)
