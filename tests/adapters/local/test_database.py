"""The database of `serve`: one manager at a time, crash safety, schema versions, and its tables."""

import asyncio
import fcntl
import os
import sqlite3
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest
from msgspec.structs import replace

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import DATABASE_FILE, SCHEMA_VERSION, Database
from bao_backup.adapters.local.events import MAX_EVENTS, EventRow, EventTable
from bao_backup.adapters.local.locks import is_manager_running, lock_state_directory
from bao_backup.adapters.local.requests import MAX_COMPLETED_REQUESTS, TriggerRequests
from bao_backup.adapters.local.run_folder import RunFolder
from bao_backup.adapters.local.runs import RunTable
from bao_backup.core.catalog.backups import Trigger
from bao_backup.core.documents.status import Attempt, BackupStatus
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import AnotherManagerError, ConfigurationError
from bao_backup.core.run.outcome import Outcome, Result, RetentionOutcome

NOW = datetime(2026, 11, 22, 2, 0, 5, tzinfo=UTC)
UID = "default/bao"
NAME = "backup-bao-20261122-020000"
WELL = Result(
    outcome=Outcome.SUCCEEDED,
    reason="BackupSucceeded",
    message="done",
    exit_code=0,
    started=NOW,
    finished=NOW,
    retention=RetentionOutcome(kept=1, dropped=("a", "b")),
)

WRITE_UNTIL_KILLED = """
import sys
from pathlib import Path
from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import Database
from bao_backup.core.documents.status import BackupStatus
clusters = ClusterTable(Database(Path(sys.argv[1])))
clusters.put_document("default/bao", "default", "bao", "{}")
for number in range(1, 1_000_000):
    row = clusters.get("default/bao")
    status = BackupStatus(consecutive_failures=number, last_failure_message="x" * 5000 + str(number))
    assert clusters.save("default/bao", row.version, status, None)
    print(number, flush=True)
"""


@pytest.fixture
def database(tmp_path: Path) -> Iterator[Database]:
    """A database that holds one cluster."""
    with closing(Database(tmp_path / DATABASE_FILE)) as opened:
        ClusterTable(opened).put_document(UID, "default", "bao", "{}")
        yield opened


def test_a_new_database_has_wal_mode_full_sync_and_the_current_schema(database: Database) -> None:
    assert database.fetch_all("PRAGMA journal_mode") == [("wal",)]
    assert database.fetch_all("PRAGMA synchronous") == [(2,)]
    assert database.fetch_all("PRAGMA user_version") == [(SCHEMA_VERSION,)]


def test_four_threads_can_open_a_new_database_at_once(tmp_path: Path) -> None:
    """This matters because a command may ask for the status while the first manager is starting."""
    together = threading.Barrier(4)

    def open_new(file: Path) -> None:
        together.wait()
        Database(file).close()

    with ThreadPoolExecutor(4) as pool:
        for number in range(100):
            list(pool.map(open_new, [tmp_path / str(number)] * 4))


def test_a_database_with_a_newer_schema_is_refused_and_left_unchanged(tmp_path: Path) -> None:
    file = tmp_path / DATABASE_FILE
    Database(file).close()
    with closing(sqlite3.connect(file)) as connection:
        connection.execute(f"PRAGMA user_version = {SCHEMA_VERSION + 1}")
    before = file.read_bytes()
    with pytest.raises(ConfigurationError) as caught:
        Database(file)
    assert f"the schema version is {SCHEMA_VERSION + 1}" in caught.value.message
    assert "newer" in caught.value.hint
    assert file.read_bytes() == before


@pytest.mark.parametrize(
    "content", [b"no database at all, but long enough to be taken for one" * 50, b"short"]
)
def test_a_file_that_is_no_database_is_refused_with_a_hint_and_left_unchanged(
    tmp_path: Path, content: bytes
) -> None:
    file = tmp_path / DATABASE_FILE
    file.write_bytes(content)
    with pytest.raises(ConfigurationError) as caught:
        Database(file)
    assert "move the file aside" in caught.value.hint
    assert file.read_bytes() == content


def test_killing_a_writer_loses_no_committed_change(tmp_path: Path) -> None:
    """A process that keeps saving a cluster's status to the manager's database is killed with SIGKILL."""
    file = tmp_path / DATABASE_FILE
    for lines in (1, 3, 10):
        writer = subprocess.Popen(
            [sys.executable, "-c", WRITE_UNTIL_KILLED, str(file)], stdout=subprocess.PIPE
        )
        assert writer.stdout is not None
        committed = [int(writer.stdout.readline()) for _ in range(lines)]
        writer.kill()
        committed += [int(line) for line in writer.communicate()[0].splitlines()]
        with closing(Database(file)) as database:
            row = ClusterTable(database).get(UID)
            assert database.fetch_all("PRAGMA integrity_check") == [("ok",)]
        assert row is not None
        assert row.status.consecutive_failures - committed[-1] in {0, 1}
        assert row.status.last_failure_message.endswith(f"x{row.status.consecutive_failures}")


