"""The SHA-256 in a thread of its own: it is right, its errors are raised, and the thread always ends."""

from __future__ import annotations

import hashlib
import threading
from contextlib import closing

import pytest

from bao_backup.core.errors.base import InternalError
from bao_backup.flows.transfer.chunk_queue import MAX_QUEUED_CHUNKS, BackgroundDigest

CHUNKS = [bytes([number]) * 5000 for number in range(50)]


@pytest.fixture
def digest():
    """A digest whose thread must be gone after `close`."""
    before = set(threading.enumerate())
    with closing(BackgroundDigest()) as digest:
        (thread,) = (each for each in set(threading.enumerate()) - before if each.name == "digest")
        yield digest
    assert not thread.is_alive()


@pytest.mark.parametrize("count", [0, 1, 50])
def test_digest(digest, count):
    """It is that of hashlib, and final."""
    for chunk in CHUNKS[:count]:
        digest.update(chunk)
    assert digest.hexdigest() == digest.hexdigest() == hashlib.sha256(b"".join(CHUNKS[:count])).hexdigest()
    with pytest.raises(InternalError):
        digest.update(b"late")


def test_a_stream_that_breaks_off(digest):
    """Nobody asks for the digest."""
    digest.update(CHUNKS[0])


def test_a_failed_thread(digest):
    """It blocks nobody, and gives no digest of a part of the stream."""
    with pytest.raises(InternalError):
        list(map(digest.update, ["no bytes", *CHUNKS[: MAX_QUEUED_CHUNKS + 1]]))
    with pytest.raises(InternalError) as raised:
        digest.hexdigest()
    assert isinstance(raised.value.__cause__, TypeError)
