"""Random faults, repairs, edits, crashes and dead receivers: beliefs follow the truth, and never lead it."""

from __future__ import annotations

import os
import random

import pytest
from tests.core.reconcile.backup.world import MINUTE, SECOND
from tests.flows.notify.model import COPY_FAILED, FAULTS, WITHIN, Scene

from bao_backup.core.notify.ledger import UNDELIVERABLE_AFTER
from bao_backup.core.retention.continuity import RESTORE_CAUSE_PHRASE

#: Set MODEL_SEEDS to search further.
SEEDS = range(int(os.environ.get("MODEL_SEEDS", "8")))
STEPS = 50
#: The time to the next event, and the length of its ticks.
PAUSES = [(SECOND, SECOND), (80 * SECOND, 20 * SECOND), (4 * MINUTE,), *[(WITHIN + MINUTE,)] * 3]


def happen(scene, rng):
    """One event. Returns its name. Repairs are likelier than faults, or nothing would ever work."""
    cluster, roll = rng.choice(scene.clusters), rng.random()
    broken = [name for name, each in scene.receivers.items() if each.fault]
    if rng.random() < (0.35 if broken else 0.1):
        receiver = scene.receivers[name := rng.choice(broken or list(scene.receivers))]
        receiver.fault = "" if broken else rng.choice(("dead", "mute"))
        receiver.changed = scene.now
        return f"{name} is {receiver.fault or 'back'}"
    if roll < 0.7:
        repair = cluster.faults and rng.random() < 0.5
        cluster.switch(fault := rng.choice(sorted(cluster.faults) if repair else FAULTS))
        return f"{cluster.name}: {fault} is {fault in cluster.faults}"
    if roll < 0.76:
        cluster.world.trigger = str(scene.moment)
        return f"{cluster.name}: a request"
    if roll < 0.82:
        cluster.lose_status()
        return f"{cluster.name}: the status is lost"
    return disturb_the_manager(scene, rng)


def disturb_the_manager(scene, rng):
    """A crash may lose what an unwritable ledger could not keep, so the two never meet."""
    fault = min(scene.faults, default="") or rng.choice(("down", "state", "ledger", "before", "after"))
    if fault in {"before", "after"}:
        scene.crash = fault
        return f"a crash {fault} the next write"
    scene.faults, scene.changed = scene.faults ^ {fault}, scene.now
    if fault == "down":
        scene.restart()
    elif fault == "ledger":
        scene.crash = ""
        scene.tick(MINUTE)
    return f"{fault} is {fault in scene.faults}"


