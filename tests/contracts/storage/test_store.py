"""The contract of the `Store` port, tested on every implementation."""

import threading
import traceback
import tracemalloc
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from msgspec.structs import replace
from tests.contracts.storage.operations import (
    KEY,
    MIB,
    StopError,
    beside,
    blocks,
    favour_ranges,
    keys,
    read,
    read_after_probe,
)
from tests.contracts.storage.stores import Place
from tests.harness.process import wait_until

from bao_backup.adapters.storage.object_store import ranges
from bao_backup.adapters.storage.object_store.store import CloudStore
from bao_backup.core.errors.storage import (
    ObjectChangedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StorageError,
)
from bao_backup.core.errors.verification import ArchiveError
from bao_backup.ports import Store

# --- put ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("count", "size"),
    [(0, 0), (1, 0), (1, 1), (3, 0), (1, 5 * MIB), (13, MIB), (40, 300_001), (1, 12 * MIB)],
)
def test_an_uploaded_object_is_read_back_byte_for_byte(store: Store, count: int, size: int) -> None:
    body = b"".join(blocks(count, size))
    sent = store.put(KEY, blocks(count, size))
    assert (sent.key, sent.size) == (KEY, len(body))
    assert store.head(KEY).size == len(body)
    assert read(store) == body


def test_an_empty_chunk_in_the_middle_does_not_end_the_upload(store: Store) -> None:
    store.put(KEY, iter([b"one", b"", b"two"]))
    assert read(store) == b"onetwo"


def test_put_on_an_existing_key_overwrites_the_object(store: Store) -> None:
    store.put(KEY, blocks(2, seed=1))
    store.put(KEY, iter([b"short"]))
    assert read(store) == b"short"
    assert keys(store) == [KEY]


def test_put_returns_the_same_etag_as_head_and_list(store: Store) -> None:
    sent = store.put(KEY, blocks(6))
    assert sent.etag
    assert [sent.etag] * 2 == [store.head(KEY).etag, next(store.list("")).etag]


@pytest.mark.parametrize(
    ("count", "error"),
    [
        *((count, StopError("here")) for count in (0, 1, 8, 19)),
        # Before the first part is uploaded, and after it.
        *(
            (count, error)
            for count in (0, 8)
            for error in (KeyboardInterrupt(), SystemExit(3), OSError(28, "full"))
        ),
    ],
)
def test_an_exception_in_the_upload_source_is_raised_and_no_object_is_stored(
    place: Place, count: int, error: BaseException
) -> None:
    """If the store can abort uploads, no hidden parts remain either, at the latest after a sweep."""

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
    """Sweep uploads of any age, and return whether no leftovers remain."""
    place.store.sweep(KEY.rpartition("/")[0], 0)
    return not list(place.hidden())


@pytest.mark.parametrize("kind", [ArchiveError, ObjectChangedError])
def test_the_error_of_an_upload_source_keeps_none_of_its_chunks(store: Store, kind: type[Exception]) -> None:
    """`copy` goes on after each failure, whose frames it clears. A cycle would outlast many backups."""

    def source() -> Iterator[bytes]:
        yield from (bytes(MIB) for _ in range(4))
        raise kind("read it", "it is damaged")

    tracemalloc.start()
    try:
        with pytest.raises(kind) as raised:
            store.put(KEY, source())
        traceback.clear_frames(raised.tb)
        held = (
            tracemalloc.take_snapshot()
            .filter_traces([tracemalloc.Filter(inclusive=True, filename_pattern=__file__)])
            .traces
        )
    finally:
        tracemalloc.stop()
    assert sum(trace.size for trace in held) < 2 * MIB


def test_an_aborted_overwrite_keeps_the_previous_object(store: Store) -> None:
    store.put(KEY, iter([b"before"]))

    def source() -> Iterator[bytes]:
        yield from blocks(7)
        raise StopError

    with pytest.raises(StopError):
        store.put(KEY, source())
    assert read(store) == b"before"


def test_an_object_is_invisible_to_head_and_list_until_its_upload_completes(place: Place) -> None:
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


def test_a_sweep_during_an_upload_removes_nothing_and_the_upload_completes(place: Place) -> None:
    swept: list[int] = []

    def source() -> Iterator[bytes]:
        for block in blocks(12):
            yield block
            swept.append(beside(lambda: place.store.sweep("") + place.store.sweep(KEY.rpartition("/")[0])))

    place.store.put(KEY, source())
    assert sum(swept) == 0
    assert len(read(place.store)) == 12 * MIB


def test_four_concurrent_uploads_to_different_keys_each_store_their_own_data(store: Store) -> None:
    def put(number: int) -> None:
        store.put(f"many/{number}", blocks(7, seed=number))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(put, range(4)))
    for number in range(4):
        assert read(store, f"many/{number}") == b"".join(blocks(7, seed=number))


