"""A restore from its document to its end: phases, conditions, events, and the lock."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from tests.core.reconcile.restore.world import BACK, CLUSTER, KEY, MINUTE, NOON, SAFETY, SECOND, RestoreWorld

from bao_backup.core.documents.restore import RestorePhase
from bao_backup.core.documents.status import OperationLock
from bao_backup.core.errors.restore import RestoreUnknownError
from bao_backup.core.reconcile.restore.decide import decide_restore
from bao_backup.core.reconcile.restore.observed import StartRestore
from bao_backup.core.run.result import MAX_RESULT_BYTES, decode_result, encode_result
from bao_backup.core.server.nodes import StaleStandbys, Standby

UPGRADE = OperationLock(operation="Upgrade", holder="openbaocluster/upgrade")


def test_a_whole_restore() -> None:
    """It takes the lock, runs once, ends with its run's result, and releases the lock."""
    world = RestoreWorld()
    world.request_restore({"spec.source": {"key": KEY}})
    world.look()
    assert world.status().phase is RestorePhase.VALIDATING
    assert (len(world.restores.made), world.names) == (1, []), "it is made, and held"
    assert world.holder == "openbaorestore/back"
    lock = world.clusters.lock(CLUSTER)
    assert lock is not None
    assert (lock.operation, lock.message) == ("Restore", "restore-back")
    assert world.wake == NOON + SECOND

    world.time += SECOND
    world.look()
    running = world.status()
    assert (running.phase, running.start_time) == (RestorePhase.RUNNING, NOON + SECOND)
    assert (world.names, world.under_way) == (["restore-back"], "restore-back")
    run = world.seen().run
    assert run is not None
    assert (running.run_uid, run.held) == (run.uid, False)
    assert (running.snapshot_key, running.reason) == (KEY, "")
    condition = running.condition("RestoreComplete")
    assert condition is not None
    assert (condition.status, condition.reason) == ("False", "RestoreRunning")

    world.end(safety_key=SAFETY)
    world.look()
    status = world.status()
    assert status.phase is RestorePhase.COMPLETED
    assert (status.start_time, status.completion_time) == (NOON + SECOND, NOON + SECOND + MINUTE)
    assert (status.snapshot_key, status.snapshot_size) == (KEY, 1_234_567)
    assert status.safety_backup_key == SAFETY
    assert status.message.startswith("restored; unseal with the keys of then")
    assert SAFETY in status.message
    condition = status.condition("RestoreComplete")
    assert condition is not None
    assert (condition.status, condition.reason) == ("True", "RestoreSucceeded")
    assert world.holder == ""
    assert world.seen().run is None
    assert world.event_reasons() == ["RestoreValidationStarted", "RestoreStarted", "RestoreCompleted"]


# reason, exit code -> the condition's status and reason, and what the message has
ENDS = [
    ("RestoreRefused", 4, "False", "RestoreFailed", "it failed: RestoreRefused"),
    ("InvalidDocument", 1, "False", "RestoreFailed", "it failed"),
    ("RestoreSealed", 4, "False", "RestoreSealed", "it failed"),
    ("RestoreUnknown", 9, "Unknown", "RestoreUnknown", "it failed"),
    ("NoResult", 8, "Unknown", "RestoreUnknown", "it is unknown"),
    ("PodDeleted", 9, "Unknown", "RestoreUnknown", RestoreUnknownError.default_hint),
    ("ImageNotFound", 1, "False", "RestoreFailed", "it failed"),
]


