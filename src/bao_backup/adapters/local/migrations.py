"""The tables of the embedded manager's database, as migrations from each version to the next.

An older manager may still run with its database, so commands never migrate it. Readers migrate a copy in
memory. Commands that add a request or a lock use the tables as they are, so a migration must keep those.
"""

_MIGRATION_V1 = """
CREATE TABLE cluster (
  uid TEXT PRIMARY KEY, namespace TEXT NOT NULL, name TEXT NOT NULL, state TEXT NOT NULL,
  document TEXT NOT NULL, generation INTEGER NOT NULL,
  status TEXT NOT NULL, lock TEXT, version INTEGER NOT NULL,
  succeeded INTEGER NOT NULL DEFAULT 0, failed INTEGER NOT NULL DEFAULT 0,
  dropped INTEGER NOT NULL DEFAULT 0
) STRICT;
CREATE INDEX locked_cluster ON cluster (uid) WHERE lock IS NOT NULL;
CREATE TABLE run (
  uid TEXT NOT NULL, name TEXT NOT NULL, begun TEXT NOT NULL,
  deadline REAL NOT NULL, started INTEGER NOT NULL, forgotten INTEGER NOT NULL DEFAULT 0, result TEXT,
  PRIMARY KEY (uid, name)
) STRICT;
CREATE INDEX open_run ON run (uid) WHERE forgotten = 0;
CREATE TABLE request (
  id INTEGER PRIMARY KEY AUTOINCREMENT, uid TEXT NOT NULL, asked TEXT NOT NULL,
  cleared INTEGER NOT NULL DEFAULT 0, run TEXT, result TEXT
) STRICT;
CREATE INDEX request_of ON request (uid, id);
CREATE TABLE event (
  id INTEGER PRIMARY KEY AUTOINCREMENT, uid TEXT NOT NULL, time TEXT NOT NULL,
  reason TEXT NOT NULL, message TEXT NOT NULL, warning INTEGER NOT NULL
) STRICT;
CREATE INDEX event_of ON event (uid, id);
CREATE TABLE complaint (words TEXT NOT NULL) STRICT;
"""
# A random salt for backup keys, so that they cannot be predicted from the cluster's name.
_MIGRATION_V2 = """
CREATE TABLE secret (value TEXT NOT NULL) STRICT;
INSERT INTO secret VALUES (lower(hex(randomblob(16))))
"""
_MIGRATIONS = (_MIGRATION_V1, _MIGRATION_V2)
SCHEMA_VERSION = len(_MIGRATIONS)
# The earliest builds wrote version 1 without these. Later builds migrated such a file to version 2 without
# adding them.
_REPAIR_INCOMPLETE_V1 = """
ALTER TABLE cluster ADD COLUMN state TEXT NOT NULL DEFAULT 'configured';
CREATE INDEX locked_cluster ON cluster (uid) WHERE lock IS NOT NULL;
ALTER TABLE request ADD COLUMN cleared INTEGER NOT NULL DEFAULT 0;
ALTER TABLE request ADD COLUMN run TEXT;
ALTER TABLE request ADD COLUMN result TEXT;
CREATE INDEX request_of ON request (uid, id);
CREATE TABLE complaint (words TEXT NOT NULL) STRICT
"""
#: Returns a row if the file has that incomplete schema.
INCOMPLETE_SCHEMA_QUERY = """
SELECT 1 FROM sqlite_schema WHERE name = 'cluster'
AND NOT EXISTS (SELECT 1 FROM pragma_table_info('cluster') WHERE name = 'state')
"""


def migration_statements(version: int, *, incomplete: bool) -> list[str]:
    """Return the SQL statements that migrate a database from the schema `version` to the current one.

    A new file has version 0, and an up-to-date one needs no statements. `incomplete` says that the file lacks
    the columns and tables that `_REPAIR_INCOMPLETE_V1` adds.
    """
    migrations = (_REPAIR_INCOMPLETE_V1, *_MIGRATIONS[version:]) if incomplete else _MIGRATIONS[version:]
    statements = [statement for migration in migrations for statement in migration.split(";")]
    return [*statements, f"PRAGMA user_version = {SCHEMA_VERSION}"] if statements else []
