"""The contract of every store: the port `Store`."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.contracts.storage.operations import KEY, MIB, StopError, beside, blocks, keys, read
from tests.contracts.storage.stores import Place
from tests.harness.process import wait_until

from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.ports import Store

# --- put ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("count", "size"),
    [(0, 0), (1, 0), (1, 1), (3, 0), (1, 5 * MIB), (13, MIB), (40, 300_001), (1, 12 * MIB)],
)
def test_put_and_get(store: Store, count: int, size: int) -> None:
    """An object is read back byte for byte."""
    body = b"".join(blocks(count, size))
    sent = store.put(KEY, blocks(count, size))
    assert (sent.key, sent.size) == (KEY, len(body))
    assert store.head(KEY).size == len(body)
    assert read(store) == body


def test_empty_chunk(store: Store) -> None:
    """An empty chunk between others does not end the upload."""
    store.put(KEY, iter([b"one", b"", b"two"]))
    assert read(store) == b"onetwo"


def test_put_again(store: Store) -> None:
    """The last put wins."""
    store.put(KEY, blocks(2, seed=1))
    store.put(KEY, iter([b"short"]))
    assert read(store) == b"short"
    assert keys(store) == [KEY]


def test_etag(store: Store) -> None:
    """`put` returns the same etag as head and list."""
    sent = store.put(KEY, blocks(6))
    assert sent.etag
    assert [sent.etag] * 2 == [store.head(KEY).etag, next(store.list("")).etag]


@pytest.mark.parametrize(
    ("count", "error"),
    [
        *((count, StopError("here")) for count in (0, 1, 8, 19)),
        # Before the first part, and behind it.
        *(
            (count, error)
            for count in (0, 8)
            for error in (KeyboardInterrupt(), SystemExit(3), OSError(28, "full"))
        ),
    ],
)
def test_source_raises(place: Place, count: int, error: BaseException) -> None:
    """An exception of the source is raised unchanged; nothing is visible or left over."""

    def source() -> Iterator[bytes]:
        yield from blocks(count)
        raise error

    with pytest.raises(type(error)) as raised:
        place.store.put(KEY, source())
    assert raised.value is error
    assert keys(place.store) == []
    if place.keeps_late_parts and place.settings and count * MIB >= place.settings.part_size:
        wait_until("a sweep to remove the late parts", lambda: is_clean_after_sweep(place), seconds=30)
    elif place.traits.aborts:
        assert list(place.hidden()) == []


def is_clean_after_sweep(place: Place) -> bool:
    """Sweep uploads of any age, and tell whether nothing is left."""
    place.store.sweep(KEY.rpartition("/")[0], 0)
    return not list(place.hidden())


def test_aborted_put_again(store: Store) -> None:
    """An aborted put leaves the object of before."""
    store.put(KEY, iter([b"before"]))

    def source() -> Iterator[bytes]:
        yield from blocks(7)
        raise StopError

    with pytest.raises(StopError):
        store.put(KEY, source())
    assert read(store) == b"before"


def test_put_under_way(place: Place) -> None:
    """Nothing is visible before the end of the upload."""
    seen: list[object] = []

    def look() -> list[str]:
        with pytest.raises(ObjectNotFoundError):
            place.store.head(KEY)
        return keys(place.store)

    def source() -> Iterator[bytes]:
        for block in blocks(16):
            seen.append(beside(look))
            yield block

    place.store.put(KEY, source())
    assert seen == [[]] * 16
    assert keys(place.store) == [KEY]


def test_sweep_meanwhile(place: Place) -> None:
    """A sweep does not touch a running upload."""
    swept: list[int] = []

    def source() -> Iterator[bytes]:
        for block in blocks(12):
            yield block
            swept.append(beside(lambda: place.store.sweep("") + place.store.sweep(KEY.rpartition("/")[0])))

    place.store.put(KEY, source())
    assert sum(swept) == 0
    assert len(read(place.store)) == 12 * MIB


def test_puts_at_once(store: Store) -> None:
    """Uploads run in parallel."""

    def put(number: int) -> None:
        store.put(f"many/{number}", blocks(7, seed=number))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(put, range(4)))
    for number in range(4):
        assert read(store, f"many/{number}") == b"".join(blocks(7, seed=number))


# --- create ------------------------------------------------------------------------------------


def test_create_twice(place: Place) -> None:
    """`create` writes only if there is no object, and leaves nothing over if refused."""
    place.store.create(KEY, b"first")
    with pytest.raises(ObjectExistsError):
        place.store.create(KEY, b"second")
    assert read(place.store) == b"first"
    assert list(place.hidden()) == []


def winners(attempt: Callable[[bytes], object], refusal: type[StorageError]) -> list[bytes]:
    """Eight threads write at the same time, each its own body; returns the bodies that were accepted."""
    start = threading.Barrier(8)

    def write(number: int) -> bytes | None:
        body = b"%d" % number
        start.wait()
        try:
            attempt(body)
        except refusal:
            return None
        return body

    with ThreadPoolExecutor(8) as pool:
        return [body for body in pool.map(write, range(8)) if body is not None]


def test_creates_at_once(place: Place) -> None:
    """Of simultaneous creates exactly one succeeds."""
    assert place.traits.exclusive_create
    written = winners(lambda body: place.store.create(KEY, body), ObjectExistsError)
    assert read(place.store) in written
    assert len(written) == 1 or place.checks_without_lock


def test_create_empty(store: Store) -> None:
    """An empty object can be created."""
    store.create(KEY, b"")
    assert (store.head(KEY).size, read(store)) == (0, b"")


# --- replace -----------------------------------------------------------------------------------


def test_replace(place: Place) -> None:
    """`replace` writes over the object that was seen, and describes the new one."""
    place.store.create(KEY, b"first")
    sent = place.store.replace(place.store.head(KEY), b"second one")
    assert read(place.store) == b"second one"
    assert (sent.key, sent.size, sent.etag) == (KEY, 10, place.store.head(KEY).etag)
    assert list(place.hidden()) == []


def test_replace_what_was_replaced(place: Place) -> None:
    """An object other than the one that was seen stays unchanged."""
    place.store.create(KEY, b"first")
    seen = place.store.head(KEY)
    place.store.put(KEY, iter([b"other"]))
    with pytest.raises(ObjectChangedError):
        place.store.replace(seen, b"second")
    assert read(place.store) == b"other"
    assert list(place.hidden()) == []


@pytest.mark.parametrize("key", [KEY, "gone/with its folder"])
def test_replace_what_was_deleted(place: Place, key: str) -> None:
    """`replace` creates no object where there is none."""
    place.store.create(KEY, b"first")
    seen = place.store.head(KEY)
    place.store.delete(KEY)
    with pytest.raises(ObjectChangedError):
        place.store.replace(replace(seen, key=key), b"second")
    assert keys(place.store) == []
    assert list(place.hidden()) == []


def test_replaces_at_once(place: Place) -> None:
    """Of simultaneous replacements of one object exactly one succeeds."""
    place.store.create(KEY, b"first")
    seen = place.store.head(KEY)
    written = winners(lambda body: place.store.replace(seen, body), ObjectChangedError)
    assert read(place.store) in written
    assert len(written) == 1 or place.checks_without_lock


# --- get and head ------------------------------------------------------------------------------


def test_chunks(store: Store) -> None:
    """`get` yields chunks that are small and do not change later."""
    store.put(KEY, blocks(20))
    chunks = list(store.get(KEY))
    assert max(map(len, chunks)) <= 2 * MIB
    assert all(type(chunk) is bytes and chunk for chunk in chunks)
    assert b"".join(chunks) == b"".join(blocks(20))


def test_get_given_up(store: Store) -> None:
    """A get that is given up does no harm."""
    store.put(KEY, blocks(20))
    chunks = store.get(KEY)
    next(chunks)
    chunks.close()  # type: ignore[attr-defined]  # all of them are generators
    assert len(read(store)) == 20 * MIB


def test_get_by_etag(store: Store) -> None:
    """`get` with an etag returns that object, or reports that it is another one."""
    etag = store.put(KEY, iter([b"first"])).etag
    assert b"".join(store.get(KEY, etag=etag)) == b"first"
    store.put(KEY, iter([b"other"]))
    with pytest.raises(ObjectChangedError):
        next(store.get(KEY, etag=etag))


@pytest.mark.parametrize("key", [KEY, "backups", "backups/production/bao", f"{KEY}/below"])
def test_missing(store: Store, key: str) -> None:
    """Deleted objects, folders, and keys below a file are not found."""
    store.put(KEY, iter([b"x"]))
    store.delete(KEY)
    with pytest.raises(ObjectNotFoundError):
        store.head(key)
    with pytest.raises(ObjectNotFoundError):
        next(store.get(key))


def test_head(store: Store) -> None:
    """`head` describes the object, its time in UTC."""
    store.put(KEY, iter([b"x" * 1000]))
    stored = store.head(KEY)
    assert (stored.key, stored.size) == (KEY, 1000)
    assert stored.modified.tzinfo is UTC
    assert abs(datetime.now(UTC) - stored.modified) < timedelta(minutes=1)


# --- list, delete, sweep -----------------------------------------------------------------------


def test_prefix(store: Store) -> None:
    """`list` treats a prefix as a folder, and returns keys in order."""
    for key in ("a/b/1", "a/b/2/3", "a/bc/1", "a/b-1", "a/b.snap", "ab"):
        store.create(key, b"x")
    assert keys(store, "a/b") == keys(store, "a/b/") == ["a/b/1", "a/b/2/3"]
    assert keys(store, "a") == ["a/b-1", "a/b.snap", "a/b/1", "a/b/2/3", "a/bc/1"]
    assert keys(store) == [*keys(store, "a"), "ab"]


@pytest.mark.parametrize("prefix", ["missing", "missing/deeper", "a/b/1", "a/b/1/x"])
def test_list_nothing(store: Store, prefix: str) -> None:
    """Listing and sweeping an empty store returns nothing."""
    store.create("a/b/1", b"x")
    assert keys(store, prefix) == []
    assert store.sweep(prefix) == 0


def test_list_pages(place: Place) -> None:
    """More objects than fit on one page are listed, each once and in order."""
    names = [f"many/{number % 3}/{number:05}" for number in range(place.many)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(place.make or (lambda name: place.store.create(name, b"")), names))
    assert keys(place.store, "many") == sorted(names)


@pytest.mark.parametrize("after", ["a/b", "a/b/1", "a/b/2", "a/b/9", "b"])
def test_list_after(store: Store, after: str) -> None:
    """Only the objects with greater keys, wherever the given one is."""
    names = ["a/b/1", "a/b/2/3", "a/b/4", "a/b/4.json"]
    for key in names:
        store.create(key, b"x")
    assert [stored.key for stored in store.list("a/b", after=after)] == [key for key in names if key > after]


def test_list_tiers(store):
    """The objects of `list`, whatever their names. No new one is archived."""
    for key in ("a/b/1 ü+%41.snap", "a/b/2/3", "a/bc/4"):
        store.create(key, b"x")
    for prefix in ("", "a/b", "none"):
        listed = [(each.key, each.size, each.etag, False) for each in store.list(prefix)]
        assert [
            (each.key, each.size, each.etag, each.archived) for each in store.list_tiers(prefix)
        ] == listed


def test_delete(store: Store) -> None:
    """`delete` removes one object; a missing object is not an error."""
    store.create("a/b", b"x")
    store.create("a/c", b"x")
    store.delete("a/b")
    store.delete("a/b")
    store.delete("never/was/there")
    assert keys(store) == ["a/c"]


def test_delete_if_unchanged(store: Store) -> None:
    """The object that was seen is deleted; if it is already gone, that is not an error."""
    sent = store.put(KEY, iter([b"first"]))
    store.delete_if_unchanged(store.head(KEY))
    assert keys(store) == []
    store.delete_if_unchanged(sent)
    store.delete_if_unchanged(replace(sent, key="never/was/there"))


def test_delete_what_was_replaced(store: Store) -> None:
    """An object other than the one that was seen stays."""
    seen = store.put(KEY, iter([b"first"]))
    store.put(KEY, iter([b"other"]))
    with pytest.raises(ObjectChangedError):
        store.delete_if_unchanged(seen)
    assert read(store) == b"other"


@pytest.mark.parametrize("count", [0, 1, 2, 1_003])
def test_delete_many(place: Place, count: int) -> None:
    """Many objects are removed at once, whatever their names; missing ones are not an error."""
    names = [f"a b/{number % 2}/{number:04} ü&<+%.snap" for number in range(count)]
    make = place.make or (lambda name: place.store.create(name, b"x"))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(make, [*names[::3], "a b/0/kept", "a b/kept"]))
    assert place.store.delete_many([*names, "never/was/there"]) == {}
    assert sorted(keys(place.store)) == ["a b/0/kept", "a b/kept"]
