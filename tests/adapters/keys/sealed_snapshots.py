"""Builds snapshots that are sealed by a cloud's key service."""

import json
from base64 import b64decode

from tests.core.snapshot.archives import GENUINE, records_of

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY, SEAL_CONFIG_KEY
from bao_backup.core.snapshot.seal_blob import read_seal_blobs
from bao_backup.core.snapshot.writer import build_archive, varint

DATA_KEY = bytes(range(32))
AES = load_aes_gcm()


def field(number: int, value: bytes) -> bytes:
    """Encode a bytes field of a protobuf message."""
    return varint(number << 3 | 2) + varint(len(value)) + value


def sealed_by(seal: str, key_id: str, wrapped: bytes) -> bytes:
    """Return the genuine snapshot, with root key and checksums sealed by a key service as a server would."""

    def encrypt(text: bytes) -> bytes:
        sealed = AES.encrypt(DATA_KEY, bytes(12), text)
        key = field(3, key_id.encode()) + field(5, wrapped)
        return field(1, sealed[12:]) + field(2, sealed[:12]) + field(5, key)

    records = records_of(GENUINE.read_bytes())
    key = b64decode(json.loads(GENUINE.with_name("snapshot.json").read_text())["unseal_key"])
    root = AES.decrypt(key, read_seal_blobs(records[SEAL_BLOB_KEY])[0].ciphertext)
    assert root is not None
    records[SEAL_BLOB_KEY] = encrypt(root)
    records[SEAL_CONFIG_KEY] = json.dumps({"type": seal, "secret_shares": 1, "secret_threshold": 1}).encode()
    return b"".join(build_archive(list(records.items()), sealed=encrypt))