# --- create ------------------------------------------------------------------------------------


def test_create_on_an_existing_key_is_refused_and_keeps_the_first_object(place: Place) -> None:
    place.store.create(KEY, b"first")
    with pytest.raises(ObjectExistsError):
        place.store.create(KEY, b"second")
    assert read(place.store) == b"first"
    assert list(place.hidden()) == []


def winners(attempt: Callable[[bytes], object], refusal: type[StorageError]) -> list[bytes]:
    """Call `attempt` from eight threads at once, each with its own body. Return the accepted bodies."""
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


def test_exactly_one_of_several_concurrent_creates_of_a_key_succeeds(place: Place) -> None:
    """A server that is known to check the condition without a lock may accept more than one."""
    assert place.traits.exclusive_create
    written = winners(lambda body: place.store.create(KEY, body), ObjectExistsError)
    assert read(place.store) in written
    assert len(written) == 1 or place.checks_without_lock


def test_create_with_an_empty_body_stores_an_empty_object(store: Store) -> None:
    store.create(KEY, b"")
    assert (store.head(KEY).size, read(store)) == (0, b"")


# --- replace -----------------------------------------------------------------------------------


def test_replace_overwrites_an_unchanged_object_and_returns_the_new_size_and_etag(place: Place) -> None:
    place.store.create(KEY, b"first")
    sent = place.store.replace(place.store.head(KEY), b"second one")
    assert read(place.store) == b"second one"
    assert (sent.key, sent.size, sent.etag) == (KEY, 10, place.store.head(KEY).etag)
    assert list(place.hidden()) == []


def test_replace_is_refused_if_the_object_was_overwritten_meanwhile(place: Place) -> None:
    place.store.create(KEY, b"first")
    seen = place.store.head(KEY)
    place.store.put(KEY, iter([b"other"]))
    with pytest.raises(ObjectChangedError):
        place.store.replace(seen, b"second")
    assert read(place.store) == b"other"
    assert list(place.hidden()) == []


@pytest.mark.parametrize("key", [KEY, "gone/with its folder"])
def test_replace_of_a_deleted_object_is_refused_and_creates_nothing(place: Place, key: str) -> None:
    place.store.create(KEY, b"first")
    seen = place.store.head(KEY)
    place.store.delete(KEY)
    with pytest.raises(ObjectChangedError):
        place.store.replace(replace(seen, key=key), b"second")
    assert keys(place.store) == []
    assert list(place.hidden()) == []


def test_exactly_one_of_several_concurrent_replacements_of_an_object_succeeds(place: Place) -> None:
    """A server that is known to check the condition without a lock may accept more than one."""
    place.store.create(KEY, b"first")
    seen = place.store.head(KEY)
    written = winners(lambda body: place.store.replace(seen, body), ObjectChangedError)
    assert read(place.store) in written
    assert len(written) == 1 or place.checks_without_lock


# --- get and head ------------------------------------------------------------------------------


def test_get_yields_non_empty_immutable_chunks_of_at_most_2_mib(store: Store) -> None:
    store.put(KEY, blocks(20))
    chunks = read_after_probe(store)
    assert max(map(len, chunks)) <= 2 * MIB
    assert all(type(chunk) is bytes and chunk for chunk in chunks)
    assert b"".join(chunks) == b"".join(blocks(20))


def test_a_large_object_in_a_cloud_is_read_in_ranges(store: Store, monkeypatch) -> None:
    starts = []
    request = ranges.RangedRead._request
    favour_ranges(monkeypatch)
    monkeypatch.setattr(ranges.RangedRead, "_request", lambda *call: starts.append(call[1]) or request(*call))
    store.put(KEY, blocks(20))
    assert b"".join(read_after_probe(store)) == b"".join(blocks(20))
    assert any(starts) is isinstance(store, CloudStore)


def test_an_object_can_be_read_in_full_after_an_abandoned_download(store: Store) -> None:
    store.put(KEY, blocks(20))
    chunks = store.get(KEY)
    next(chunks)
    chunks.close()  # type: ignore[attr-defined]  # every store returns a generator
    assert len(read(store)) == 20 * MIB


def test_get_with_an_etag_returns_the_object_until_it_is_overwritten_and_then_fails(store: Store) -> None:
    etag = store.put(KEY, iter([b"first"])).etag
    assert b"".join(store.get(KEY, etag=etag)) == b"first"
    store.put(KEY, iter([b"other"]))
    with pytest.raises(ObjectChangedError):
        next(store.get(KEY, etag=etag))


