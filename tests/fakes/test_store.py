"""`FaultyStore`: a fault fails the chosen call, and has the intended effect on the stored objects."""

from collections.abc import Callable, Iterator

import pytest
from tests.contracts.storage.operations import KEY, MIB, blocks, keys, read
from tests.fakes.store import Fault, FaultyStore, MemoryStore, Method

from bao_backup.core.errors.storage import StorageUnavailableError

ERROR = StorageUnavailableError("do it", "the test wants it")
Act = Callable[[FaultyStore], object]
ACTS: dict[Method, Act] = {
    "put": lambda store: store.put(KEY, blocks(4)),
    "create": lambda store: store.create(KEY, b"body"),
    "get": lambda store: list(store.get(KEY)),
    "head": lambda store: store.head(KEY),
    "list": lambda store: list(store.list("")),
    "delete": lambda store: store.delete(KEY),
    "sweep": lambda store: store.sweep(""),
}


def prepared(method: Method) -> MemoryStore:
    """Return a store in which `method` would succeed."""
    store = MemoryStore()
    if method not in ("put", "create"):
        store.put(KEY, blocks(4))
    return store


@pytest.mark.parametrize("method", ACTS)
def test_a_plain_fault_fails_the_call_without_effect_and_the_next_call_succeeds(method: Method) -> None:
    """`FaultyStore` injects the fault into one call to a store.

    By default, it fails before the call is made.
    """
    inner = prepared(method)
    before = [(stored.key, stored.etag) for stored in inner.list("")]
    store = FaultyStore(inner, [Fault(method, ERROR)])
    with pytest.raises(StorageUnavailableError) as raised:
        ACTS[method](store)
    assert raised.value is ERROR
    assert [(stored.key, stored.etag) for stored in inner.list("")] == before
    ACTS[method](store)
    assert [call for call, _ in store.calls] == [method] * 2


@pytest.mark.parametrize("method", ["put", "create", "delete"])
def test_a_lost_answer_fault_fails_the_call_after_it_has_taken_effect(method: Method) -> None:
    """`FaultyStore` injects the fault into a put, create or delete, to simulate a lost response."""
    inner = prepared(method)
    with pytest.raises(StorageUnavailableError):
        ACTS[method](FaultyStore(inner, [Fault(method, ERROR, lost_answer=True)]))
    assert keys(inner) == ([] if method == "delete" else [KEY])


@pytest.mark.parametrize("after", [0, 1, 2 * MIB, 4 * MIB, 99 * MIB])
def test_a_put_that_fails_after_n_bytes_stores_nothing_and_closes_its_source(after: int) -> None:
    """`FaultyStore` injects the failure into an in-memory store."""
    inner = MemoryStore()
    closed: list[bool] = []
    sent: list[int] = []

    def source() -> Iterator[bytes]:
        try:
            for block in blocks(4):
                sent.append(len(block))
                yield block
        finally:
            closed.append(True)

    generator = source()
    with pytest.raises(StorageUnavailableError):
        FaultyStore(inner, [Fault("put", ERROR, after=after)]).put(KEY, generator)
    assert keys(inner) == []
    assert sum(sent) == min(-(-after // MIB), 4) * MIB
    assert closed == ([True] if sent else [])
    assert next(generator, None) is None


def test_faulty_store_fails_a_get_after_n_bytes_and_a_list_after_n_objects() -> None:
    inner = MemoryStore()
    for name in "abc":
        inner.put(name, blocks(3))
    store = FaultyStore(inner, [Fault("get", ERROR, after=2 * MIB), Fault("list", ERROR, after=2)])
    chunks, listed = store.get("a"), store.list("")
    assert [len(next(chunks)), len(next(chunks))] == [MIB, MIB]
    assert [next(listed).key, next(listed).key] == ["a", "b"]
    for broken in (chunks, listed):
        with pytest.raises(StorageUnavailableError):
            next(broken)
    assert read(store, "a") == b"".join(blocks(3))


def test_a_faulty_store_fault_selects_calls_by_number_repeat_count_and_key() -> None:
    faults = [Fault("head", ERROR, call=2, times=2), Fault("create", ERROR, key="b", call=2)]
    store = FaultyStore(MemoryStore(), faults)
    store.create("a", b"")
    outcomes = []
    for _ in range(5):
        try:
            outcomes.append(store.head("a").key)
        except StorageUnavailableError:
            outcomes.append("failed")
    assert outcomes == ["a", "failed", "failed", "a", "a"]
    store.create("b", b"")
    store.delete("b")
    with pytest.raises(StorageUnavailableError):
        store.create("b", b"")
    store.create("b", b"")


def test_delete_many_continues_past_a_storage_error_but_not_an_interrupt() -> None:
    """`FaultyStore` injects both into the deletion of one object."""
    inner = MemoryStore()
    for name in "abc":
        inner.create(name, b"")
    assert FaultyStore(inner, [Fault("delete", ERROR, key="b")]).delete_many("abc") == {"b": ERROR}
    assert keys(inner) == ["b"]
    with pytest.raises(KeyboardInterrupt):
        FaultyStore(inner, [Fault("delete", KeyboardInterrupt())]).delete_many("b")
    assert keys(inner) == ["b"]
