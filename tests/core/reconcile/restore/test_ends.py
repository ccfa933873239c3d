"""The lifecycle of a restore: its phases, conditions and events, and the operation lock."""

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


def test_a_successful_restore_takes_the_lock_runs_once_completes_and_unlocks() -> None:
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


# The run's reason and exit code, then the condition's expected status and reason, and a part of the message.
ENDS = [
    ("RestoreRefused", 4, "False", "RestoreFailed", "it failed: RestoreRefused"),
    ("InvalidDocument", 1, "False", "RestoreFailed", "it failed"),
    ("RestoreSealed", 4, "False", "RestoreSealed", "it failed"),
    ("SealKeyRetired", 10, "False", "SealKeyRetired", "Redo revocations"),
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
def test_a_failed_restore_run_sets_the_condition_and_names_the_safety_backup(
    reason: str, exit_code: int, condition_status: str, condition_reason: str, words: str
) -> None:
    """RestoreComplete is Unknown if the run's failure leaves the outcome open, and otherwise False.

    The restore fails with the run's reason, releases the lock, and is not run again.
    """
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
def test_only_an_unknown_outcome_explains_how_to_find_an_unreported_safety_backup(
    reason: str, exit_code: int, condition_status: str, condition_reason: str, words: str, safety: bool
) -> None:
    """A failed restore's message suggests `list --class pre-restore` if the outcome is unknown.

    A killed run may have taken a safety backup without reporting it. With `safetyBackup: false` there is no
    such advice.
    """
    del condition_reason, words
    world = RestoreWorld()
    world.request_restore({"spec.safetyBackup": safety})
    world.settle()
    world.end(reason=reason, exit_code=exit_code)
    world.settle()
    assert (LIST in world.status().message) == (condition_status == "Unknown" and safety)


def test_a_lost_restore_run_suggests_listing_the_safety_backups() -> None:
    """A run whose outcome is also unknown, but which reported its safety backup, gets no such advice."""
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


def test_a_running_restore_whose_run_vanishes_fails_as_unknown_without_a_rerun() -> None:
    """Nobody knows whether the server applied the snapshot."""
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


def test_a_restore_that_finished_while_the_manager_was_down_gets_its_runs_times() -> None:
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
def test_a_restore_in_phase_completed_failed_or_unknown_is_left_untouched(phase: str) -> None:
    """The phase Unknown comes from later versions of the OpenBao operator, and is left to them."""
    world = RestoreWorld()
    world.request_restore({"status": {"phase": phase, "message": "as it was"}})
    before = world.status()
    world.settle()
    assert (world.status(), world.names, world.event_reasons()) == (before, [], [])
    assert world.wake is None


def test_an_invalid_restore_fails_at_once_with_all_its_problems_and_never_runs() -> None:
    """The restore does not first wait for its cluster, which is missing here."""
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


def test_an_ignored_field_is_reported_once_and_the_restore_still_runs() -> None:
    world = RestoreWorld()
    world.request_restore({"spec.targetLifecycle": "Retain"})
    world.settle()
    condition = world.status().condition("DocumentValid")
    assert condition is not None
    assert (condition.status, condition.reason) == ("True", "FieldIgnored")
    assert "spec.targetLifecycle" in condition.message
    assert world.event_reasons().count("FieldIgnored") == 1
    assert world.names == ["restore-back"]


def test_a_restore_retakes_a_removed_lock_and_keeps_another_holders_lock_when_it_ends() -> None:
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


def test_a_conflict_on_unlocking_is_retried_at_once_and_completion_reported_once() -> None:
    """A restore has completed, and the cluster changes just before the manager releases the lock."""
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


def test_a_restore_run_is_still_started_after_a_crash_just_before_its_creation() -> None:
    """Until the manager sees the run, it decides again to start it, under the same name."""
    world = RestoreWorld()
    world.request_restore()
    world.dies_at = 4  # crash after observing, saving, recording the event and locking
    assert not world.survived(world.look)
    assert (world.names, world.holder) == ([], "openbaorestore/back")
    decision = decide_restore(world.seen(), world.time)
    assert StartRestore(name="restore-back") in decision.actions
    world.settle()
    assert world.names == ["restore-back"]


# --- runs that are created but still held -------------------------------------------------------


def test_a_held_run_that_is_deleted_is_created_again_and_starts_once() -> None:
    """A restore's run is created suspended ("held") and has done nothing yet, so recreating it is safe."""
    world = RestoreWorld()
    world.request_restore()
    for _ in range(3):
        world.look()
        world.restores.lose_run(BACK)
    assert (len(world.restores.made), world.names) == (3, [])
    assert world.status().phase is RestorePhase.VALIDATING
    world.settle()
    assert (len(world.restores.made), world.names) == (4, ["restore-back"])


def test_a_held_run_is_still_released_after_a_crash_just_before_its_release() -> None:
    """A restore's run is created suspended ("held"), and starts when the manager releases it.

    The status records the run before its release, so the next manager releases the same one.
    """
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.dies_at = 3  # crash after observing, saving and recording the event
    assert not world.survived(world.look)
    assert (world.status().phase, world.names) == (RestorePhase.RUNNING, [])
    world.look()
    assert (world.names, world.wake) == (["restore-back"], world.time + SECOND)
    assert world.event_reasons().count("RestoreStarted") == 1


def test_a_second_run_created_by_a_former_leader_is_deleted_without_starting() -> None:
    """A restore's run vanishes, and a manager that has lost the leader election creates it again.

    The restore fails as RestoreUnknown.
    """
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


def test_a_held_run_whose_document_is_deleted_is_removed_and_the_lock_freed() -> None:
    """A restore's run is created suspended ("held").

    Without the document nothing would ever release it, and backups would wait for it forever.
    """
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.restores.remove_document(BACK)
    world.settle()
    assert (world.cluster_seen().restore_runs, world.names, world.holder) == ((), [], "")
    world.request_restore({"metadata.uid": "another"})
    world.settle()
    assert [uid for uid, _ in world.restores.started] == ["another"]


def test_a_new_restore_replaces_the_held_run_of_a_deleted_one_with_the_same_name() -> None:
    """A held run was created suspended, and has not started."""
    world = RestoreWorld()
    world.request_restore({"metadata.uid": "one"})
    world.look("one")
    world.restores.remove_document("one")
    world.request_restore({"metadata.uid": "two"})
    world.look("two")
    assert world.status("two").reason == "NameTaken"
    world.settle()
    assert [uid for uid, _ in world.restores.started] == ["two"]


def test_a_cluster_upgrade_discards_a_still_suspended_restore_run_and_frees_the_lock() -> None:
    """A run is created suspended, and starts when the manager releases it.

    The restore waits, and starts once the upgrade is over.
    """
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


def test_a_held_run_is_released_only_after_a_removed_lock_is_taken_again() -> None:
    """A restore's run is created suspended ("held"), and starts when the manager releases it."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.lock(None)
    world.look()
    assert (world.holder, world.names) == ("openbaorestore/back", [])
    world.look()
    assert world.names == ["restore-back"]


def test_a_held_run_waits_if_another_holder_took_the_lock_during_a_crash() -> None:
    """A restore's run is created suspended ("held").

    It starts once the other holder has released the lock.
    """
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.dies_at = 3  # crash after observing, saving and recording the event
    assert not world.survived(world.look)
    world.lock(UPGRADE)
    world.look()
    assert (world.names, world.holder, world.wake) == ([], UPGRADE.holder, world.time + MINUTE)
    assert "waits for the cluster's operation lock" in world.status().message
    world.lock(None)
    world.settle()
    assert (world.names, world.holder) == (["restore-back"], "openbaorestore/back")


def test_a_running_run_with_no_uid_in_the_status_is_tracked_as_running() -> None:
    """Earlier versions neither created a restore's run suspended, nor recorded its uid."""
    world = RestoreWorld()
    world.request_restore()
    world.look()
    world.let_go()
    world.look()
    assert (world.status().phase, world.status().run_uid) == (RestorePhase.RUNNING, "run-1")
    earlier = replace(world.seen(), status=replace(world.status(), run_uid=""))
    decision = decide_restore(earlier, world.time)
    assert (decision.status.phase, decision.actions) == (RestorePhase.RUNNING, ())


def test_a_job_suspended_by_someone_else_is_reported_with_advice_to_delete_it() -> None:
    """Otherwise the restore would keep the lock forever without an explanation."""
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


# --- events ---------------------------------------------------------------------------------------


def test_a_restores_events_are_emitted_once_even_if_taking_the_lock_conflicts() -> None:
    """They are emitted in the round with the conflict, since the next one finds the status already saved."""
    world = RestoreWorld()
    world.request_restore({"spec.targetLifecycle": "Retain"})
    world.meanwhile["save_lock"] = lambda: world.lock(None)
    world.look()
    assert (world.holder, world.restores.made) == ("", [])
    assert world.event_reasons() == ["RestoreValidationStarted", "FieldIgnored"]
    world.settle()
    assert world.event_reasons() == ["RestoreValidationStarted", "FieldIgnored", "RestoreStarted"]


def test_the_lock_override_event_is_emitted_only_once_the_lock_is_really_taken() -> None:
    """A restore has `overrideOperationLock`, and its first attempt to take an upgrade's lock conflicts."""
    world = RestoreWorld()
    world.lock(UPGRADE)
    world.request_restore({"spec.force": True, "spec.overrideOperationLock": True})
    world.meanwhile["save_lock"] = lambda: world.lock(UPGRADE)
    world.look()
    assert world.event_reasons() == ["RestoreValidationStarted"]
    world.look()
    assert world.event_reasons() == ["RestoreValidationStarted", "OperationLockOverride"]


@pytest.mark.parametrize("count", [2, 6, 40])
def test_stale_standbys_get_one_short_warning_and_a_condition_with_commands(count: int) -> None:
    """Stale standbys need a restart after a restore, which still completes.

    The warning must fit into an event, and a long list of commands is truncated.
    """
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


def test_a_truncated_result_keeps_the_leaders_restart_despite_a_very_long_name() -> None:
    """A restore's result is shortened to fit, but still lists the leader among the nodes to restart.

    Restarting only the standbys would cut the leader off from them.
    """
    stale = StaleStandbys(nodes=(Standby(name="b"),), leader=Standby(name="a" * 4000))
    sent = encode_result(replace(RestoreWorld().good(), stale_standbys=stale))
    assert len(sent) <= MAX_RESULT_BYTES
    assert decode_result(sent).stale_standbys.leader == Standby(name="the leader")
