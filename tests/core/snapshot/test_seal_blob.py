"""Seal blobs: what a seal encrypted, and the name of its key, read without any key."""

from __future__ import annotations

from contextlib import suppress

from hypothesis import example, given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, records_of

from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY
from bao_backup.core.snapshot.protobuf import NotProtobufError, read_message
from bao_backup.core.snapshot.seal_blob import MULTI_SEAL_HEADER, SealBlob, read_seal_blobs
from bao_backup.core.snapshot.writer import varint


def field(number: int, value: bytes) -> bytes:
    """A bytes field of a protobuf message."""
    return varint(number << 3 | 2) + varint(len(value)) + value


def test_the_blob_of_a_real_server() -> None:
    """A Shamir seal names no key; its blob is a nonce, a short JSON and a tag."""
    (blob,) = read_seal_blobs(dict(records_of(GENUINE.read_bytes()))[SEAL_BLOB_KEY])
    assert (blob.key_id, blob.wrapped_key) == ("", b"")
    assert len(blob.ciphertext) == 12 + len('["' + 44 * "x" + '"]') + 16


def test_a_key_service_names_its_key() -> None:
    """The nonce may be separate; the key's name and the wrapped data key are in the key information."""
    key = field(3, b"arn:aws:kms:eu-central-1:1:key/2") + field(5, b"wrapped")
    blob = SealBlob(
        ciphertext=b"nonce-text", key_id="arn:aws:kms:eu-central-1:1:key/2", wrapped_key=b"wrapped"
    )
    assert read_seal_blobs(field(1, b"text") + field(2, b"nonce-") + field(5, key)) == (blob,)


def test_several_seals_in_one_value() -> None:
    """Vault stores a blob for each seal."""
    slots = b"".join(field(2, field(1, text)) for text in (b"one", b"two"))
    value = MULTI_SEAL_HEADER + len(slots).to_bytes(4, "big") + b"\x08\x01" + slots
    assert [blob.ciphertext for blob in read_seal_blobs(value)] == [b"one", b"two"]


def test_a_name_that_nobody_could_read_is_left_out() -> None:
    """It is shown to people: no control characters, and no endless text."""
    for name in (b"a\x1b[2J", b"x" * 2000):
        (blob,) = read_seal_blobs(field(1, b"text") + field(5, field(3, name)))
        assert blob.key_id == ""


@given(st.binary(max_size=200))
@example(MULTI_SEAL_HEADER)
@example(field(1, b"text"))
@example(field(1, b"") + field(2, b""))
@example(b"\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01")
def test_anything_else_is_no_blob_and_no_failure(value: bytes) -> None:
    """For any bytes reading ends, and returns only blobs with a ciphertext."""
    assert all(blob.ciphertext for blob in read_seal_blobs(value))
    with suppress(NotProtobufError):
        read_message(value)
