"""A restore with `spec.initialize`: it waits like any other, and ends with the next step for pods."""

import re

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
    """A world in which the restore's run has begun."""
    world = RestoreWorld()
    world.configure(cluster)
    world.request_restore(restore)
    world.settle()
    assert world.under_way == "restore-back"
    return world


def completed(**result):
    """The status after a run that succeeded with this result."""
    world = running()
    world.restores.end("default/back", replace(world.good(), **{"restored_node": NODE} | result))
    world.settle()
    assert (world.status().phase, world.holder) == (RestorePhase.COMPLETED, "")
    assert world.status().condition("RestoreComplete").status == "True"
    return world


def test_it_holds_the_lock_while_the_cluster_is_not_running():
    """Empty servers never are."""
    assert running({"status.phase": "Initializing"}).holder == "openbaorestore/back"


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [(backup, "BackupRunning"), (lambda world: world.lock(UPGRADE), "OperationLocked")],
)
def test_it_waits_for_other_operations(obstacle, reason):
    """They show that the servers may be in use."""
    world = RestoreWorld()
    obstacle(world)
    world.request_restore(INITIALIZE)
    world.look()
    assert (world.status().reason, world.restores.made) == (reason, [])


def test_a_document_that_lost_the_field_never_begins():
    """It would be an ordinary restore."""
    world = RestoreWorld()
    world.request_restore()
    decision = decide_restore(replace(world.seen(), initialize_pruned=True), NOON)
    assert (decision.status.phase, decision.status.reason) == (RestorePhase.FAILED, "FieldPruned")
    assert (decision.actions, decision.lock) == ((), None)


@pytest.mark.parametrize(("product", "program"), [(OPENBAO, "bao"), (VAULT, "vault")])
def test_a_server_that_waits_for_its_keys(product, program):
    """The commands name its pod, in the namespace of the servers. Message and event lead to them."""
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


def test_servers_outside_kubernetes_get_the_runs_own_step():
    """No pod is invented."""
    machine = Standby(name="a", address="https://a.example:8200", raft_address="a.example:8201")
    step = "unseal https://a.example:8200"
    status = completed(awaiting_keys=True, restored_node=machine, next_step=step).status()
    assert status.condition("ActionRequired").message == step
    assert status.message.endswith(f"next: {step}; next: {revocations_reminder('')}")


def test_the_condition_has_a_pin_for_each_backup():
    """The message and the event stay on one line."""
    status = completed(awaiting_keys=True, to_pin=("5c7ad90e", "950b01fb")).status()
    commands = re.findall(
        r"bao-backup pin --target \S+ --cluster \S+ (.*)", status.condition("ActionRequired").message
    )
    assert commands == ["5c7ad90e --until 30d", "950b01fb --until 30d"]
    assert "\n" not in status.message


def test_an_automatic_seal_needs_a_restart():
    """Only of the unsealed pods of the StatefulSet: a sealed one would never get the data."""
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
def test_a_failure_says_what_to_do_on_kubernetes(reason, exit_code, advice):
    """Ordinary restores do not get that advice."""
    for restore, expected in ((INITIALIZE, True), ({}, False)):
        world = running(SERVICE, restore)
        world.end(reason=reason, exit_code=exit_code)
        world.settle()
        assert (world.status().phase, world.status().reason) == (RestorePhase.FAILED, reason)
        assert (advice in world.status().message) is expected


def test_a_lost_run_needs_neither_a_login_nor_a_safety_backup():
    """It has neither, so the advice must do without them."""
    world = running()
    world.remove_run()
    world.settle()
    status = world.status()
    assert (status.reason, status.condition("RestoreComplete").status) == ("RestoreUnknown", "Unknown")
    assert "Initialized false" in status.message
    assert "--find-out" not in status.message
    assert "safety backup" not in status.message
