"""The embedded manager's database: a single crash-safe SQLite file in WAL mode.

Every write is a transaction that is durable once it returns. Other processes (`trigger`, `status`) open the
same file, but never migrate it. The tables are defined in `migrations.py`.
"""

import os
import shutil
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from enum import StrEnum
from pathlib import Path
from typing import Any

import msgspec

from bao_backup.adapters.local.locks import get_inode
from bao_backup.adapters.local.migrations import INCOMPLETE_SCHEMA_QUERY, SCHEMA_VERSION, migration_statements
from bao_backup.core.errors.base import BaoBackupError, InternalError
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.host.ownership import (
    check_symlink_owner,
    describe_foreign_owner,
    describe_os_error,
    open_file,
)
from bao_backup.host.paths import is_file

#: The file's name in the state folder.
DATABASE_FILE = "state.db"
#: With less free space no run can start, since its folder, log and status need some.
MIN_FREE_BYTES = 1 << 20
#: The size of a test write that shows whether the disk has space again.
PROBE_BYTES = 1 << 16
#: How long to wait for another writer.
BUSY_TIMEOUT_SECONDS = 10.0
_MOVE_ASIDE_HINT = (
    "move the file aside (keep the runs folder) and start the manager again: the backups are not affected, "
    "and the status is rebuilt"
)


class Access(StrEnum):
    """What a process may do with the file. The values are SQLite's modes."""

    #: Create and migrate the file. Only for the manager, which holds the state directory's lock.
    MANAGE = "rwc"
    #: Add a request or a lock.
    WRITE = "rw"
    READ = "ro"


