"""A store is given up when it is silent, and not when the source is slow."""

import threading
import time

import pytest
from tests.fakes.store.memory import MemoryStore

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageUnreachableError
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store

TARGET = Target(bucket="b", request_timeout_seconds=0)


def test_it_is_a_store():
    """Answers and errors pass."""
    store = open_fail_fast_store(MemoryStore, TARGET, 60)
    store.put("a/b", iter([b"x", b"y"]))
    assert (b"".join(store.get("a/b")), [each.key for each in store.list("a")]) == (b"xy", ["a/b"])
    with pytest.raises(ObjectNotFoundError):
        store.head("a/c")


@pytest.mark.parametrize("after", [0, 1])
def test_an_upload_that_was_given_up_never_completes(after):
    """Not even when the store wakes up. Every later call fails at once."""
    awake, ended = threading.Event(), threading.Event()

    class Hanging(MemoryStore):
        def put(self, key, chunks):
            def taken():
                for number, chunk in enumerate(chunks):
                    if number == after:
                        awake.wait()
                    yield chunk

            try:
                return super().put(key, taken())
            finally:
                ended.set()

    inner = Hanging()
    store = open_fail_fast_store(lambda: inner, TARGET, 1)
    with pytest.raises(StorageUnreachableError):
        store.put("a/b", iter([b"x", b"y"]))
    with pytest.raises(StorageUnreachableError):
        store.head("a/b")
    awake.set()
    assert ended.wait(60)
    assert list(inner.list("a")) == []


def test_a_slow_source_is_not_the_fault_of_the_store():
    """A server may take minutes before its first byte."""

    def slow():
        time.sleep(2.5)
        yield b"x"

    assert open_fail_fast_store(MemoryStore, TARGET, 2).put("a/b", slow()).size == 1
