"""Many clusters at once, documents that are removed during a run, idling, and a full disk."""

import asyncio
import os
import resource
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.flows.site import Time
from tests.harness.process import is_asleep
from tests.managers.site import UID, Site

from bao_backup.adapters.devserver import DevelopmentServer
from bao_backup.adapters.local.clusters import ClusterState
from bao_backup.adapters.local.runtime import LocalRuntime
from bao_backup.adapters.system import SystemClock
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.flows.manager.reconcile import reconcile
from bao_backup.ports import Clock

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("forked_runs")]


def processes_of(site: Site) -> int:
    """Count the running executors that write their result under the site's state directory."""
    mark = f"BACKUP_RESULT_PATH={site.state}".encode()
    found = 0
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            found += mark in (entry / "environ").read_bytes()
        except OSError:
            continue  # the process has just exited, or belongs to another user
    return found


@pytest.mark.skipif(sys.platform != "linux", reason="counts processes in /proc")
def test_thirty_due_clusters_each_get_one_backup_with_at_most_three_runs_at_once(site: Site) -> None:
    names = [f"bao-{number:02}" for number in range(30)]
    for name in names:
        site.let_a_slot_be_due(name)
    site.configure(*(site.document(name) for name in names))
    most = 0

    def all_done() -> bool:
        nonlocal most
        most = max(most, processes_of(site))
        return all(site.backups(name) for name in names)

    with site.start(most_runs=3):
        site.until("all to be done", all_done, seconds=120)
        for name in names:
            site.until_settled(name)
    assert 1 < most <= 3
    assert site.streams() == len(names)
    for name in names:
        row = site.row(name)
        assert row is not None
        assert len(site.backups(name)) == 1
        assert (row.succeeded, row.failed, row.lock) == (1, 0, None)
        assert row.status.waiting is None


def test_runs_that_survive_a_killed_manager_count_towards_the_new_managers_run_limit(
    site: Site, server: DevelopmentServer
) -> None:
    server.rate = 1
    names = ("a", "b", "c")
    for name in names:
        site.let_a_slot_be_due(name)
    site.configure(*(site.document(name) for name in names))
    with site.start(most_runs=1) as first:
        site.until("a stream", site.streams)
        first.kill()
    with site.start(most_runs=1):
        site.until(
            "two to be told that there is no room",
            lambda: sum(bool(site.status(name).waiting) for name in names) == 2,
        )
        assert len(site.run_pids()) == 1
        server.rate = 0
        for name in names:
            site.until_settled(name)
    assert site.streams() == 3


def test_a_backup_finishes_and_is_counted_when_its_document_is_removed_mid_run(
    site: Site, server: DevelopmentServer
) -> None:
    """The cluster is in the state `LEAVING` until the run has finished, and then `GONE`."""
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start():
        site.until("the stream", site.streams)
        site.configure(file="clusters.yaml")
        site.until("it leaves", lambda: (row := site.row()) and row.state is ClusterState.LEAVING)
        server.rate = 0
        site.until("it is gone", lambda: (row := site.row()) and row.state is ClusterState.GONE)
    assert site.status().successful_backups == 1
    assert len(site.backups()) == 1
    row = site.row()
    assert row is not None
    assert (row.succeeded, row.lock) == (1, None)


def test_a_running_backup_is_counted_if_its_document_is_removed_during_a_restart(
    site: Site, server: DevelopmentServer
) -> None:
    server.rate = 1
    site.let_a_slot_be_due()
    site.configure(site.document())
    with site.start() as first:
        site.until("the stream", site.streams)
        first.kill()
    site.configure(file="clusters.yaml")
    with site.start():
        site.until("it leaves", lambda: (row := site.row()) and row.state is ClusterState.LEAVING)
        server.rate = 0
        site.until("it is gone", lambda: (row := site.row()) and row.state is ClusterState.GONE)
    assert site.status().successful_backups == 1


def test_an_idle_manager_writes_no_state_and_uses_almost_no_cpu(site: Site) -> None:
    site.configure(*(site.document(f"bao-{number}") for number in range(20)))
    with site.start() as manager:
        site.until(
            "all to be seen", lambda: all(site.status(f"bao-{n}").next_scheduled_backup for n in range(20))
        )
        looks = []

        def has_settled() -> bool:
            # Count samples rather than seconds: a manager that is waiting for a CPU has not settled.
            if is_asleep(manager.pid):
                looks.append(written_files(site))
            return len(looks) >= 50 and all(look == looks[-1] for look in looks[-50:])

        site.until("the first round to end", has_settled)
        before = cpu_seconds(manager.pid)
        time.sleep(4)
        used = cpu_seconds(manager.pid) - before
        assert written_files(site) == looks[-1]
    assert used < 0.4


