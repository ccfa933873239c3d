"""The state.db of an earlier `serve`: other commands use it as it is, and only `serve` migrates it."""

import json
import sqlite3
from contextlib import closing
from datetime import UTC, datetime

import pytest
from tests.cli.world import start
from tests.harness.process import wait_until
from tests.upgrades.releases import RELEASES, having, listed, lost, unpack

from bao_backup.adapters.local.clusters import ClusterTable
from bao_backup.adapters.local.database import Access, Database
from bao_backup.adapters.local.locks import lock_state_directory
from bao_backup.adapters.local.migrations import SCHEMA_VERSION
from bao_backup.adapters.local.restore_lock import RestoreLocks, RestoreTarget
from bao_backup.core.errors.base import InternalError
from bao_backup.core.errors.configuration import ConfigurationError

every_state = pytest.mark.parametrize("commit", having("state.db"))
#: The commits that wrote the two layouts of schema version 1.
FIRST, LATER = "0d356362", "7cf52847"


def query(file, statement):
    """Return the rows of a query, read with plain SQLite and without creating files beside the database."""
    options = "mode=ro" if file.with_name(f"{file.name}-wal").exists() else "immutable=1"
    with closing(sqlite3.connect(f"{file.as_uri()}?{options}", uri=True)) as connection:
        return connection.execute(statement).fetchall()


def version_of(file):
    """Return the database's schema version."""
    return query(file, "PRAGMA user_version")[0][0]


def rows_of(file):
    """Return the values of every column, by "table.column"."""
    columns = (each for each in layout_of(file) if each[1])
    return {f"{table}.{name}": query(file, f"SELECT {name} FROM {table}") for table, name in columns}


def layout_of(file):
    """Return the columns of all tables, and the indexes."""
    return set(
        query(file, "SELECT s.name, c.name FROM sqlite_schema s LEFT JOIN pragma_table_info(s.name) c")
    )


@pytest.fixture
def file(world, commit):
    """Unpack the commit's state.db where commands look for it, and return its path."""
    unpack(commit, world)
    return world.folder / "state" / "state.db"


def test_every_earlier_schema_version_has_a_recorded_state_db():
    """Before adding a migration, run `python -m tests.upgrades.record COMMIT`."""
    recorded = {version_of(RELEASES / commit / "state.db") for commit in having("state.db")}
    assert recorded >= set(range(1, SCHEMA_VERSION))


@every_state
def test_status_on_an_old_state_db_shows_all_recorded_fields_and_does_not_modify_it(command, commit, file):
    """The older manager may still be running, and must be able to start again.

    Findings depend on the current time, so only their codes are compared.
    """
    before = file.read_bytes()
    shown = command("status", "--output", "json", config=None).json
    written = json.loads((RELEASES / commit / "status.json").read_text())
    # Findings depend on the current time, and the recorded backups are overdue by now.
    for then, now in [(written, shown), *zip(written["clusters"], shown["clusters"], strict=True)]:
        assert {finding["code"] for finding in then.pop("findings", ())} <= {
            finding["code"] for finding in now["findings"]
        }
    assert lost(written, shown) == []
    assert file.read_bytes() == before
    with closing(Database(file, Access.READ)) as database, pytest.raises(InternalError, match="readonly"):
        database.set_file_problems(("written",))


@pytest.mark.parametrize("commit", [LATER])
def test_a_trigger_and_a_restore_lock_are_written_to_an_old_db_without_migrating_it(command, file, request):
    """The state directory is locked, as if by an older manager that must still be able to read them.

    The schema version and the cluster's status stay the same.
    """
    held = open(lock_state_directory(file.parent), "rb")  # noqa: SIM115 - closed after the test
    request.addfinalizer(held.close)
    status = query(file, "SELECT status FROM cluster")
    assert command("trigger", "prod", "--output", "json", config=None).json == {"request": "request-2"}
    assert query(file, "SELECT count(*) FROM request WHERE cleared = 0") == [(1,)]
    with RestoreLocks(file.parent, RestoreTarget("default", "prod", (), match_by_name=True)).hold(
        datetime.now(UTC)
    ):
        assert "Restore" in query(file, "SELECT lock FROM cluster")[0][0]
    assert query(file, "SELECT status FROM cluster") == status
    assert version_of(file) == 1


