"""`restore` and `serve` never work on a cluster at the same time, and no stale lock remains."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace
from tests.harness.process import wait_until

from bao_backup.adapters.local.clusters import ClusterRow, ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, Database
from bao_backup.adapters.local.locks import lock_state_directory
from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.adapters.local.run_folder import RunFolder, cluster_folder_name
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.adapters.system import SystemClock
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import LOCK_HOLDER, OperationLock
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.reconcile.backup.observed import Health
from bao_backup.core.reconcile.backup.preflight import preflight

UID = "default/prod"
ADDRESS = "https://bao-0.example:8200"
OWN = RestoreTarget("default", "prod", (ADDRESS,), match_by_name=True)
NOW = datetime(2026, 11, 22, 2, tzinfo=UTC)
BACKUP = OperationLock(operation="Backup", holder=LOCK_HOLDER, message="backup-prod-1")

#: A `restore` command that is killed while it holds the lock.
KILLED = """
import os, signal, sys
from datetime import datetime, UTC
from pathlib import Path
from bao_backup.adapters.local.restore_lock import RestoreTarget, RestoreLocks
own = RestoreTarget("default", "prod", (), match_by_name=True)
with RestoreLocks(Path(sys.argv[1]), own).hold(datetime.now(UTC)):
    print("held", flush=True)
    sys.stdin.read()
    os.kill(os.getpid(), signal.SIGKILL)