class Database:
    """A connection to the state database, for use by one thread.

    Attributes:
        was_empty: whether the file existed but was empty, so that the manager's previous status is lost.
        pre_migration_copy: the copy that this process took before migrating the file; None if it did not.
        write_error: the error of the last write; None if it succeeded.
        displaced_error: why the open file is no longer at its path. While set, every write raises it.

    Raises ConfigurationError if the file cannot be opened, or a newer version of this program wrote it.
    """

    def __init__(self, file: Path, access: Access = Access.MANAGE) -> None:
        self.file = file
        self.was_empty = is_file(file) and file.stat().st_size == 0
        self.pre_migration_copy: Path | None = None
        self.write_error: InternalError | None = None
        self.displaced_error: InternalError | None = None
        try:
            self._connection = _connect(file, access)
        except (OSError, sqlite3.Error) as error:
            raise _open_error(file, error) from error
        try:
            if access is Access.MANAGE:
                self._enable_wal()
            self._connection.execute("PRAGMA synchronous = FULL")
            if access is Access.MANAGE:
                self._migrate()
            else:
                self._open_without_migrating(access)
        except BaseException as error:
            self._connection.close()
            if isinstance(error, sqlite3.Error | InternalError):
                raise _open_error(file, error) from error
            raise
        self._inodes = self._current_inodes() if access is Access.MANAGE else ()

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def is_in_place(self) -> bool:
        """Return whether the path still refers to the open file. SQLite keeps writing to a deleted one."""
        return self._current_inodes() == self._inodes

    def recreate_file(self) -> None:
        """Recreate the deleted file from the open connection, and reconnect. Raises ConfigurationError."""
        doing = f"recreate {self.file}"
        if self._current_inodes()[0] not in {0, self._inodes[0]}:
            raise ConfigurationError(doing, "another file has replaced it")
        try:
            _copy_database(self._connection, self.file)
            self._connection.close()
            self._connection = _connect(self.file, Access.MANAGE)
            self._enable_wal()
            self._connection.execute("PRAGMA synchronous = FULL")
            self._connection.execute("SELECT 1 FROM secret").close()  # creates the WAL
        except (OSError, sqlite3.Error) as error:
            raise ConfigurationError(doing, _describe_error(error)) from error
        self._inodes = self._current_inodes()

    def _current_inodes(self) -> tuple[int, ...]:
        """Return the inode numbers of the file and its WAL; 0 for a missing one."""
        return get_inode(self.file), get_inode(Path(f"{self.file}-wal"))

    def _enable_wal(self) -> None:
        """Switch to WAL mode, so that a writer does not block readers.

        Retries while the file is busy, because SQLite does not wait here if two processes open a new file
        concurrently.
        """
        deadline = time.monotonic() + BUSY_TIMEOUT_SECONDS
        while True:
            try:
                self._connection.execute("PRAGMA journal_mode = WAL")
            except sqlite3.OperationalError as error:
                if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or time.monotonic() > deadline:
                    raise
                time.sleep(0.02)
            else:
                return

    def _migrate(self) -> None:
        if not self._pending_migration():
            return
        with self.transaction():
            # Read again under the write lock, so that the copy misses nothing.
            version = self._schema_version()
            migration = self._pending_migration()
            if version and migration:
                self.pre_migration_copy = self.file.with_name(f"{self.file.name}.v{version}")
                _copy_before_migration(self.file, self.pre_migration_copy)
            for statement in migration:
                self.execute(statement)

    def _open_without_migrating(self, access: Access) -> None:
        """Make a file with an older schema usable without migrating it on disk.

        With `Access.READ`, the connection is replaced by a migrated, read-only copy in memory. The same
        happens with `Access.WRITE` if no manager has initialised the file, since it then has no clusters to
        write to. Otherwise the file is used as it is, and ConfigurationError is raised if its schema is
        incomplete.
        """
        if (access is Access.READ and self._pending_migration()) or self._schema_version() == 0:
            with closing(self._connection) as on_disk:
                self._connection = sqlite3.connect(":memory:", isolation_level=None)
                on_disk.backup(self._connection)
            for statement in self._pending_migration():
                self.execute(statement)
            self._connection.execute("PRAGMA query_only = ON")
        elif self.fetch_all(INCOMPLETE_SCHEMA_QUERY):
            raise ConfigurationError(
                f"write the manager's state {self.file}",
                "the state was written by an older manager, and this command needs a newer schema",
                hint="start serve from this version, which migrates the state",
            )

    def _pending_migration(self) -> list[str]:
        return migration_statements(
            self._schema_version(), incomplete=bool(self.fetch_all(INCOMPLETE_SCHEMA_QUERY))
        )

    def _schema_version(self) -> int:
        """Return the file's schema version. Raise ConfigurationError if it is newer than supported."""
        version: int = self.fetch_all("PRAGMA user_version")[0][0]
        if version > SCHEMA_VERSION:
            raise ConfigurationError(
                f"open the manager's state {self.file}",
                f"the schema version is {version}, but this bao-backup supports only up to {SCHEMA_VERSION}",
                hint=(
                    "use the version of bao-backup that wrote the file, or a newer one; to downgrade, stop "
                    f"the manager and replace the file with its copy {self.file.name}.v{SCHEMA_VERSION}"
                ),
            )
        return version

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run the block in a write transaction, which is rolled back on an error."""
        try:
            self.execute("BEGIN IMMEDIATE")
            yield
            self.execute("COMMIT")
            self.write_error = None
        finally:
            if self._connection.in_transaction:
                self._connection.execute("ROLLBACK")

    def execute(self, statement: str, values: tuple[Any, ...] = ()) -> sqlite3.Cursor:
        """Execute a write statement. A failure is raised as InternalError, and kept in `write_error`."""
        if self.displaced_error is not None:
            self.write_error = self.displaced_error
            raise self.displaced_error.with_traceback(None)
        try:
            return self._connection.execute(statement, values)
        except sqlite3.Error as error:
            self.write_error = InternalError(
                f"write the manager's state {self.file}",
                str(error) + _foreign_owner_note(self.file),
                hint=_error_hint(error),
            )
            raise self.write_error from error

    def is_writable(self) -> bool:
        """Return whether there is free space and writes succeed. After a failure, tries a test write."""
        self.write_error = self.displaced_error or self.write_error
        if self.displaced_error is not None or shutil.disk_usage(self.file.parent).free < MIN_FREE_BYTES:
            return False
        if self.write_error is not None:
            with suppress(InternalError):
                self._write_probe()
        return self.write_error is None

    def _write_probe(self) -> None:
        """Test whether the disk has room for a status, by writing and deleting a dummy event of that size."""
        with self.transaction():
            self.execute("INSERT INTO event VALUES (NULL, '', '', '', ?, 0)", ("-" * PROBE_BYTES,))
        with self.transaction():
            self.execute("DELETE FROM event WHERE uid = ''")

    def fetch_all(self, query: str, values: tuple[Any, ...] = ()) -> list[Any]:
        """Run a query, and return all its rows."""
        try:
            return self._connection.execute(query, values).fetchall()
        except sqlite3.Error as error:
            raise InternalError(
                f"read the manager's state {self.file}", str(error), hint=_error_hint(error)
            ) from error

    @property
    def data_version(self) -> int:
        """A number that changes when another process writes."""
        version: int = self.fetch_all("PRAGMA data_version")[0][0]
        return version

    @property
    def secret(self) -> str:
        """This database's random salt for backup keys. It never leaves this machine."""
        value: str = self.fetch_all("SELECT value FROM secret")[0][0]
        return value

    # --- problems of configuration files -------------------------------------------------------

    def set_file_problems(self, problems: tuple[str, ...]) -> None:
        """Replace the stored problems of the configuration files."""
        if self.file_problems() != problems:
            with self.transaction():
                self.execute("DELETE FROM complaint")
                for problem in problems:
                    self.execute("INSERT INTO complaint (words) VALUES (?)", (problem,))

    def file_problems(self) -> tuple[str, ...]:
        """Return the stored problems of the configuration files."""
        return tuple(problem for (problem,) in self.fetch_all("SELECT words FROM complaint ORDER BY rowid"))