@pytest.mark.parametrize("commit", [FIRST])
def test_trigger_on_the_oldest_db_layout_is_refused_with_a_hint_to_upgrade_serve(command, file):
    """That layout has no place to store the result of a request."""
    before = file.read_bytes()
    assert "start serve from this version" in command("trigger", "prod", config=None).error_line
    assert file.read_bytes() == before


@pytest.mark.parametrize("commit", [FIRST])
def test_an_oldest_layout_db_stamped_as_version_2_is_repaired_when_opened(file):
    """Version 0.1.0 left such a half-migrated database, and could not use it."""
    with closing(sqlite3.connect(file)) as connection:
        connection.executescript("CREATE TABLE secret (value TEXT NOT NULL); PRAGMA user_version = 2")
    with closing(Database(file)) as database:
        assert [row.name for row in ClusterTable(database).list_present()] == ["prod"]


def test_status_on_an_emptied_state_db_shows_no_clusters_and_leaves_it_empty(command, world):
    """The manager reports the loss of the state, so it must still find the empty file."""
    file = world.folder / "state" / "state.db"
    file.parent.mkdir()
    file.touch()
    assert command("status", "--output", "json", config=None).json["clusters"] == []
    assert file.read_bytes() == b""


@every_state
def test_a_migration_keeps_every_row_and_saves_a_copy_of_the_old_database(file):
    """The copy includes changes that were still only in the WAL. An up-to-date database is not copied."""
    with closing(sqlite3.connect(file, isolation_level=None)) as other:
        other.execute("UPDATE event SET message = 'not checkpointed'")
        version, before = version_of(file), rows_of(file)
        Database(file).close()
    assert version_of(file) == SCHEMA_VERSION
    after = rows_of(file)
    assert lost(before, after) == []
    Database(file.with_name("new.db")).close()
    assert layout_of(file) == layout_of(file.with_name("new.db"))
    copies = [(each.name, version_of(each), rows_of(each)) for each in file.parent.glob("state.db.v*")]
    assert copies == ([(f"state.db.v{version}", version, before)] if version < SCHEMA_VERSION else [])


@pytest.mark.parametrize("commit", [FIRST])
def test_a_migration_is_refused_while_the_copy_of_the_old_db_cannot_be_written(file):
    """The next start migrates the database once the obstacle is gone."""
    obstacle = file.with_name("state.db.v1")
    obstacle.mkdir()
    with pytest.raises(ConfigurationError, match="before migrating it"):
        Database(file)
    assert version_of(file) == 1
    assert not list(file.parent.glob("*.partial"))
    obstacle.rmdir()
    Database(file).close()
    assert (version_of(file), version_of(obstacle)) == (SCHEMA_VERSION, 1)


@pytest.mark.thorough
@pytest.mark.usefixtures("server")
@pytest.mark.parametrize("commit", [FIRST])
def test_serve_migrates_the_oldest_state_db_and_continues_taking_backups(command, world, commit, file):
    """It logs the path of the old database's copy, keeps counting backups, and keeps the earlier ones."""
    log = world.folder / "log"
    options = ("--config", str(world.config), "--state", str(file.parent), "--listen", "127.0.0.1:0")
    with log.open("w") as out, start("serve", *options, stdout=out, stderr=out) as manager:
        try:
            wait_until("the manager", lambda: "managing 1 cluster" in log.read_text(), seconds=120, log=log)
            made = command("trigger", "prod", "--wait", "--output", "json", config=None)
            world.set_token("token-of-nobody")
            failed = command("trigger", "prod", "--wait", "--output", "json", config=None)
        finally:
            manager.terminate()
    assert (made.code, made.json["outcome"]) == (0, "Succeeded"), made.err
    assert (failed.code, failed.json["exitCode"], failed.json["reason"]) == (2, 2, "TokenUnknown")
    assert f"{file}.v1" in log.read_text()
    (cluster,) = command("status", "--output", "json", config=None).json["clusters"]
    assert cluster["status"]["backup"]["successfulBackups"] > 1
    assert world.files() >= {made.json["key"], *(each["key"] for each in listed(commit))}
