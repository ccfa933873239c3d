"""The encrypted secret names in a real server's KV version 2 engine."""

from tests.core.barrier.altered import kv_folder
from tests.core.barrier.test_genuine import AES, RECORDS, keyring

from bao_backup.core.secrets.kv import NAME_KEYS, metadata_path, read_name_key


def test_computed_metadata_paths_match_those_that_a_real_server_stored() -> None:
    """KV version 2 encrypts secret names in storage paths. Computing them spares decrypting all metadata."""
    folder = kv_folder()
    key = read_name_key(keyring().decrypt(folder + NAME_KEYS, RECORDS[folder + NAME_KEYS]))
    stored = {path for path in RECORDS if path.startswith(metadata_path(AES, key, folder, "app") + b"/")}
    assert len(stored) == 20
    assert metadata_path(AES, key, folder, "app/7") in stored
