"""Malformed input from a snapshot or a user is parsed, skipped or refused, and no error shows a key."""

from base64 import b64encode

import msgspec
from hypothesis import example, given
from hypothesis import strategies as st
from tests.core.barrier.test_genuine import AES, KEY, RECORDS, keyring, sealed

from bao_backup.adapters.keys.unseal_keys import read_shares
from bao_backup.core.barrier.key_encoding import parse_static_key
from bao_backup.core.barrier.keyring import KEYRING_PATH, open_keyring, parse_root_key
from bao_backup.core.barrier.mounts import MountCollector
from bao_backup.core.barrier.seal_key import LocalSealKey
from bao_backup.core.barrier.shamir import find_seal_key
from bao_backup.core.errors.base import BaoBackupError
from bao_backup.core.secrets.kv import parse_json_object, read_metadata, read_version
from bao_backup.core.snapshot.contents import Seal

SEAL = Seal(type="shamir", shares=3, threshold=2)
ROOT_KEY = parse_root_key(LocalSealKey([KEY], AES).decrypt(sealed().blobs) or b"") or b""
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=10), inner, max_size=4),
    max_leaves=15,
)
#: A valid keyring in which any field may be replaced by arbitrary JSON.
FIELDS = st.fixed_dictionaries(
    {
        "MasterKey": st.just(b64encode(ROOT_KEY).decode()) | JSON,
        "Keys": st.lists(
            st.fixed_dictionaries(
                {"Term": st.integers(-1, 1 << 33) | JSON, "Value": st.just(b64encode(KEY).decode()) | JSON}
            ),
            max_size=3,
        )
        | JSON,
    }
)


@given(FIELDS)
def test_a_keyring_with_arbitrary_fields_is_opened_or_refused_without_raising(content: object) -> None:
    text = AES.encrypt(ROOT_KEY, bytes(12), msgspec.json.encode(content), KEYRING_PATH)
    found = open_keyring(b"\0\0\0\1\2" + text, ROOT_KEY, AES)
    assert found is None or found.decrypt(b"core/x", b"") is None


@given(path=st.sampled_from(sorted(RECORDS)), place=st.integers(0, 200), bit=st.integers(0, 7))
def test_a_record_with_one_flipped_bit_does_not_decrypt(path: bytes, place: int, bit: int) -> None:
    """The bit may be in the header or the ciphertext. Plaintext records do not decrypt in any case."""
    value = bytearray(RECORDS[path])
    value[place % len(value)] ^= 1 << bit
    assert keyring().decrypt(path, bytes(value)) is None


@given(text=st.binary(max_size=200) | JSON.map(msgspec.json.encode))
@example(text=b'{"entries": [{"path": "kv/", "type": "kv", "uuid": "1"}]}')
@example(text=b"[1]")
@example(text=b"\n\3[1]")  # a version record whose value is not an object
def test_parsing_arbitrary_bytes_as_mount_namespace_or_kv_records_raises_no_exception(text: bytes) -> None:
    collector = MountCollector()
    names = (b"core/mounts", b"core/mounts/x", b"core/namespaces/x", b"core/local-mounts")
    for name in names:
        collector.add(name, text)
        collector.add(name, b"G" + text)
    assert all(mount.folder for mount in collector.mounts)
    read_metadata(text)
    for fields in (read_version(text), parse_json_object(text)):
        assert fields is None or isinstance(fields, dict)


@given(texts=st.lists(st.text(max_size=80) | st.binary(min_size=32, max_size=33).map(bytes.hex), max_size=5))
@example(texts=[KEY.hex()[:-1]])
def test_the_error_for_mistyped_keys_does_not_repeat_the_input(texts: list[str]) -> None:
    """This covers unseal keys and a static key. Any exception other than a BaoBackupError fails the test."""
    typed = [text for text in texts if len(text) > 20]
    raw = "\n".join(texts).encode(errors="replace")
    for parse in (lambda raw: find_seal_key(read_shares(raw), SEAL, KEY.__eq__), parse_static_key):
        try:
            parse(raw)
        except BaoBackupError as error:
            shown = f"{error.message}{error.details}{error.__cause__!r}"
            assert not [text for text in typed if text in shown]


def test_decrypt_returns_none_for_a_key_of_the_wrong_size_or_a_truncated_value() -> None:
    """The crypto library's own exception must not escape. The truncated values have no room for a nonce."""
    assert AES.decrypt(b"short", bytes(60)) is None
    assert AES.decrypt(KEY, b"") is None
    assert keyring().decrypt(b"core/x", b"\0\0\0\1\2") is None