def written_files(site: Site) -> dict[Path, tuple[int, int]]:
    """Return the mtime and size of each state file, except SQLite's `-shm` file, which readers also write."""
    files = {path: path.stat() for path in site.state.rglob("*") if not path.name.endswith("-shm")}
    return {path: (stat.st_mtime_ns, stat.st_size) for path, stat in files.items()}


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def test_the_end_of_a_scrub_wakes_the_cluster_that_has_waited_longest(site: Site) -> None:
    """A cluster whose next scrub is due overtakes nobody, and a paused one gives up its place."""
    clock = Time()
    runtime = site.runtime(clock)
    documents = [site.document(name, scrub={"schedule": "* * * * *"}) for name in "abcd"]
    runtime.apply_documents(documents, [])
    a, b, c, d = sorted(runtime.documents.entries, key=lambda uid: runtime.documents.entries[uid].name)

    def reconcile_all(*uids: str) -> set[str]:
        """Return those of the clusters that have an active scrub afterwards."""
        for uid in uids:
            asyncio.run(reconcile(runtime, clock, uid))
        statuses = {uid: asyncio.run(runtime.observe(uid))[0].status for uid in uids}
        return {uid for uid, status in statuses.items() if status.scrub and status.scrub.active}

    def end_scrub() -> set[str]:
        """Return the clusters that the end of the active scrub wakes."""
        site.until(
            "the scrub's end", lambda: not any(map(runtime.executors.is_running, runtime.runs.list_open()))
        )
        clock.pass_(60)
        return runtime.poll()

    reconcile_all(a, b, c, d)
    clock.pass_(60)
    assert reconcile_all(a, d, c, b) == {a}
    documents[3]["spec"]["paused"] = True
    runtime.apply_documents(documents, [])
    reconcile_all(d)
    assert end_scrub() == {a, c}
    assert reconcile_all(a, b, c) == {c}
    assert end_scrub() == {c, b}
    runtime.close()


# --- trouble with the state folder -------------------------------------------------------------


@pytest.fixture
def runtime(site: Site) -> Iterator[LocalRuntime]:
    """The runtime of a manager with one cluster, whose runs cannot succeed."""
    opened = site.runtime()
    opened.apply_documents([site.document()], [])
    yield opened
    opened.close()


def look(runtime: LocalRuntime, clock: Clock | None = None) -> BaoBackupError | None:
    """Reconcile the cluster once, and return the error if there is one."""
    try:
        asyncio.run(reconcile(runtime, clock or SystemClock(), UID))
    except BaoBackupError as error:
        return error
    return None


@contextmanager
def full_disk(runtime: LocalRuntime) -> Iterator[None]:
    """Simulate a full disk: no file of this process may grow beyond the current size of the state's WAL."""
    size = runtime.database.file.with_name(f"{runtime.database.file.name}-wal").stat().st_size
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def test_a_request_starts_no_run_on_a_full_disk_and_is_served_once_there_is_space(
    site: Site, runtime: LocalRuntime
) -> None:
    """While the disk is full, each reconcile fails because the status cannot be written."""
    assert look(runtime) is None
    request = runtime.requests.submit(UID)
    with full_disk(runtime):
        for _ in range(3):
            error = look(runtime)
            assert error is not None
            assert error.reason == "InternalError"
            assert "disk" in error.hint
    assert site.run_logs() == []
    assert runtime.requests.oldest_pending(UID) == request
    assert look(runtime) is None
    observed, _ = asyncio.run(runtime.observe(UID))
    assert observed.status.last_handled_manual_trigger == request
    assert len(site.run_logs()) == 1
    site.until("the run's end", lambda: not runtime.executors.is_running(*runtime.runs.list_open()))


def test_slots_that_pass_on_a_full_disk_count_as_missed_once_there_is_space(site: Site) -> None:
    """Three slots pass while nothing can be written. The fourth slot then gets a run."""
    clock = Time()
    runtime = site.runtime(clock)
    runtime.apply_documents([site.document(schedule="30 * * * *")], [])
    assert look(runtime, clock) is None
    with full_disk(runtime):
        for _ in range(3):
            clock.pass_(3600)
            assert look(runtime, clock) is not None
    clock.pass_(3600)
    assert look(runtime, clock) is None
    observed, _ = asyncio.run(runtime.observe(UID))
    assert observed.status.consecutive_failures == 3
    assert observed.status.last_failure_reason == "SlotMissed"
    assert len(site.run_logs()) == 1
    site.until("the run's end", lambda: not runtime.executors.is_running(*runtime.runs.list_open()))
    runtime.close()