def wait(scene, length, step=MINUTE):
    """Let so much time pass."""
    for _ in range(length // step):
        scene.tick(step)


@pytest.mark.parametrize("seed", SEEDS)
def test_receivers_believe_what_is_true(seed):
    """The scene checks both rules at every tick. In the end all is repaired, and nothing is believed."""
    rng, scene = random.Random(seed), Scene()
    for _ in range(STEPS):
        print(f"{scene.now:%H:%M:%S} {happen(scene, rng)}")
        wait(scene, *rng.choice(PAUSES))
        if scene.faults and rng.random() < 0.5:
            print(f"{scene.now:%H:%M:%S} {disturb_the_manager(scene, rng)}")
    scene.faults, scene.crash = set(), ""
    for cluster in scene.clusters:
        for fault in sorted(cluster.faults):
            cluster.switch(fault)
    for receiver in scene.receivers.values():
        receiver.fault = ""
    scene.changed = scene.now
    wait(scene, WITHIN)
    assert [each.believes for each in scene.receivers.values()] == [{}, {}]
    assert {kind for kind, _ in scene.checked} >= {True, False, "resolved"}


@pytest.mark.parametrize("fault", ["sealed", "denied"])
@pytest.mark.parametrize(("lasts", "notifies"), [(30 * SECOND, False), (130 * SECOND, True)])
def test_what_the_slots_retry_repairs_pages_nobody(fault, lasts, notifies):
    """The slot is at 00:05. What is not repaired is told within two minutes."""
    scene = Scene()
    cluster, team = scene.clusters[0], scene.receivers["team"]
    for each in ("no scrub", fault):
        cluster.switch(each)
    wait(scene, 5 * MINUTE + lasts, 10 * SECOND)
    assert bool(team.believes) == notifies
    cluster.switch(fault)
    wait(scene, 4 * MINUTE, 10 * SECOND)
    assert cluster.world.status.successful_backups
    assert (team.believes, bool(team.told_at)) == ({}, notifies)


def test_a_failed_request_is_told_at_once():
    """No retry follows it."""
    scene = Scene()
    scene.clusters[0].switch("denied")
    scene.clusters[0].world.trigger = "now"
    wait(scene, 20 * SECOND, 10 * SECOND)
    assert list(scene.receivers["team"].believes) == [("ns/a", "BackupFailing")]


@pytest.mark.parametrize(("before", "worst"), [((), "critical"), (("suspended",), "warning")])
def test_a_removal_while_the_manager_was_down(before, worst):
    """It is a warning after an hour, and ends after a day, but not as an all-clear."""
    scene = Scene()
    cluster, team = scene.clusters.pop(0), scene.receivers["team"]
    scene.clusters = [cluster]
    for each in before:
        cluster.switch(each)
    scene.tick(SECOND)
    cluster.switch("gone")
    scene.restart()
    wait(scene, 10 * SECOND, SECOND)
    assert [each.severity for each in team.believes["ns/a", "DocumentRemoved"]] == [worst]
    assert [(each.subject, each.severity) for each in scene.board.fleet().findings] == [("ns/a", worst)]
    scene.tick(60 * MINUTE)
    assert scene.board.fleet().worst == "warning"
    cluster.managed = None
    scene.tick(23 * 60 * MINUTE)
    assert (scene.board.fleet().worst, team.believes) == (None, {})
    assert scene.checked["removed", "DocumentRemoved"] == 1


def test_a_document_that_is_replaced_is_not_missed():
    """It was gone for two seconds."""
    scene = Scene()
    for _ in range(2):
        wait(scene, 2 * SECOND, SECOND)
        scene.clusters[0].switch("gone")
    wait(scene, MINUTE, 10 * SECOND)
    assert scene.receivers["team"].told_at == {}


def alone(*faults, **settings):
    """A scene with one cluster, which has these faults and changes to `spec.backup`."""
    scene = Scene()
    cluster, _ = scene.clusters
    scene.clusters, cluster.settings = [cluster], settings
    for fault in faults or ("no scrub",):
        cluster.switch(fault)
    return scene, cluster, scene.receivers["team"]


def believed(receiver):
    """The codes of its beliefs."""
    return {code for _, code in receiver.believes}


def test_a_copy_that_is_not_tried_stays_failed():
    """No backup succeeds, so no copy follows. Then the target leaves the document."""
    scene, cluster, team = alone("no scrub", "offsite dead")
    wait(scene, 7 * MINUTE)
    cluster.switch("denied")
    wait(scene, 7 * MINUTE)
    assert believed(team) == {COPY_FAILED, "BackupFailing"}
    cluster.switch("no offsite")
    wait(scene, MINUTE)
    assert (believed(team), scene.checked["removed", "CopyFailed"]) == ({"BackupFailing"}, 1)


def test_damage_is_told_of_its_own_target():
    """The primary target's scrub passes meanwhile."""
    scene, cluster, team = alone("offsite damaged")
    wait(scene, 12 * MINUTE)
    (((_, code), (notice, *_)),) = team.believes.items()
    assert (code, "--target-name offsite" in notice.remedy) == ("ScrubFailed offsite", True)
    cluster.switch("offsite damaged")
    wait(scene, 7 * MINUTE)
    assert believed(team) == set()


def test_a_loss_by_a_restore_is_told_as_such():
    """It ends with the first backup after `accept`."""
    scene, cluster, team = alone()
    cluster.traces = {"shrunk": "b.snap", "loss": f"b.snap has shrunk; {RESTORE_CAUSE_PHRASE} of a.snap"}
    wait(scene, 12 * MINUTE)
    (notice,) = team.believes["ns/a", "InventoryDropped"]
    assert "do not undo the restore" in notice.remedy
    cluster.traces = {}
    wait(scene, 5 * MINUTE)
    assert believed(team) == set()


DAILY = "2 0 * * *"


@pytest.mark.parametrize(
    ("fault", "code", "work"),
    [
        ("damaged", "ScrubFailed", {"scrub": {"schedule": DAILY}}),
        (
            "no server binary",
            "DrillFailed",
            {"restoreTest": {"schedule": DAILY, "server": {"binary": "/bao"}}},
        ),
    ],
)
def test_a_repair_ends_its_alarm_with_the_next_backup(fault, code, work):
    """The work's own next slot is a day away."""
    scene, cluster, team = alone("no scrub", fault, **work)
    cluster.traces = {"damaged": 1}
    wait(scene, 12 * MINUTE)
    assert believed(team) == {code}
    cluster.switch(fault)
    cluster.traces = {"damaged": 0, "last_drilled": scene.now}
    wait(scene, 7 * MINUTE)
    assert (believed(team), scene.ping.last) == (set(), "success")


@pytest.mark.parametrize(
    ("missing", "created", "code"),
    [
        ("denied", "unmounted", "BackupsMissing"),
        ("offsite dead", "offsite unmounted", "BackupsMissing offsite"),
    ],
)
def test_a_new_folder_is_no_all_clear(missing, created, code):
    """Backups work again, but the alarm ends only when the disk is back."""
    scene, cluster, team = alone()
    for faults in ((), (missing,), (missing, created)):
        for fault in faults:
            cluster.switch(fault)
        wait(scene, 15 * MINUTE)
    assert believed(team) == {code}
    cluster.switch(created)
    wait(scene, 7 * MINUTE)
    assert believed(team) == set()


@pytest.mark.parametrize("deadline", [90, 120, 300])
@pytest.mark.parametrize("before", [10, 25])
def test_nobody_hears_of_a_seal_that_is_gone(deadline, before):
    """The server is unsealed shortly before the slot at 00:05 is given up, or is told after two minutes."""
    scene, cluster, team = alone("no scrub", "no offsite", "sealed", startingDeadlineSeconds=deadline)
    cluster.sleeps = True
    scene.tick(SECOND)
    scene.tick(5 * MINUTE - 2 * SECOND)
    wait(scene, (min(deadline, 120) - before) * SECOND, SECOND)
    cluster.faults.remove("sealed")
    wait(scene, MINUTE, SECOND)
    assert (team.told_at, cluster.world.status.successful_backups) == ({}, 1)


@pytest.mark.parametrize("restarts", [False, True])
def test_the_ping_fails_while_a_warning_reaches_nobody(restarts):
    """A restart of the manager does not begin the count anew."""
    scene, _, team = alone("no scrub", "offsite dead")
    team.fault = scene.receivers["default"].fault = "dead"
    wait(scene, UNDELIVERABLE_AFTER)
    assert scene.ping.last == "success"
    if restarts:
        scene.restart()
    wait(scene, 8 * MINUTE)
    assert scene.ping.last == "failure"
    team.fault, team.changed = "", scene.now
    scene.receivers["default"].fault, scene.receivers["default"].changed = "", scene.now
    wait(scene, 6 * MINUTE)
    assert (believed(team), scene.ping.last) == ({COPY_FAILED}, "success")
