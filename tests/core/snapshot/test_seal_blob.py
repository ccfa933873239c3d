"""Parsing seal blobs into their ciphertext and key ID, which needs no key."""

from contextlib import suppress

from hypothesis import example, given
from hypothesis import strategies as st
from tests.core.snapshot.archives import GENUINE, records_of

from bao_backup.core.snapshot.inventory import SEAL_BLOB_KEY
from bao_backup.core.snapshot.protobuf import NotProtobufError, read_message
from bao_backup.core.snapshot.seal_blob import MULTI_SEAL_HEADER, SealBlob, read_seal_blobs
from bao_backup.core.snapshot.writer import varint


def field(number: int, value: bytes) -> bytes:
    """Encode a length-delimited protobuf field."""
    return varint(number << 3 | 2) + varint(len(value)) + value


def test_a_real_shamir_seal_blob_has_a_ciphertext_but_no_key_id_or_wrapped_key() -> None:
    """The ciphertext consists of a nonce, a short JSON list and a tag."""
    (blob,) = read_seal_blobs(dict(records_of(GENUINE.read_bytes()))[SEAL_BLOB_KEY])
    assert (blob.key_id, blob.wrapped_key) == ("", b"")
    assert len(blob.ciphertext) == 12 + len('["' + 44 * "x" + '"]') + 16


def test_a_kms_seal_blob_gives_its_key_id_wrapped_key_and_ciphertext() -> None:
    """A nonce in a separate field is prepended to the ciphertext."""
    key = field(3, b"arn:aws:kms:eu-central-1:1:key/2") + field(5, b"wrapped")
    blob = SealBlob(
        ciphertext=b"nonce-text", key_id="arn:aws:kms:eu-central-1:1:key/2", wrapped_key=b"wrapped"
    )
    assert read_seal_blobs(field(1, b"text") + field(2, b"nonce-") + field(5, key)) == (blob,)


def test_a_multi_seal_value_gives_one_blob_per_seal() -> None:
    """Vault uses this format when it has several seals."""
    slots = b"".join(field(2, field(1, text)) for text in (b"one", b"two"))
    value = MULTI_SEAL_HEADER + len(slots).to_bytes(4, "big") + b"\x08\x01" + slots
    assert [blob.ciphertext for blob in read_seal_blobs(value)] == [b"one", b"two"]


def test_a_key_id_with_control_characters_or_excessive_length_is_dropped() -> None:
    """The key ID is shown to users."""
    for name in (b"a\x1b[2J", b"x" * 2000):
        (blob,) = read_seal_blobs(field(1, b"text") + field(5, field(3, name)))
        assert blob.key_id == ""


@given(st.binary(max_size=200))
@example(MULTI_SEAL_HEADER)
@example(field(1, b"text"))
@example(field(1, b"") + field(2, b""))
@example(b"\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01")
def test_reading_arbitrary_bytes_as_seal_blobs_gives_only_blobs_with_a_ciphertext(value: bytes) -> None:
    """It raises no error. The underlying protobuf parser may raise only NotProtobufError."""
    assert all(blob.ciphertext for blob in read_seal_blobs(value))
    with suppress(NotProtobufError):
        read_message(value)
