"""Streaming encryption in the age format, tested against Debian's `age`."""

import random
import threading
from itertools import repeat

import pytest
from tests.harness.age import age, key_pair

from bao_backup.core.errors.keys import IdentityError
from bao_backup.core.errors.storage import StorageError
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.flows.transfer.age import AGE_MAGIC, decrypt, encrypt
from bao_backup.wiring import load_identities

BLOCK = 64 << 10


@pytest.fixture(scope="module")
def anna(tmp_path_factory):
    """One user's key pair."""
    return key_pair(tmp_path_factory.mktemp("age") / "anna", "age")


def pieces(data, size):
    """Split the data into chunks, with empty chunks between them."""
    return [each for start in range(0, len(data), size) for each in (data[start : start + size], b"")]


@pytest.mark.system
@pytest.mark.parametrize("size", [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 3 * BLOCK])
@pytest.mark.parametrize("piece", [97, BLOCK + 16, 1 << 20])
def test_encryption_and_decryption_interoperate_with_the_age_tool_at_block_boundaries(anna, size, piece):
    data = random.Random(size).randbytes(size)
    assert (
        age("-d", "-i", anna.identity, data=b"".join(encrypt(pieces(data, piece), [anna.recipient]))) == data
    )
    theirs = age("-r", anna.recipient, data=data)
    assert b"".join(decrypt(pieces(theirs, piece), load_identities([anna.identity]), "x")) == data


@pytest.mark.system
@pytest.mark.parametrize("size", [BLOCK, 2 * BLOCK + 5])
def test_decrypting_a_truncated_extended_or_bit_flipped_age_file_raises_an_error(anna, size):
    whole, identities = age("-r", anna.recipient, data=bytes(size)), load_identities([anna.identity])
    flipped = [
        whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :] for at in (*range(0, 200, 7), len(whole) - 1)
    ]
    for wrong in (b"", whole[:60], whole[:-1], whole[: -5 - 16], whole + b"x", *flipped):
        with pytest.raises((ArchiveError, IdentityError)):
            list(decrypt([wrong[:-1], wrong[-1:]], identities, "x"))


@pytest.mark.system
def test_decrypting_an_age_file_with_an_oversized_header_raises_an_archive_error(anna):
    """Someone with write access to the bucket must not be able to exhaust the memory."""
    endless = (AGE_MAGIC + b"-> x\n", *repeat((b"A" * 64 + b"\n") * 8192, 4))
    with pytest.raises(ArchiveError, match="header"):
        list(decrypt(endless, load_identities([anna.identity]), "x"))


@pytest.mark.system
def test_a_source_error_during_encryption_is_reraised_and_leaves_no_valid_file_or_thread(anna):
    """The age library would wrap the error in one of its own."""
    failure, sent = StorageError("read", "it broke"), []

    def source():
        yield from repeat(bytes(BLOCK), 4)
        raise failure

    with pytest.raises(StorageError) as raised:
        sent.extend(encrypt(source(), [anna.recipient]))
    assert raised.value is failure
    with pytest.raises(ArchiveError):
        list(decrypt(sent, load_identities([anna.identity]), "x"))
    assert "age" not in {each.name for each in threading.enumerate()}