@pytest.mark.parametrize(
    ("reason", "exit_code", "condition_status", "condition_reason", "words"),
    ENDS,
    ids=lambda each: str(each)[:20],
)
def test_failures(
    reason: str, exit_code: int, condition_status: str, condition_reason: str, words: str
) -> None:
    """A failure has its reason, the way back, and what is unknown; it never runs again."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end(reason=reason, exit_code=exit_code, safety_key=SAFETY)
    world.settle()
    status = world.status()
    assert (status.phase, status.reason) == (RestorePhase.FAILED, reason)
    condition = status.condition("RestoreComplete")
    assert condition is not None
    assert (condition.status, condition.reason) == (condition_status, condition_reason)
    assert words in status.message
    assert ("it is unknown" in status.message) == (
        condition_status == "Unknown" and reason != "RestoreUnknown"
    )
    assert SAFETY in status.message
    assert status.safety_backup_key == SAFETY
    assert world.event_reasons()[-1] == "RestoreFailed"
    assert (world.names, world.holder) == (["restore-back"], "")


LIST = "bao-backup list --class pre-restore"


@pytest.mark.parametrize("safety", [True, False])
@pytest.mark.parametrize(("reason", "exit_code", "condition_status", "condition_reason", "words"), ENDS)
def test_the_way_back_of_a_run_that_named_none(
    reason: str, exit_code: int, condition_status: str, condition_reason: str, words: str, safety: bool
) -> None:
    """A killed run may have made it: the message says how to find it, unless none was requested."""
    del condition_reason, words
    world = RestoreWorld()
    world.request_restore({"spec.safetyBackup": safety})
    world.settle()
    world.end(reason=reason, exit_code=exit_code)
    world.settle()
    assert (LIST in world.status().message) == (condition_status == "Unknown" and safety)


def test_the_way_back_of_a_run_that_vanished_is_told_too() -> None:
    """Unless the status already names one."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.restores.lose_run(BACK)
    world.settle()
    assert LIST in world.status().message
    named = RestoreWorld()
    named.request_restore()
    named.settle()
    named.end(reason="NoResult", exit_code=9, safety_key=SAFETY)
    named.settle()
    assert LIST not in named.status().message


def test_a_run_that_is_gone() -> None:
    """A run that was seen and vanished is never repeated: what the server applied is unknown."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    assert world.status().phase is RestorePhase.RUNNING
    world.restores.lose_run(BACK)
    world.settle()
    status = world.status()
    assert (status.phase, status.reason) == (RestorePhase.FAILED, "RestoreUnknown")
    assert "it is unknown" in status.message
    assert RestoreUnknownError.default_hint in status.message
    assert (world.names, world.holder) == (["restore-back"], "")


def test_an_end_that_was_never_seen_running() -> None:
    """A run that ended while the manager was stopped is reported with its own times."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.let_go()
    world.end()
    world.settle()
    status = world.status()
    assert status.phase is RestorePhase.COMPLETED
    assert (status.start_time, status.completion_time) == (NOON + SECOND, NOON + MINUTE)


@pytest.mark.parametrize("phase", ["Completed", "Failed", "Unknown"])
def test_one_that_is_over_never_runs(phase: str) -> None:
    """Also when everything would allow it; Unknown is a later version's, and left to it."""
    world = RestoreWorld()
    world.request_restore({"status": {"phase": phase, "message": "as it was"}})
    before = world.status()
    world.settle()
    assert (world.status(), world.names, world.event_reasons()) == (before, [], [])
    assert world.wake is None


def test_a_wrong_document() -> None:
    """It fails at once with all problems, even without its cluster, and never runs."""
    world = RestoreWorld()
    world.request_restore({"spec.source": {}, "spec.overrideOperationLock": True, "spec.cluster": "nowhere"})
    world.settle()
    status = world.status()
    assert (status.phase, status.reason, status.completion_time) == (
        RestorePhase.FAILED,
        "InvalidDocument",
        NOON,
    )
    for field in ("spec.source", "spec.overrideOperationLock"):
        assert field in status.message
    condition = status.condition("RestoreComplete")
    assert condition is not None
    assert (condition.status, condition.reason, condition.message) == (
        "False",
        "RestoreFailed",
        status.message,
    )
    assert (world.names, world.holder, world.event_reasons()) == ([], "", ["RestoreFailed"])


def test_fields_without_effect() -> None:
    """They are reported once, and the restore runs."""
    world = RestoreWorld()
    world.request_restore({"spec.targetLifecycle": "Retain"})
    world.settle()
    condition = world.status().condition("DocumentValid")
    assert condition is not None
    assert (condition.status, condition.reason) == ("True", "FieldIgnored")
    assert "spec.targetLifecycle" in condition.message
    assert world.event_reasons().count("FieldIgnored") == 1
    assert world.names == ["restore-back"]


def test_a_lock_that_somebody_took_away_is_taken_again() -> None:
    """While the run is active; another holder's lock is not touched."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.lock(None)
    world.settle()
    assert world.holder == "openbaorestore/back"
    world.lock(OperationLock(operation="Upgrade", holder="openbaocluster/upgrade"))
    world.end()
    world.settle()
    assert (world.is_over(), world.holder) == (True, "openbaocluster/upgrade")


def test_an_end_is_told_though_the_lock_cannot_be_given_back_yet() -> None:
    """The cluster changed in between: the next round, at once, releases the lock."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.end()
    lock = world.clusters.lock(CLUSTER)
    world.meanwhile["save_lock"] = lambda: world.lock(lock)
    world.look()
    assert world.event_reasons()[-1] == "RestoreCompleted"
    assert (world.holder, world.wake) == ("openbaorestore/back", world.time)
    world.look()
    assert (world.holder, world.event_reasons().count("RestoreCompleted")) == ("", 1)