@pytest.mark.parametrize("key", [KEY, "backups", "backups/production/bao", f"{KEY}/below"])
def test_head_and_get_raise_not_found_for_a_deleted_key_its_folders_or_a_key_below(
    store: Store, key: str
) -> None:
    store.put(KEY, iter([b"x"]))
    store.delete(KEY)
    with pytest.raises(ObjectNotFoundError):
        store.head(key)
    with pytest.raises(ObjectNotFoundError):
        next(store.get(key))


def test_head_returns_the_key_size_and_modification_time_in_utc(store: Store) -> None:
    store.put(KEY, iter([b"x" * 1000]))
    stored = store.head(KEY)
    assert (stored.key, stored.size) == (KEY, 1000)
    assert stored.modified.tzinfo is UTC
    assert abs(datetime.now(UTC) - stored.modified) < timedelta(minutes=1)


# --- list, delete, sweep -----------------------------------------------------------------------


def test_list_treats_a_prefix_as_a_folder_and_returns_keys_in_order(store: Store) -> None:
    for key in ("a/b/1", "a/b/2/3", "a/bc/1", "a/b-1", "a/b.snap", "ab"):
        store.create(key, b"x")
    assert keys(store, "a/b") == keys(store, "a/b/") == ["a/b/1", "a/b/2/3"]
    assert keys(store, "a") == ["a/b-1", "a/b.snap", "a/b/1", "a/b/2/3", "a/bc/1"]
    assert keys(store) == [*keys(store, "a"), "ab"]


@pytest.mark.parametrize("prefix", ["missing", "missing/deeper", "a/b/1", "a/b/1/x"])
def test_list_and_sweep_find_nothing_below_a_missing_folder_or_an_objects_key(
    store: Store, prefix: str
) -> None:
    store.create("a/b/1", b"x")
    assert keys(store, prefix) == []
    assert store.sweep(prefix) == 0


def test_a_listing_of_several_pages_returns_each_key_once_and_in_order(place: Place) -> None:
    names = [f"many/{number % 3}/{number:05}" for number in range(place.many)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(place.make or (lambda name: place.store.create(name, b"")), names))
    assert keys(place.store, "many") == sorted(names)


@pytest.mark.parametrize("after", ["a/b", "a/b/1", "a/b/2", "a/b/9", "b"])
def test_list_with_after_returns_only_the_keys_that_sort_after_it(store: Store, after: str) -> None:
    names = ["a/b/1", "a/b/2/3", "a/b/4", "a/b/4.json"]
    for key in names:
        store.create(key, b"x")
    assert [stored.key for stored in store.list("a/b", after=after)] == [key for key in names if key > after]


def test_list_tiers_returns_the_same_objects_as_list_with_new_ones_not_archived(store):
    for key in ("a/b/1 ü+%41.snap", "a/b/2/3", "a/bc/4"):
        store.create(key, b"x")
    for prefix in ("", "a/b", "none"):
        listed = [(each.key, each.size, each.etag, False) for each in store.list(prefix)]
        assert [
            (each.key, each.size, each.etag, each.archived) for each in store.list_tiers(prefix)
        ] == listed


def test_delete_removes_only_its_object_and_ignores_a_missing_key(store: Store) -> None:
    store.create("a/b", b"x")
    store.create("a/c", b"x")
    store.delete("a/b")
    store.delete("a/b")
    store.delete("never/was/there")
    assert keys(store) == ["a/c"]


def test_delete_if_unchanged_deletes_a_matching_object_and_ignores_a_missing_one(store: Store) -> None:
    sent = store.put(KEY, iter([b"first"]))
    store.delete_if_unchanged(store.head(KEY))
    assert keys(store) == []
    store.delete_if_unchanged(sent)
    store.delete_if_unchanged(replace(sent, key="never/was/there"))


def test_delete_if_unchanged_refuses_an_object_that_was_overwritten_meanwhile(store: Store) -> None:
    seen = store.put(KEY, iter([b"first"]))
    store.put(KEY, iter([b"other"]))
    with pytest.raises(ObjectChangedError):
        store.delete_if_unchanged(seen)
    assert read(store) == b"other"


@pytest.mark.parametrize("count", [0, 1, 2, 1_003])
def test_delete_many_removes_only_the_given_keys_and_ignores_missing_ones(place: Place, count: int) -> None:
    """The keys contain spaces, non-ASCII letters, and characters that need escaping in URLs and XML."""
    names = [f"a b/{number % 2}/{number:04} ü&<+%.snap" for number in range(count)]
    make = place.make or (lambda name: place.store.create(name, b"x"))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(make, [*names[::3], "a b/0/kept", "a b/kept"]))
    assert place.store.delete_many([*names, "never/was/there"]) == {}
    assert sorted(keys(place.store)) == ["a b/0/kept", "a b/kept"]
