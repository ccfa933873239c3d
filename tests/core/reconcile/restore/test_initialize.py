"""A restore with `spec.initialize` waits like any other, and reports the next step for the pods."""

import pytest
from msgspec.structs import replace
from tests.core.reconcile.restore.test_waiting import UPGRADE, backup
from tests.core.reconcile.restore.world import NOON, RestoreWorld

from bao_backup.adapters.kubernetes.runtime.counters import RestoreCounts
from bao_backup.core.documents.restore import RestorePhase
from bao_backup.core.products import OPENBAO, VAULT
from bao_backup.core.reconcile.restore.decide import decide_restore
from bao_backup.core.restore.outcome import revocations_reminder
from bao_backup.core.server.nodes import Standby

INITIALIZE = {"spec.initialize": True}
SERVICE = {"spec.connection": {"service": {"name": "openbao-active"}}}
NODE = Standby(
    name="0b7c",
    address="https://openbao-internal.bao.svc:8200",
    raft_address="openbao-1.openbao-internal:8201",
)


def running(cluster=None, restore=INITIALIZE):
    """Return a world in which the restore's run has started."""
    world = RestoreWorld()
    world.configure(cluster)
    world.request_restore(restore)
    world.settle()
    assert world.under_way == "restore-back"
    return world


def completed(**result):
    """Return the world after the restore has completed with these result fields."""
    world = running()
    world.restores.end("default/back", replace(world.good(), **{"restored_node": NODE} | result))
    world.settle()
    assert (world.status().phase, world.holder) == (RestorePhase.COMPLETED, "")
    assert world.status().condition("RestoreComplete").status == "True"
    return world


def test_an_init_restore_takes_the_lock_although_the_cluster_is_initializing():
    """A cluster of empty servers is never in the phase Running."""
    assert running({"status.phase": "Initializing"}).holder == "openbaorestore/back"


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [(backup, "BackupRunning"), (lambda world: world.lock(UPGRADE), "OperationLocked")],
)
def test_an_init_restore_waits_for_a_running_backup_or_another_holders_lock(obstacle, reason):
    """Either is a sign that the servers may be in use."""
    world = RestoreWorld()
    obstacle(world)
    world.request_restore(INITIALIZE)
    world.look()
    assert (world.status().reason, world.restores.made) == (reason, [])


def test_a_restore_whose_initialize_field_was_pruned_fails_without_starting():
    """An older CRD drops the field, which would turn the document into an ordinary restore."""
    world = RestoreWorld()
    world.request_restore()
    decision = decide_restore(replace(world.seen(), initialize_pruned=True), NOON)
    assert (decision.status.phase, decision.status.reason) == (RestorePhase.FAILED, "FieldPruned")
    assert (decision.actions, decision.lock) == ((), None)


@pytest.mark.parametrize(("product", "program"), [(OPENBAO, "bao"), (VAULT, "vault")])
def test_a_server_awaiting_keys_gets_a_kubectl_unseal_command_for_its_pod(product, program):
    """The command uses the servers' namespace, and is in the ActionRequired condition.

    The one-line message names the step, and an event reports it.
    """
    world = completed(reason="RestoreAwaitingKeys", awaiting_keys=True, server_product=product)
    status = world.status()
    action = status.condition("ActionRequired")
    assert (status.reason, action.reason) == ("RestoreAwaitingKeys", "UnsealRequired")
    assert f"kubectl -n bao exec -ti openbao-1 -- {program} operator unseal" in action.message
    assert "next: unseal the pod openbao-1" in status.message
    assert "\n" not in status.message
    assert world.event_reasons()[-2:] == ["RestoreCompleted", "UnsealRequired"]
    counts = RestoreCounts()
    counts.record(RestorePhase.RUNNING, status)
    assert counts == RestoreCounts(succeeded=1, sealed=1)


def test_for_a_server_outside_kubernetes_the_runs_own_next_step_is_shown():
    """After a restore into new servers, the status shows the unseal step that the run reported.

    The manager must not invent a pod for the server.
    """
    machine = Standby(name="a", address="https://a.example:8200", raft_address="a.example:8201")
    step = "unseal https://a.example:8200"
    status = completed(awaiting_keys=True, restored_node=machine, next_step=step).status()
    assert status.condition("ActionRequired").message == step
    assert status.message.endswith(f"next: {step}; next: {revocations_reminder('')}")


def test_a_required_restart_gets_a_command_that_deletes_only_unsealed_pods():
    """After a restore into new servers, an automatic seal needs a restart, which ActionRequired describes.

    A pod that is restarted while sealed would never get the data.
    """
    action = completed(restart_required=True).status().condition("ActionRequired")
    assert action.reason == "RestartRequired"
    assert "bao status >/dev/null 2>&1; then kubectl -n bao delete $pod" in action.message
    assert "'pod/openbao-[0-9]*'" in action.message
    assert "openbao-1" in action.message  # the pod that the others join


@pytest.mark.parametrize(
    ("reason", "exit_code", "advice"),
    [
        ("NoLeader", 3, "the Service openbao-active lists them only with publishNotReadyAddresses"),
        ("InitIncomplete", 4, "delete the servers' PersistentVolumeClaims"),
        ("AlreadyInitialized", 4, "an earlier start of this Job's pod"),
        ("OutOfMemory", 9, "whether a server was initialised"),
    ],
)
def test_only_a_failed_init_restore_gets_kubernetes_advice_for_its_reason(reason, exit_code, advice):
    """The same failures of an ordinary restore, without `spec.initialize`, do not get this advice."""
    for restore, expected in ((INITIALIZE, True), ({}, False)):
        world = running(SERVICE, restore)
        world.end(reason=reason, exit_code=exit_code)
        world.settle()
        assert (world.status().phase, world.status().reason) == (RestorePhase.FAILED, reason)
        assert (advice in world.status().message) is expected


def test_advice_after_a_lost_init_run_mentions_no_find_out_and_no_safety_backup():
    """An init restore has no safety backup, and no login for `--find-out`."""
    world = running()
    world.remove_run()
    world.settle()
    status = world.status()
    assert (status.reason, status.condition("RestoreComplete").status) == ("RestoreUnknown", "Unknown")
    assert "Initialized false" in status.message
    assert "--find-out" not in status.message
    assert "safety backup" not in status.message