def test_a_write_to_a_full_disk_fails_cleanly_and_succeeds_once_there_is_space(database: Database) -> None:
    """A page limit on the manager's SQLite database simulates the full disk.

    The failed write changes nothing.
    """
    clusters = ClusterTable(database)
    pages = database.fetch_all("PRAGMA page_count")[0][0]
    database.fetch_all(f"PRAGMA max_page_count = {pages}")
    large = BackupStatus(last_failure_message="x" * 100_000)
    for _ in range(2):
        with pytest.raises(InternalError) as caught:
            clusters.save(UID, 1, large, None)
        assert "full" in caught.value.why
        assert "disk" in caught.value.hint
    row = clusters.get(UID)
    assert row is not None
    assert (row.status, row.version) == (BackupStatus(), 1)
    database.fetch_all("PRAGMA max_page_count = 1000000")
    assert clusters.save(UID, 1, large, None)


def test_an_interrupted_transaction_is_rolled_back_and_the_next_write_succeeds(database: Database) -> None:
    def break_off() -> None:
        with database.transaction():
            database.execute("DELETE FROM cluster")
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        break_off()
    clusters = ClusterTable(database)
    assert clusters.get(UID) is not None
    assert clusters.save(UID, 1, BackupStatus(), None)


def test_a_second_manager_is_refused_while_the_first_holds_the_state_directory(tmp_path: Path) -> None:
    """The first manager may be in the same process or in another."""
    folder = tmp_path / "state"
    assert not is_manager_running(folder)
    code = (
        "import sys; from pathlib import Path; "
        "from bao_backup.adapters.local.locks import lock_state_directory;"
    )
    code += "lock_state_directory(Path(sys.argv[1])); print('held', flush=True); sys.stdin.read()"
    other = subprocess.Popen(
        [sys.executable, "-c", code, str(folder)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert other.stdout is not None
    assert other.stdout.readline() == b"held\n"
    assert is_manager_running(folder)
    with pytest.raises(AnotherManagerError):
        lock_state_directory(folder)
    other.kill()
    other.communicate()
    assert not is_manager_running(folder)
    lock_state_directory(folder)
    assert is_manager_running(folder)
    with pytest.raises(AnotherManagerError):
        lock_state_directory(folder)


def test_checking_for_a_running_manager_does_not_keep_one_from_starting(tmp_path: Path) -> None:
    async def look_and_hold() -> None:
        looking = [
            asyncio.to_thread(lambda: [is_manager_running(tmp_path) for _ in range(300)]) for _ in range(3)
        ]
        looks = asyncio.gather(*looking)
        await asyncio.to_thread(lock_state_directory, tmp_path)
        await looks

    (tmp_path / "manager.lock").touch()
    asyncio.run(look_and_hold())


def test_claiming_a_run_succeeds_despite_a_brief_liveness_check(tmp_path: Path) -> None:
    """Checking whether a run has a process locks its claim file for a moment."""
    folder = RunFolder(tmp_path / "run")
    claim = folder.claim()
    assert claim is not None
    assert folder.claim() is None
    os.close(claim)
    looking = os.open(tmp_path / "run" / "claim", os.O_RDWR)
    fcntl.flock(looking, fcntl.LOCK_EX)

    def done_looking(_frame, event, called):
        if (event, called) == ("c_call", time.sleep):  # claim() sleeps; a timer might fire too late
            fcntl.flock(looking, fcntl.LOCK_UN)

    sys.setprofile(done_looking)
    try:
        claim = folder.claim()
    finally:
        sys.setprofile(None)
        os.close(looking)
    assert claim is not None
    os.close(claim)


# --- contents of the tables --------------------------------------------------------------------


def test_a_run_recorded_twice_is_counted_once_and_the_history_is_limited(database: Database) -> None:
    """The manager's database keeps two finished runs here, so a third one evicts the oldest."""
    runs, clusters = RunTable(database), ClusterTable(database)
    for number in range(4):
        runs.add(UID, f"{NAME}-r{number}", NOW, 60)
    assert runs.move_to_history(UID, f"{NAME}-r0", WELL, history_limit=2) == []
    assert runs.move_to_history(UID, f"{NAME}-r0", WELL, history_limit=2) == []
    assert runs.move_to_history(UID, f"{NAME}-r1", WELL, history_limit=2) == []
    assert runs.move_to_history(UID, f"{NAME}-r2", WELL, history_limit=2) == [f"{NAME}-r0"]
    row = clusters.get(UID)
    assert row is not None
    assert (row.succeeded, row.failed, row.dropped) == (3, 0, 6)
    assert [run.name for run in runs.list_open(UID)] == [f"{NAME}-r3"]
    assert runs.add(UID, f"{NAME}-r2", NOW, 60) is None


def test_the_count_of_deleted_backups_includes_those_that_a_result_does_not_list(database: Database) -> None:
    """A run's result has room for the names of only a few backups that retention has deleted."""
    runs = RunTable(database)
    runs.add(UID, NAME, NOW, 10.0)
    retention = RetentionOutcome(kept=1, dropped=("a", "b"), more_dropped=40)
    runs.move_to_history(UID, NAME, replace(WELL, retention=retention), 3)
    row = ClusterTable(database).get(UID)
    assert row is not None
    assert row.dropped == 42


def test_two_trigger_requests_queue_in_order_and_only_the_first_gets_its_result(database: Database) -> None:
    """Two manual backups are requested in the manager's database, and a run finishes for the first."""
    requests, runs, clusters = TriggerRequests(database), RunTable(database), ClusterTable(database)
    first, second = requests.submit(UID), requests.submit(UID)
    assert requests.oldest_pending(UID) == first
    assert requests.pending_uids() == {UID}
    accepted = BackupStatus(
        accepted_trigger=first,
        attempt=Attempt(name=NAME, key="a.snap", slot=NOW, trigger=Trigger.MANUAL, accepted=NOW),
    )
    assert clusters.save(UID, 1, accepted, None)
    requests.clear(UID, first)
    assert requests.oldest_pending(UID) == second
    runs.add(UID, NAME, NOW, 60)
    runs.move_to_history(UID, NAME, WELL, history_limit=0)
    one, other = requests.get(UID, first), requests.get(UID, second)
    assert one is not None
    assert (one.run, one.result) == (NAME, WELL)
    assert other is not None
    assert (other.run, other.result) == ("", None)
    assert requests.get(UID, "request-99") is None


def test_a_trigger_request_for_a_just_removed_cluster_is_not_queued(
    database: Database, tmp_path: Path
) -> None:
    """No manager would ever process the request."""
    with closing(Database(tmp_path / DATABASE_FILE)) as manager:
        assert ClusterTable(database).get(UID) is not None
        ClusterTable(manager).set_configured([])
    requests = TriggerRequests(database)
    assert requests.submit(UID) == ""
    assert (requests.oldest_pending(UID), requests.pending_uids()) == ("", set())


def test_old_events_and_completed_requests_are_deleted_but_a_pending_one_is_kept(database: Database) -> None:
    events, requests = EventTable(database), TriggerRequests(database)
    for number in range(MAX_EVENTS + 50):
        events.add(UID, EventRow(str(number), "BackupStarted", "it began", False))
    assert [int(event.time) for event in events.newest(UID, 1000)] == list(range(50, MAX_EVENTS + 50))
    waiting = requests.submit(UID)
    done = [requests.submit(UID) for _ in range(MAX_COMPLETED_REQUESTS + 20)]
    database.execute("UPDATE request SET cleared = 1, result = '{}' WHERE id != 1")
    requests.submit(UID)
    assert requests.get(UID, done[0]) is None
    assert requests.get(UID, done[-1]) is not None
    assert requests.oldest_pending(UID) == waiting


def test_a_damaged_page_fails_a_later_read_with_the_hint_to_move_the_file_aside(tmp_path: Path) -> None:
    """The file is the manager's database. SQLite notices the damage only when it reads that page."""
    file = tmp_path / DATABASE_FILE
    with closing(Database(file)) as database, database.transaction():
        for number in range(200):
            database.execute("INSERT INTO complaint VALUES (?)", (f"{number}" * 300,))
    size = file.stat().st_size
    with file.open("r+b") as opened:
        opened.seek(size // 2)
        opened.write(b"\xff" * (size // 4))
    with closing(Database(file)) as database, pytest.raises(InternalError) as caught:
        database.file_problems()
    assert "move the file aside" in caught.value.hint


def test_a_zero_byte_database_is_flagged_as_emptied_but_a_new_one_is_not(tmp_path: Path) -> None:
    """An empty file is not a new installation: something has emptied it."""
    file = tmp_path / DATABASE_FILE
    with closing(Database(file)) as database:
        assert not database.was_empty
    for suffix in ("-wal", "-shm"):
        file.with_name(file.name + suffix).unlink(missing_ok=True)
    file.write_bytes(b"")
    with closing(Database(file)) as database:
        assert database.was_empty
        assert database.file_problems() == ()


def test_is_writable_is_false_on_a_full_disk_and_true_again_with_space(tmp_path: Path) -> None:
    """The test limits the page count of the manager's database, which SQLite reports as a full disk."""
    with closing(Database(tmp_path / DATABASE_FILE)) as database:
        assert database.is_writable()
        database.execute("PRAGMA max_page_count = 1")
        with pytest.raises(InternalError) as caught:
            database.set_file_problems(("long " * 10_000,))
        assert "space" in caught.value.hint
        assert not database.is_writable()
        database.execute("PRAGMA max_page_count = 100000")
        assert database.is_writable()
        assert database.fetch_all("SELECT * FROM event") == []