def to_json(value: Any) -> str | None:
    """Encode the value as JSON, passing None through."""
    return None if value is None else msgspec.json.encode(value).decode()


def _connect(file: Path, access: Access) -> sqlite3.Connection:
    check_symlink_owner(file)
    if access is Access.MANAGE and not file.exists():
        # SQLite creates its -wal and -shm files with the owner of this one.
        os.close(open_file(file, os.O_WRONLY | os.O_CREAT, 0o644))
    uri = f"{file.absolute().as_uri()}?mode={access}"
    return sqlite3.connect(uri, uri=True, isolation_level=None, timeout=BUSY_TIMEOUT_SECONDS)


def _copy_before_migration(file: Path, copy: Path) -> None:
    try:
        with closing(_connect(file, Access.READ)) as source:
            _copy_database(source, copy)
    except (OSError, sqlite3.Error) as error:
        raise ConfigurationError(
            f"copy the manager's state to {copy} before migrating it",
            _describe_error(error),
            hint="check the folder's permissions and free space, and start again; nothing was migrated",
        ) from error


def _copy_database(source: sqlite3.Connection, destination: Path) -> None:
    """Copy the database atomically, including the contents of its WAL."""
    partial = destination.with_name(f"{destination.name}.partial")
    try:
        partial.unlink(missing_ok=True)
        os.close(open_file(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL))
        source.execute("VACUUM INTO ?", (str(partial.absolute()),))
        _fsync(partial)
        for suffix in ("-wal", "-shm"):  # SQLite would apply them to the copy
            Path(f"{destination}{suffix}").unlink(missing_ok=True)
        partial.replace(destination)
        _fsync(destination.parent)
    finally:
        with suppress(OSError):  # report the first error
            partial.unlink()


def _describe_error(error: Exception) -> str:
    return describe_os_error(error) if isinstance(error, OSError) else str(error)


def _foreign_owner_note(file: Path) -> str:
    return describe_foreign_owner(*(Path(f"{file}{suffix}") for suffix in ("", "-wal", "-shm")))


def _fsync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _open_error(file: Path, error: Exception) -> ConfigurationError:
    return ConfigurationError(
        f"open the manager's state {file}",
        error.why
        if isinstance(error, BaoBackupError)
        else _describe_error(error) + _foreign_owner_note(file),
        hint=f"check the folder's permissions and disk; if the file is damaged, {_MOVE_ASIDE_HINT}",
    )


def _error_hint(error: sqlite3.Error) -> str:
    """Return the hint for a failed read or write."""
    match getattr(error, "sqlite_errorcode", 0) & 0xFF:
        case sqlite3.SQLITE_CORRUPT | sqlite3.SQLITE_NOTADB:
            return f"the file is damaged: {_MOVE_ASIDE_HINT}"
        case sqlite3.SQLITE_FULL:
            return "free up disk space: no backup can start until then"
        case _:
            return "check the disk and the folder's permissions"