def test_a_lost_start_is_repeated() -> None:
    """Until a run is seen, the start is decided again, with the same name."""
    world = RestoreWorld()
    world.request_restore()
    world.dies_at = 4  # after observing, saving, telling and locking
    assert not world.survived(world.look)
    assert (world.names, world.holder) == ([], "openbaorestore/back")
    decision = decide_restore(world.seen(), world.time)
    assert StartRestore(name="restore-back") in decision.actions
    world.settle()
    assert world.names == ["restore-back"]


# --- a run that is made, and held ---------------------------------------------------------------


def test_a_held_run_that_somebody_removes_is_made_again() -> None:
    """Nothing of it had begun, so the restore continues as if it had never existed."""
    world = RestoreWorld()
    world.request_restore()
    for _ in range(3):
        world.look()
        world.restores.lose_run(BACK)
    assert (len(world.restores.made), world.names) == (3, [])
    assert world.status().phase is RestorePhase.VALIDATING
    world.settle()
    assert (len(world.restores.made), world.names) == (4, ["restore-back"])


def test_a_lost_release_is_repeated() -> None:
    """The status names the run before its release, so that the next manager releases the same one."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.dies_at = 3  # after observing, saving and telling
    assert not world.survived(world.look)
    assert (world.status().phase, world.names) == (RestorePhase.RUNNING, [])
    world.look()
    assert (world.names, world.wake) == (["restore-back"], world.time + SECOND)
    assert world.event_reasons().count("RestoreStarted") == 1


def test_a_second_run_is_never_released() -> None:
    """A former leader created it: it is removed, not started."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    world.restores.lose_run(BACK)
    world.make_again()
    seen = world.seen().run
    assert seen is not None
    assert seen.held
    world.settle()
    assert (world.status().phase, world.status().reason) == (RestorePhase.FAILED, "RestoreUnknown")
    assert (world.names, world.seen().run, world.holder) == (["restore-back"], None, "")


def test_a_held_run_without_its_document_is_removed() -> None:
    """It would never be released, and backups would wait for it for ever."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.restores.remove_document(BACK)
    world.settle()
    assert (world.cluster_seen().restore_runs, world.names, world.holder) == ((), [], "")
    world.request_restore({"metadata.uid": "another"})
    world.settle()
    assert [uid for uid, _ in world.restores.started] == ["another"]


def test_a_held_run_of_an_earlier_document_of_the_name_makes_room() -> None:
    """It is replaced by the new document's own run."""
    world = RestoreWorld()
    world.request_restore({"metadata.uid": "one"})
    world.look("one")
    world.restores.remove_document("one")
    world.request_restore({"metadata.uid": "two"})
    world.look("two")
    assert world.status("two").reason == "NameTaken"
    world.settle()
    assert [uid for uid, _ in world.restores.started] == ["two"]


def test_what_comes_before_the_release_is_waited_for() -> None:
    """The created run is removed, and the lock is released in the meantime."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.configure({"status.upgrade": {}})
    world.settle()
    assert (world.status().reason, world.holder) == ("UpgradeInProgress", "")
    assert (world.names, world.seen().run) == ([], None)
    world.configure()
    world.settle()
    assert (world.names, world.holder) == (["restore-back"], "openbaorestore/back")


def test_nothing_is_released_without_the_lock() -> None:
    """The lock was taken away: it is taken again first, and the run begins one round later."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.lock(None)
    world.look()
    assert (world.holder, world.names) == ("openbaorestore/back", [])
    world.look()
    assert world.names == ["restore-back"]