"""


def document(name: str = "prod", address: str = ADDRESS, **status: Any) -> dict[str, Any]:
    """Return an OpenBaoCluster document."""
    return {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "metadata": {"name": name},
        "spec": {
            "connection": {"addresses": [address]},
            "backup": {
                "schedule": "@yearly",
                "tokenSecretRef": {"name": "token"},
                "target": {"provider": "file", "path": "/backups"},
            },
        },
        "status": status,
    }


class Memory:
    """A state directory, on which a test starts and stops managers."""

    def __init__(self, state: Path) -> None:
        self.state = state
        self._runtime: LocalRuntime | None = None

    def manager(self, *documents: dict[str, Any], most_runs: int = 4) -> LocalRuntime:
        """Stop the previous manager, and start one with these documents (by default, default/prod)."""
        self.close()
        self._runtime = LocalRuntime(
            self.state,
            clock=SystemClock(),
            check=lambda _document: None,
            environment=lambda *_: {},
            health=lambda _document: Health(ready=True),
            report=lambda _cluster, _event: None,
            max_runs=most_runs,
        )
        self._runtime.apply_documents(list(documents or (document(),)), [])
        return self._runtime

    def close(self) -> None:
        """Stop the manager, if there is one."""
        if self._runtime is not None:
            self._runtime.close()
            self._runtime = None

    def row(self, uid: str = UID) -> ClusterRow:
        """Return the cluster's row in the database."""
        with closing(Database(self.state / DATABASE_FILE)) as database:
            row = ClusterTable(database).get(uid)
        assert row is not None
        return row

    def lock(self, lock: OperationLock | None, uid: str = UID) -> None:
        """Store this operation lock for the cluster."""
        with closing(Database(self.state / DATABASE_FILE)) as database:
            row = self.row(uid)
            assert ClusterTable(database).save(uid, row.version, row.status, lock)

    def restore(self, overwritten: RestoreTarget = OWN) -> RestoreLocks:
        """Return the locks that a `restore` command would use."""
        return RestoreLocks(self.state, overwritten)

    def killed(self, *, while_held: Any = None) -> None:
        """Run a `restore` process that is killed while it holds the lock."""
        process = subprocess.Popen(
            [sys.executable, "-c", KILLED, str(self.state)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert process.stdout is not None
        assert process.stdout.readline() == "held\n"
        if while_held is not None:
            while_held(process.pid)
        process.communicate()
        assert process.returncode == -signal.SIGKILL


@pytest.fixture
def memory(tmp_path: Path) -> Iterator[Memory]:
    """The state directory of a running manager that manages default/prod."""
    memory = Memory(tmp_path / "state")
    memory.manager()
    yield memory
    memory.close()


def observed(runtime: LocalRuntime) -> Any:
    """The manager's observation of the cluster."""
    return asyncio.run(runtime.observe(UID))[0]


def test_a_restore_blocks_backups_with_the_operation_lock_and_then_releases_it(memory: Memory) -> None:
    runtime = memory.manager()
    with memory.restore().hold(NOW):
        lock = memory.row().lock
        assert lock is not None
        assert (lock.operation, lock.holder) == ("Restore", f"openbaorestore/cli-{os.getpid()}")
        assert (lock.acquired_at, lock.renewed_at) == (NOW, NOW)
        blocked = preflight(replace(observed(runtime), health=Health(ready=True)), Trigger.MANUAL)
        assert blocked is not None
        assert blocked.reason == "OperationLocked"
        assert "holds the operation lock for Restore" in blocked.message
    assert memory.row().lock is None
    assert observed(runtime).lock is None


def test_a_managers_stale_write_does_not_overwrite_the_lock_of_a_restore(memory: Memory) -> None:
    runtime = memory.manager()
    seen, version = asyncio.run(runtime.observe(UID))
    with memory.restore().hold(NOW):
        assert not asyncio.run(runtime.save(UID, version, seen.status, BACKUP))
        seen, version = asyncio.run(runtime.observe(UID))
        assert asyncio.run(runtime.save(UID, version, seen.status, seen.lock))
        assert memory.row().lock == seen.lock
        assert seen.lock is not None


def test_the_operation_lock_is_released_when_the_restore_fails(memory: Memory) -> None:
    with pytest.raises(ValueError, match="boom"), memory.restore().hold(NOW):
        raise ValueError("boom")
    assert memory.row().lock is None


def test_a_restore_does_not_count_towards_the_limit_on_concurrent_runs(memory: Memory) -> None:
    runtime = memory.manager(document(), document("other", "https://other:8200"), most_runs=1)
    with memory.restore().hold(NOW):
        assert asyncio.run(runtime.observe("default/other"))[0].has_capacity


def test_a_second_concurrent_restore_is_refused_with_the_pid_of_the_first(memory: Memory) -> None:
    with (
        memory.restore().hold(NOW),
        pytest.raises(ConfigurationError, match=rf"in progress \(process {os.getpid()}\)"),
        memory.restore().hold(NOW),
    ):
        raise AssertionError
    assert memory.row().lock is None


def test_a_restore_is_refused_during_a_backup_and_the_backup_keeps_its_lock(memory: Memory) -> None:
    """This holds with or without a manager, since the backup's process may outlive it."""
    folder = RunFolder(memory.state / "runs" / sha256(UID.encode()).hexdigest()[:16] / "backup-prod-1")
    claim = folder.claim()
    assert claim is not None
    memory.lock(BACKUP)
    for _ in ("with a manager", "without one"):
        for act in (memory.restore().check, memory.restore().hold(NOW).__enter__):
            with pytest.raises(ConfigurationError, match="run backup-prod-1 of default/prod is in progress"):
                act()
            assert memory.row().lock == BACKUP
        memory.close()
    os.close(claim)
    assert memory.restore().check() == 1


def test_a_restore_is_refused_while_the_manager_is_starting_a_backup(memory: Memory) -> None:
    """The backup holds the operation lock, but has no process yet."""
    memory.lock(BACKUP)
    with pytest.raises(ConfigurationError, match="is starting or finishing the run backup-prod-1"):
        memory.restore().check()


def test_a_restore_takes_over_the_lock_of_a_backup_that_died_with_its_manager(memory: Memory) -> None:
    memory.lock(BACKUP)
    memory.close()
    with memory.restore().hold(NOW):
        lock = memory.row().lock
        assert lock is not None
        assert lock.operation == "Restore"
    assert memory.row().lock is None


def test_a_restore_is_refused_if_the_document_has_a_foreign_operation_lock(memory: Memory) -> None:
    """The cluster's status names another holder, for an upgrade.

    A restore respects such a lock because the manager does, too.
    """
    memory.manager(document(operationLock={"operation": "Upgrade", "holder": "somebody"}))
    with pytest.raises(ConfigurationError, match="somebody holds the operation lock of default/prod for"):
        memory.restore().check()


# --- which clusters are locked -------------------------------------------------------------------


@pytest.mark.parametrize(
    ("overwritten", "count"),
    [
        (OWN, 1),
        (RestoreTarget("default", "prod", ("https://elsewhere:8200",), match_by_name=True), 1),
        (RestoreTarget("default", "prod", ("https://elsewhere:8200",), match_by_name=False), 0),
        (RestoreTarget("team", "copy", (ADDRESS + "/",), match_by_name=False), 1),
        (RestoreTarget("team", "copy", (ADDRESS,), match_by_name=True), 1),
        (RestoreTarget("team", "copy", ("https://bao-0.example:8201",), match_by_name=True), 0),
    ],
)
def test_the_clusters_to_lock_are_matched_by_name_or_by_server_address(
    memory: Memory, overwritten: RestoreTarget, count: int
) -> None:
    """A cluster counts if it has one of the restore's addresses or, with `match_by_name`, the same name.

    The flag exists because a restore with --to goes to other servers than those in the document.
    """
    assert memory.restore(overwritten).check() == count


def test_a_restore_locks_both_documents_of_one_cluster_or_neither(memory: Memory) -> None:
    """If the second lock is unavailable, the first one is released again."""
    memory.manager(document(), document("twin"))
    with memory.restore().hold(NOW):
        assert memory.row().lock is not None
        assert memory.row("default/twin").lock is not None
    assert memory.row("default/twin").lock is None
    memory.lock(BACKUP, "default/twin")
    with pytest.raises(ConfigurationError), memory.restore().hold(NOW):
        raise AssertionError
    assert memory.row().lock is None


def test_a_restore_without_a_state_directory_locks_nothing_and_creates_no_file(tmp_path: Path) -> None:
    locks = RestoreLocks(tmp_path / "nowhere", OWN)
    assert locks.check() == 0
    with locks.hold(NOW):
        pass
    assert list(tmp_path.iterdir()) == []


# --- killed restores, and the manager's reaction -------------------------------------------------


def test_the_manager_releases_the_lock_of_a_restore_once_its_process_is_killed(memory: Memory) -> None:
    runtime = memory.manager()

    def while_held(pid: int) -> None:
        lock = observed(runtime).lock
        assert lock is not None
        assert lock.holder == f"openbaorestore/cli-{pid}"
        assert UID not in runtime.poll()

    memory.killed(while_held=while_held)
    assert memory.row().lock is not None, "nobody could give it back"
    assert observed(runtime).lock is None
    assert UID in runtime.poll()
    assert memory.row().lock is None
    assert UID not in runtime.poll()


def test_a_new_restore_takes_over_the_lock_of_a_killed_one_without_a_manager(memory: Memory) -> None:
    memory.close()
    memory.killed()
    with memory.restore().hold(NOW):
        lock = memory.row().lock
        assert lock is not None
        assert lock.holder == f"openbaorestore/cli-{os.getpid()}"
    assert memory.row().lock is None


def test_the_managers_poll_reports_the_cluster_once_when_a_restore_ends(memory: Memory) -> None:
    """This matters because the manager can then start a waiting backup at once."""
    runtime = memory.manager()
    with memory.restore().hold(NOW):
        assert UID not in runtime.poll()
    assert UID in runtime.poll()
    assert UID not in runtime.poll()


def test_a_cluster_removed_during_a_restore_stays_managed_until_the_restore_ends(memory: Memory) -> None:
    runtime = memory.manager()
    with memory.restore().hold(NOW):
        runtime.apply_documents([document("other", "https://other:8200")], [])
        seen, version = asyncio.run(runtime.observe(UID))
        assert asyncio.run(runtime.save(UID, version, seen.status, seen.lock))
        runtime.poll()
        assert UID in runtime.managed_uids()
    wait_until(
        "it to go", lambda: runtime.poll() is not None and UID not in runtime.managed_uids(), seconds=5
    )


def test_a_manager_in_another_state_directory_does_not_block_a_restore(
    memory: Memory, tmp_path: Path
) -> None:
    memory.lock(BACKUP)
    memory.close()
    held = lock_state_directory(tmp_path / "other")
    assert memory.restore().check() == 1
    os.close(held)


def test_a_restore_is_refused_if_the_clusters_runs_cannot_be_listed(memory: Memory) -> None:
    """A backup may be running. A link to a name that is too long stops root, too."""
    runs = memory.state / "runs" / cluster_folder_name(UID)
    runs.parent.mkdir(exist_ok=True)
    runs.symlink_to("x" * 300)
    with pytest.raises(ConfigurationError, match="too long"), memory.restore().hold(NOW):
        raise AssertionError
    assert memory.row().lock is None
