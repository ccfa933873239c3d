"""The encrypted names of a real server's versioned engine."""

from __future__ import annotations

from tests.core.barrier.altered import kv_folder
from tests.core.barrier.test_genuine import AES, RECORDS, keyring

from bao_backup.core.secrets.kv import NAME_KEYS, metadata_path, read_name_key


def test_the_paths_are_the_servers() -> None:
    """Otherwise a history would still be right, but would decrypt all metadata."""
    folder = kv_folder()
    key = read_name_key(keyring().decrypt(folder + NAME_KEYS, RECORDS[folder + NAME_KEYS]))
    stored = {path for path in RECORDS if path.startswith(metadata_path(AES, key, folder, "app") + b"/")}
    assert len(stored) == 20
    assert metadata_path(AES, key, folder, "app/7") in stored
