"""The fail-fast store wrapper times out on an unresponsive store, but not on a slow source."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.fakes.store.memory import MemoryStore

from bao_backup.core.documents.target import Target
from bao_backup.core.errors.storage import ObjectNotFoundError, StorageThrottledError, StorageUnreachableError
from bao_backup.flows.transfer.fail_fast import open_fail_fast_store

TARGET = Target(bucket="b", request_timeout_seconds=0)


def test_the_fail_fast_wrapper_passes_through_results_and_errors_of_the_store():
    store = open_fail_fast_store(MemoryStore, TARGET, 60)
    store.put("a/b", iter([b"x", b"y"]))
    assert (b"".join(store.get("a/b")), [each.key for each in store.list("a")]) == (b"xy", ["a/b"])
    with pytest.raises(ObjectNotFoundError):
        store.head("a/c")


@pytest.mark.parametrize("after", [0, 1])
def test_a_timed_out_upload_does_not_complete_even_if_the_store_responds_later(after):
    """The fail-fast wrapper reports the store as unreachable, both for the upload and for the next call."""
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


def test_an_upload_from_a_source_slower_than_the_store_timeout_still_succeeds():
    """The fail-fast wrapper must allow this, since a server may take minutes to send its first byte."""

    def slow():
        time.sleep(2.5)
        yield b"x"

    assert open_fail_fast_store(MemoryStore, TARGET, 2).put("a/b", slow()).size == 1


def test_concurrent_failures_count_once_towards_the_timeout():
    class Throttling(MemoryStore):
        def head(self, key):
            time.sleep(1)
            raise StorageThrottledError(f"inspect {key}", "503 SlowDown")

    store = open_fail_fast_store(Throttling, TARGET, 10)
    with ThreadPoolExecutor(16) as pool:
        calls = [pool.submit(store.head, "a/b") for _ in range(16)]
    assert {type(call.exception()) for call in calls} == {StorageThrottledError}
    assert store.create("a/b", b"x").size == 1
