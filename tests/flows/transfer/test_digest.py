"""SHA-256 in a background thread: the digest is correct, errors are raised, and the thread always exits."""

import hashlib
import threading
from contextlib import closing

import pytest

from bao_backup.core.errors.base import InternalError
from bao_backup.flows.transfer.chunk_queue import MAX_QUEUED_CHUNKS, BackgroundDigest

CHUNKS = [bytes([number]) * 5000 for number in range(50)]


@pytest.fixture
def digest():
    """Yield a background digest, and assert that its thread has exited after `close`."""
    before = set(threading.enumerate())
    with closing(BackgroundDigest()) as digest:
        (thread,) = (each for each in set(threading.enumerate()) - before if each.name == "digest")
        yield digest
    assert not thread.is_alive()


@pytest.mark.parametrize("count", [0, 1, 50])
def test_the_background_digest_equals_hashlib_and_rejects_updates_once_read(digest, count):
    for chunk in CHUNKS[:count]:
        digest.update(chunk)
    assert digest.hexdigest() == digest.hexdigest() == hashlib.sha256(b"".join(CHUNKS[:count])).hexdigest()
    with pytest.raises(InternalError):
        digest.update(b"late")


def test_closing_a_digest_that_was_never_read_stops_its_thread(digest):
    """The fixture asserts that the thread has exited."""
    digest.update(CHUNKS[0])


def test_a_failed_digest_thread_makes_update_and_hexdigest_raise_instead_of_blocking(digest):
    with pytest.raises(InternalError):
        list(map(digest.update, ["no bytes", *CHUNKS[: MAX_QUEUED_CHUNKS + 1]]))
    with pytest.raises(InternalError) as raised:
        digest.hexdigest()
    assert isinstance(raised.value.__cause__, TypeError)
