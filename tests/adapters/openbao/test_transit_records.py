"""A transit key is restored only if its policy and archive records fit together.

`tests/servers/secrets` covers the records of real servers.
"""

import json
from types import SimpleNamespace

import pytest

from bao_backup.adapters.openbao.secrets.kinds.transit import Keys

VERSION = {"key": "c2VjcmV0", "time": "2026-11-22T02:00:00Z", "creation_time": 1795312800}
FLAGS = dict.fromkeys(("exportable", "allow_plaintext_backup", "deletion_allowed"), False)
NUMBERS = dict.fromkeys(
    ("latest_version", "archive_version", "min_decryption_version", "min_encryption_version"), 1
)
POLICY = {"type": 0, "keys": {"1": VERSION}} | FLAGS | NUMBERS
ARCHIVE = {"keys": [VERSION, VERSION]}


@pytest.mark.parametrize(
    ("policy", "archive", "known"),
    [
        (POLICY, ARCHIVE, True),
        (POLICY, None, False),
        (POLICY, {"keys": "other"}, False),
        (POLICY | {"latest_version": 2}, ARCHIVE, False),
        (POLICY | {"type": "aes"}, ARCHIVE, False),
        ({"type": 0, "keys": {"1": VERSION}} | NUMBERS, ARCHIVE, False),
        ([], ARCHIVE, False),
    ],
)
def test_a_transit_key_is_readable_unless_its_records_are_malformed_or_mismatched(policy, archive, known):
    """The key is loaded both by name and with all keys. Another key's archive must not replace its own."""
    stored = {"archive/a": ARCHIVE, "archive/b": archive, "archive/c": ARCHIVE, "policy/b": policy}
    records = {name: json.dumps(value).encode() for name, value in stored.items() if value is not None}
    backup = SimpleNamespace(
        mount=SimpleNamespace(full_path="transit/"),
        record=records.get,
        records=lambda top: (
            (name[len(top) :], text) for name, text in records.items() if name.startswith(top)
        ),
    )
    for name in ("b", None):
        (item,) = Keys(None, "transit/", "keys/").load(backup, name)
        assert (item.name, item.unreadable, bool(item.data)) == ("b", not known, known)
