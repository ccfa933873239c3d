"""Notifications under random faults, repairs, edits, crashes and dead receivers.

What the receivers were told must catch up with the truth, and an all-clear must never come early.
"""

import os
import random

import pytest
from tests.core.reconcile.backup.world import MINUTE, SECOND
from tests.flows.notify.model import COPY_FAILED, FAULTS, WITHIN, Scene

from bao_backup.core.notify.ledger import UNDELIVERABLE_AFTER
from bao_backup.core.retention.continuity import RESTORE_CAUSE_PHRASE

#: Set MODEL_SEEDS to try more seeds.
SEEDS = range(int(os.environ.get("MODEL_SEEDS", "8")))
STEPS = 50
#: The time until the next event, and optionally the length of each tick.
PAUSES = [(SECOND, SECOND), (80 * SECOND, 20 * SECOND), (4 * MINUTE,), *[(WITHIN + MINUTE,)] * 3]


def happen(scene, rng):
    """Apply one random event, and return its description.

    Repairs are more likely than faults, since otherwise nothing would ever work.
    """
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
    """Toggle a fault of the manager or schedule a crash, and return a description.

    A crash may lose what an unwritable ledger could not save, so the two are never combined.
    """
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
    """Advance the scene by `length`, in ticks of `step`."""
    for _ in range(length // step):
        scene.tick(step)


@pytest.mark.parametrize("seed", SEEDS)
def test_under_random_faults_receivers_learn_the_true_state_and_get_no_early_all_clear(seed):
    """Each all-clear must follow its repair, and receivers must know a state that has lasted 16 minutes.

    After all repairs, no finding may remain open.
    """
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
def test_a_failing_scheduled_backup_is_notified_if_the_fault_lasts_130_seconds_but_not_30(
    fault, lasts, notifies
):
    """The slot is at 00:05. A fault that its retry overcomes should page nobody."""
    scene = Scene()
    cluster, team = scene.clusters[0], scene.receivers["team"]
    for each in ("no scrub", fault):
        cluster.switch(each)
    wait(scene, 5 * MINUTE + lasts, 10 * SECOND)
    assert bool(team.believes) == notifies
    cluster.switch(fault)
    wait(scene, 4 * MINUTE, 10 * SECOND)
    assert cluster.world.status.successful_backups
    assert (team.believes, bool(team.notified_at)) == ({}, notifies)


def test_a_failed_manually_triggered_backup_is_notified_within_20_seconds():
    """There is no retry to wait for, as there would be for a scheduled backup."""
    scene = Scene()
    scene.clusters[0].switch("denied")
    scene.clusters[0].world.trigger = "now"
    wait(scene, 20 * SECOND, 10 * SECOND)
    assert list(scene.receivers["team"].believes) == [("ns/a", "BackupFailing")]


@pytest.mark.parametrize(("before", "worst"), [((), "critical"), (("suspended",), "warning")])
def test_a_document_removed_while_the_manager_was_down_is_notified_and_expires_in_a_day(before, worst):
    """The finding is critical unless backups were suspended, and only a warning after an hour.

    It ends as "removed", not as an all-clear.
    """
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


def test_a_document_that_is_absent_for_two_seconds_causes_no_notification():
    """A document is briefly absent while it is being replaced."""
    scene = Scene()
    for _ in range(2):
        wait(scene, 2 * SECOND, SECOND)
        scene.clusters[0].switch("gone")
    wait(scene, MINUTE, 10 * SECOND)
    assert scene.receivers["team"].notified_at == {}


def alone(*faults, **settings):
    """Return a scene, its only cluster and the team's receiver.

    The cluster has the given faults, and the given overrides for `spec.backup`.
    """
    scene = Scene()
    cluster, _ = scene.clusters
    scene.clusters, cluster.settings = [cluster], settings
    for fault in faults or ("no scrub",):
        cluster.switch(fault)
    return scene, cluster, scene.receivers["team"]


def believed(receiver):
    """Return the codes of the findings that the receiver regards as open."""
    return {code for _, code in receiver.believes}


def test_a_copy_failure_stays_open_while_backups_fail_until_its_target_is_removed():
    """No copy is attempted while backups fail, so nothing shows that the target works again."""
    scene, cluster, team = alone("no scrub", "offsite dead")
    wait(scene, 7 * MINUTE)
    cluster.switch("denied")
    wait(scene, 7 * MINUTE)
    assert believed(team) == {COPY_FAILED, "BackupFailing"}
    cluster.switch("no offsite")
    wait(scene, MINUTE)
    assert (believed(team), scene.checked["removed", "CopyFailed"]) == ({"BackupFailing"}, 1)


def test_damage_on_a_secondary_target_is_notified_for_that_target_until_repaired():
    """The scrubs of the primary target pass meanwhile, and must not resolve the finding."""
    scene, cluster, team = alone("offsite damaged")
    wait(scene, 12 * MINUTE)
    (((_, code), (notice, *_)),) = team.believes.items()
    assert (code, "--target-name offsite" in notice.remedy) == ("ScrubFailed offsite", True)
    cluster.switch("offsite damaged")
    wait(scene, 7 * MINUTE)
    assert believed(team) == set()


def test_a_data_loss_caused_by_a_restore_is_notified_with_its_own_remedy():
    """The finding ends once a backup reports no loss."""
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
def test_a_repaired_scrub_or_drill_failure_clears_soon_after_the_next_backup(fault, code, work):
    """The next scheduled scrub or drill is a day away, and the alert must not wait for it."""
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
def test_backups_into_an_empty_replacement_folder_alert_until_the_disk_is_back(missing, created, code):
    """Backups succeed again in the new folder, but the earlier ones are still missing."""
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
def test_a_server_unsealed_just_in_time_for_its_slot_is_backed_up_without_an_alert(deadline, before):
    """The slot is at 00:05. The server is unsealed 10 or 25 seconds before the starting deadline.

    If the two-minute delay of the notification ends earlier, the server is unsealed shortly before that.
    """
    scene, cluster, team = alone("no scrub", "no offsite", "sealed", startingDeadlineSeconds=deadline)
    cluster.sleeps = True
    scene.tick(SECOND)
    scene.tick(5 * MINUTE - 2 * SECOND)
    wait(scene, (min(deadline, 120) - before) * SECOND, SECOND)
    cluster.faults.remove("sealed")
    wait(scene, MINUTE, SECOND)
    assert (team.notified_at, cluster.world.status.successful_backups) == ({}, 1)


@pytest.mark.parametrize("restarts", [False, True])
def test_the_ping_fails_while_a_warning_stays_undeliverable_and_recovers_on_delivery(restarts):
    """A restart of the manager does not reset the timer."""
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
