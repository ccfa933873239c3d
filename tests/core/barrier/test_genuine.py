"""The chain from shares to values, on a snapshot of a real server."""

from __future__ import annotations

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
    """The barrier of these records."""
    collector = BarrierCollector()
    for path, value in records.items():
        collector.add(path, value)
    return collector.root


def keyring() -> Keyring:
    """The open keyring."""
    text = LocalSealKey([KEY], AES).decrypt(sealed().blobs)
    assert text is not None
    return open_barrier(sealed(), text, AES)


def test_every_record_opens() -> None:
    """All but the few that are stored in clear."""
    opener = RecordOpener(Keyrings([keyring()]))
    opener.feed(list(RECORDS.items()))
    records = opener.finish()
    assert (records.opened, records.plain, records.closed, records.unreadable) == (91, 4, 0, 0)


def test_another_key_opens_nothing() -> None:
    """One bit is enough."""
    other = bytes([KEY[0] ^ 1]) + KEY[1:]
    assert LocalSealKey([other], AES).decrypt(sealed().blobs) is None


@pytest.mark.parametrize("text", [b"", b"[]", b'["AAAA"]', b'["' + b"A" * 43 + b'="]', b"{}", b"\xff"])
def test_a_seal_that_holds_something_else(text: bytes) -> None:
    """Another root key is damage. Another form is not checked."""
    with pytest.raises(RecordsUnreadableError if len(text) > 40 else SealUnsupportedError):
        open_barrier(sealed(), text, AES)


def test_each_changed_or_moved_record_is_found() -> None:
    """A changed bit and a value under another path are damage. An unencrypted value is not checked."""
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


def test_nothing_that_holds_a_key_shows_it() -> None:
    """Printed by accident, in a log or a traceback."""
    shown = repr(keyring()) + repr(LocalSealKey([KEY], AES))
    assert KEY.hex() not in shown
    assert repr(KEY) not in shown


def test_mounts_of_other_namespaces_in_the_root_table() -> None:
    """Vault Enterprise stores them so. They are counted, and are not taken for the root's."""
    collector = MountCollector()
    entries = [{"path": "kv/", "type": "kv", "uuid": "1", "namespace_id": name} for name in ("root", "aB3dE")]
    assert collector.add(b"core/mounts", json.dumps({"entries": entries}).encode()) == 1
    assert len(collector.mounts) == 1
