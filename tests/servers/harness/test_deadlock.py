"""A failed test is retried only if Vault's autopilot deadlocked, and only once."""

import re

import pytest
from tests.harness.openbao.deadlock import is_deadlocked
from tests.project.nested import run_pytest

#: With an autopilot round every 10 microseconds, most restores hang.
TESTS = """
import pytest
from tests.harness.openbao.cluster import RaftCluster
from tests.harness.openbao.server_program import VAULT, program
from tests.harness.process import wait_until

pytestmark = pytest.mark.servers
HASTY = 'storage "raft" {\\nautopilot_update_interval = "10us"\\nautopilot_reconcile_interval = "10us"'
attempts = []

@pytest.fixture
def attempt(request):
    attempts.append(request.node.name)
    print("ATTEMPT", request.node.name)
    return attempts.count(request.node.name)

def count_reloads(node):
    return node.process.log.read_text().count("post-unseal setup complete")

def hang(folder):
    cluster = RaftCluster(folder, program(VAULT), tls=False)
    [node] = cluster.nodes
    node.disable_autopilot = lambda: None
    file = node.folder / "server.hcl"
    file.write_text(file.read_text().replace('storage "raft" {', HASTY))
    try:
        cluster.start()
        cluster.command("operator", "raft", "snapshot", "save", str(folder / "a.snap"))
        for _ in range(50):
            before = count_reloads(node)
            cluster.command("operator", "raft", "snapshot", "restore", str(folder / "a.snap"))
            wait_until("the reload", lambda: count_reloads(node) > before, seconds=30)
    finally:
        cluster.rest()

def test_once(attempt, tmp_path):
    if attempt == 1:
        hang(tmp_path)

def test_always(attempt, tmp_path):
    hang(tmp_path)

def test_other(attempt, tmp_path):
    with RaftCluster(tmp_path, program(VAULT), tls=False):
        assert attempt == 2
"""
#: From a goroutine dump of Vault 2.0.1, without arguments and source lines.
STOP = """goroutine 917 [chan receive]:
github.com/hashicorp/vault/physical/raft.(*RaftBackend).StopAutopilot()
github.com/hashicorp/vault/vault.(*Core).stopRaftActiveNode()"""
ROUND = """goroutine 892 [sync.RWMutex.RLock]:
github.com/hashicorp/vault/physical/raft.(*Delegate).AutopilotConfig()
github.com/hashicorp/raft-autopilot.(*Autopilot).pruneDeadServers()"""
TRACKER = """goroutine 893 [sync.RWMutex.RLock]:
github.com/hashicorp/vault/physical/raft.(*RaftBackend).startFollowerHeartbeatTracker()"""
LOCKING_STOP = STOP.replace("chan receive", "sync.RWMutex.Lock")
RELOCKING_ROUND = """goroutine 766 [sync.RWMutex.RLock]:
github.com/hashicorp/vault/physical/raft.(*RaftBackend).UpgradeVersion()
github.com/hashicorp/vault/physical/raft.(*Delegate).KnownServers()
github.com/hashicorp/raft-autopilot.(*Autopilot).gatherNextStateInputs()"""


@pytest.mark.servers
def test_a_test_hit_by_vaults_deadlock_is_retried_once_and_other_failures_are_not(tmp_path):
    """Pytest's summary names each retried test."""
    done = run_pytest(tmp_path, {"test_a.py": TESTS}, "-s", "-rf", "--tb=line", f"--basetemp={tmp_path}/run")
    attempts = re.findall(r"ATTEMPT test_(\w+)", done.stdout)
    assert attempts == ["once", "once", "always", "always", "other"], done.stdout
    assert re.findall(r"^RETRIED .*::test_(\w+)", done.stdout, re.MULTILINE) == ["once", "always"]
    assert re.findall(r"^FAILED .*::test_(\w+)", done.stdout, re.MULTILINE) == ["always", "other"]


def test_a_goroutine_dump_is_a_deadlock_only_if_stop_and_autopilot_both_wait():
    """`StopAutopilot` waits for an autopilot round, which waits for a lock. A slow stop is no deadlock."""
    assert is_deadlocked(f"{TRACKER}\n\n{ROUND}\n\n{STOP}")
    assert not is_deadlocked(f"{TRACKER}\n\n{ROUND.replace('sync.RWMutex.RLock', 'runnable')}\n\n{STOP}")
    assert not is_deadlocked(f"{TRACKER}\n\n{ROUND}")


def test_a_stop_that_waits_for_the_lock_is_a_deadlock_only_if_a_round_takes_it_twice():
    """A round that does not hold the read lock yet merely queues behind the stop."""
    assert is_deadlocked(f"{TRACKER}\n\n{RELOCKING_ROUND}\n\n{LOCKING_STOP}")
    assert not is_deadlocked(f"{TRACKER}\n\n{ROUND}\n\n{LOCKING_STOP}")
    assert not is_deadlocked(f"{TRACKER}\n\n{RELOCKING_ROUND}")
