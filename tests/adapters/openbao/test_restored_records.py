"""Records of a newer server: a value that this version does not support is reported, not dropped."""

import json

import pytest

from bao_backup.adapters.openbao.secrets.kinds.database import Connections, Roles, StaticRoles

CONNECTION = {"plugin_name": "pg", "connection_details": {}}
ROLE = {"db_name": "pg", "statements": {}, "default_ttl": 0, "max_ttl": 0}


class Stored:
    """A stand-in for `StoredEngine` that holds one record."""

    def __init__(self, folder, record):
        self._folders = {folder: [("a", json.dumps(record).encode())]}

    def records(self, folder):
        """Return the records in a folder, like `StoredEngine.records`."""
        return iter(self._folders.get(folder, ()))


@pytest.mark.parametrize(
    ("part", "record", "unknown"),
    [
        (Connections, CONNECTION | {"new": 0}, ""),
        (Connections, CONNECTION | {"new": "hunter2"}, "new"),
        (Roles, ROLE | {"new": {"inner": False}}, ""),
        (Roles, ROLE | {"statements": {"new": ["hunter2"]}}, "new"),
        (Roles, ROLE | {"credential_type": 9}, "credential_type"),
        (StaticRoles, ROLE | {"static_account": {"username": "a", "new": None}}, ""),
        (StaticRoles, ROLE | {"static_account": {"username": "a", "new": True}}, "new"),
    ],
)
def test_an_unknown_value_makes_a_database_record_unrestorable_unless_it_is_empty(part, record, unknown):
    """The record is a connection or role of the database secrets engine, as a newer server might store it.

    The reason names the field and says to upgrade bao-backup.
    """
    (item,) = part(None, "db/", "any/").load(Stored(part.storage_folder, record), None)

    assert item.absent_reason == (
        unknown and f"this version does not support its value of {unknown}; upgrade bao-backup"
    )
