"""Decrypting a real server's snapshot, from the unseal key through the keyring to the records."""

import json
from base64 import b64decode

import pytest
from tests.core.snapshot.archives import GENUINE, records_of

from bao_backup.adapters.keys.aes_gcm import load_aes_gcm
from bao_backup.core.barrier.keyring import Keyring, Keyrings
from bao_backup.core.barrier.mounts import MountCollector
from bao_backup.core.barrier.proof import RecordOpener
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.barrier.sealed import BarrierCollector, SealedBarrier, open_barrier
from bao_backup.core.errors.keys import RecordsUnreadableError, SealUnsupportedError

AES = load_aes_gcm()
FACTS = json.loads(GENUINE.with_name("snapshot.json").read_text())
RECORDS = records_of(GENUINE.read_bytes())
KEY = b64decode(FACTS["unseal_key"])


def sealed(records: dict[bytes, bytes] = RECORDS) -> SealedBarrier:
    """Return the root namespace's sealed barrier, collected from these records."""
    collector = BarrierCollector()
    for path, value in records.items():
        collector.add(path, value)
    return collector.root


def keyring() -> Keyring:
    """Return the snapshot's keyring, decrypted with the unseal key."""
    text = LocalSealKey([KEY], AES).decrypt(sealed().blobs)
    assert text is not None
    return open_barrier(sealed(), text, AES)


def test_the_keyring_decrypts_every_encrypted_record_of_a_real_snapshot() -> None:
    """Four of the records are stored in plaintext."""
    opener = RecordOpener(Keyrings([keyring()]))
    opener.feed(list(RECORDS.items()))
    records = opener.finish()
    assert (records.opened, records.plain, records.closed, records.unreadable) == (91, 4, 0, 0)


def test_an_unseal_key_with_one_wrong_bit_does_not_decrypt_the_seal() -> None:
    other = bytes([KEY[0] ^ 1]) + KEY[1:]
    assert LocalSealKey([other], AES).decrypt(sealed().blobs) is None


@pytest.mark.parametrize("text", [b"", b"[]", b'["AAAA"]', b'["' + b"A" * 43 + b'="]', b"{}", b"\xff"])
def test_a_wrong_root_key_counts_as_damage_and_a_malformed_one_as_unsupported(text: bytes) -> None:
    with pytest.raises(RecordsUnreadableError if len(text) > 40 else SealUnsupportedError):
        open_barrier(sealed(), text, AES)


def test_a_corrupted_or_moved_record_is_counted_as_unreadable() -> None:
    """An unencrypted value is counted as not checked, and not as damage."""
    records = dict(RECORDS)
    first, second, third = (path for path in records if path.startswith(b"sys/policy/"))
    records[first] = records[first][:-1] + bytes([records[first][-1] ^ 1])
    records[second] = records[third]
    records[b"sys/policy/zz"] = b'{"Raw": "path * { capabilities = [sudo] }"}'
    opener = RecordOpener(Keyrings([keyring()]))
    opener.feed(list(records.items()))
    found = opener.finish()
    assert (found.unreadable, found.not_checked) == (2, 1)
    assert [(area.name, area.entries) for area in found.unreadable_areas] == [("sys/policy", 2)]


def test_the_repr_of_a_keyring_or_a_seal_key_does_not_show_its_key() -> None:
    """A repr can end up in a log or a traceback."""
    shown = repr(Keyring({1: KEY}, AES)) + repr(LocalSealKey([KEY], AES))
    assert KEY.hex() not in shown
    assert repr(KEY) not in shown


def test_another_namespaces_mount_in_the_root_table_is_counted_but_not_collected() -> None:
    """Vault Enterprise stores the mounts of other namespaces in the root mount table."""
    collector = MountCollector()
    entries = [{"path": "kv/", "type": "kv", "uuid": "1", "namespace_id": name} for name in ("root", "aB3dE")]
    assert collector.add(b"core/mounts", json.dumps({"entries": entries}).encode()) == 1
    assert len(collector.mounts) == 1