def test_what_was_to_be_released_waits_for_another_holder() -> None:
    """The manager died before the release, and another holder took the lock in the meantime."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.dies_at = 3  # after observing, saving and telling
    assert not world.survived(world.look)
    world.lock(UPGRADE)
    world.look()
    assert (world.names, world.holder, world.wake) == ([], UPGRADE.holder, world.time + MINUTE)
    assert "waits for the cluster's operation lock" in world.status().message
    world.lock(None)
    world.settle()
    assert (world.names, world.holder) == (["restore-back"], "openbaorestore/back")


def test_a_run_of_an_earlier_version_is_followed() -> None:
    """It was never held, and its uid is in no status."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.let_go()
    world.look()
    assert (world.status().phase, world.status().run_uid) == (RestorePhase.RUNNING, "run-1")
    earlier = replace(world.seen(), status=replace(world.status(), run_uid=""))
    decision = decide_restore(earlier, world.time)
    assert (decision.status.phase, decision.actions) == (RestorePhase.RUNNING, ())


def test_a_run_that_somebody_suspends_is_told() -> None:
    """It would keep the lock for ever without a reason: the status says what to do."""
    world = RestoreWorld()
    world.request_restore()
    world.settle()
    seen = world.seen()
    assert seen.run is not None
    decision = decide_restore(replace(seen, run=replace(seen.run, suspended=True)), world.time)
    assert (decision.status.phase, decision.actions) == (RestorePhase.RUNNING, ())
    assert decision.status.message.startswith("the Job restore-back was suspended")
    assert "delete it" in decision.status.message
    again = decide_restore(replace(seen, status=decision.status), world.time)
    assert again.status.message == "the run restore-back is under way"


# --- what is told ---------------------------------------------------------------------------------


def test_what_the_status_says_is_told_though_the_lock_is_refused() -> None:
    """Each event once: the next round finds the status written, and has nothing new to report."""
    world = RestoreWorld()
    world.request_restore({"spec.targetLifecycle": "Retain"})
    world.meanwhile["save_lock"] = lambda: world.lock(None)
    world.look()
    assert (world.holder, world.restores.made) == ("", [])
    assert world.event_reasons() == ["RestoreValidationStarted", "FieldIgnored"]
    world.settle()
    assert world.event_reasons() == ["RestoreValidationStarted", "FieldIgnored", "RestoreStarted"]


def test_a_lock_that_was_refused_is_not_told_to_be_taken() -> None:
    """An override is reported only when it takes effect."""
    world = RestoreWorld()
    world.lock(UPGRADE)
    world.request_restore({"spec.force": True, "spec.overrideOperationLock": True})
    world.meanwhile["save_lock"] = lambda: world.lock(UPGRADE)
    world.look()
    assert world.event_reasons() == ["RestoreValidationStarted"]
    world.look()
    assert world.event_reasons() == ["RestoreValidationStarted", "OperationLockOverride"]


@pytest.mark.parametrize("count", [2, 6, 40])
def test_stale_standbys_are_told_once(count: int) -> None:
    """In a condition with every command, and in one warning that an event has room for. The phase stays."""
    hosts = [f"prod-{number}.prod.default.svc" for number in range(count)]
    nodes = tuple(Standby(name=h[:7], address=f"https://{h}:8200", raft_address=f"{h}:8201") for h in hosts)
    stale = StaleStandbys(nodes=nodes, unseal_with="the current unseal keys", namespace="default")
    world = RestoreWorld()
    sent = encode_result(replace(world.good(), message="long " * 900, stale_standbys=stale))
    assert len(sent) <= MAX_RESULT_BYTES
    world.request_restore({"spec.source": {"key": KEY}})
    world.look()
    world.look()
    world.end(stale_standbys=decode_result(sent).stale_standbys)
    _, warning = decide_restore(world.seen(), world.time).events
    assert (warning.reason, warning.warning) == ("StaleStandbys", True)
    assert "then restart the standbys prod-0" in warning.message
    assert len(warning.message) <= 1024
    assert warning.message.endswith("RestartRequired of the OpenBaoRestore has the commands")
    world.look()
    world.look()
    assert world.status().phase is RestorePhase.COMPLETED
    assert world.event_reasons().count("StaleStandbys") == 1
    message = world.status().condition("RestartRequired").message
    listed = message.count("\n    kubectl -n default delete pod")
    assert listed == count if count < 10 else f"and {count - listed} more" in message


def test_a_short_result_keeps_the_restart_of_the_leader() -> None:
    """However long its name is: restarting only the standbys would cut it off."""
    stale = StaleStandbys(nodes=(Standby(name="b"),), leader=Standby(name="a" * 4000))
    sent = encode_result(replace(RestoreWorld().good(), stale_standbys=stale))
    assert len(sent) <= MAX_RESULT_BYTES
    assert decode_result(sent).stale_standbys.leader == Standby(name="the leader")
