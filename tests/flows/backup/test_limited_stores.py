"""Runs on stores with missing features: what they do, and what they never leave behind."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from tests.fakes.store import FaultyStore, MemoryStore
from tests.flows.limited_stores import (
    OverwritingStore,
    ReceiptlessStore,
    RenamingStore,
    UnconditionalStore,
)
from tests.flows.site import KEY, PREFIX, Site

from bao_backup.core.errors.storage import ObjectChangedError, StorageDeniedError
from bao_backup.core.storage.objects import Stored


def bodies(store: MemoryStore) -> list[str]:
    """The keys of all that the store has."""
    return [stored.key for stored in store.list("")]


def test_no_receipts_in_a_new_folder() -> None:
    """Before the first backup is sent, the run finds out that a receipt could not be written."""
    store = ReceiptlessStore()
    site = Site()
    flow = site.flow(store=store)
    with pytest.raises(StorageDeniedError):
        flow.take()
    assert "put" not in {method for method, _ in site.faulty.calls}
    assert bodies(store) == []


def test_no_receipts_any_more() -> None:
    """If the receipt cannot be written, its backup is deleted: retries leave nothing behind."""
    store = ReceiptlessStore()
    store.refusing = False
    site = Site()
    site.flow(store=store).take()
    store.refusing = True
    for attempt in range(3):
        with pytest.raises(StorageDeniedError):
            site.flow(store=store, key=f"{PREFIX}/2020-11-22T03-00-00Z-0000000{attempt}.snap").take()
    assert bodies(store) == [KEY, f"{KEY}.json"]


def test_another_etag_afterwards() -> None:
    """An upload whose ETag changes is read back, and counts if the bytes are the same."""
    site, store = Site(), RenamingStore()
    taken = site.flow(store=store).take()
    assert taken.warnings == ()
    assert bodies(store) == [KEY, f"{KEY}.json"]
    assert ("get", KEY) in site.faulty.calls


def test_another_etag_afterwards_on_a_store_that_locks() -> None:
    """The receipt keeps the time that only the upload's answer had; the backup is read back once."""
    site, store = Site(), RenamingStore(locked_for=timedelta(days=3))
    before = datetime.now(UTC)
    locked_until = site.flow(store=store).take().receipt.locked_until
    assert locked_until is not None
    assert locked_until >= before + timedelta(days=3)
    assert site.faulty.calls.count(("get", KEY)) == 1


def test_two_runs_in_a_new_folder() -> None:
    """Each run tests with its own object, and does not mistake the other's for a refusal."""
    tried = set()
    for number in (3, 4):
        site = Site(earlier=False)
        site.run(key=f"{PREFIX}/2020-11-22T03-00-00Z-0000000{number}.snap")
        tried.add(next(key for method, key in site.faulty.calls if method == "create"))
    assert len(tried) == 2


def test_another_object_afterwards() -> None:
    """An object with another ETag and other bytes is not ours, and stays."""

    class Replacing(RenamingStore):
        def head(self, key: str) -> Stored:
            if key == KEY and not self.replaced:
                self.replaced = True
                size = super().head(key).size
                super().put(key, iter([b"x" * size]))
            return super().head(key)

        replaced = False

    store = Replacing()
    with pytest.raises(ObjectChangedError):
        Site().flow(store=store).take()
    assert b"".join(store.get(KEY)).startswith(b"xxx")


def test_conditions_are_ignored() -> None:
    """The first run on such a store reports it, and its backup counts."""
    taken = Site().flow(store=OverwritingStore()).take()
    assert any("ignores conditional writes" in warning for warning in taken.warnings)


def test_conditions_are_refused() -> None:
    """The first run on such a store reports it, and its backup counts."""
    taken = Site().flow(store=UnconditionalStore()).take()
    assert any("rejects conditional writes" in warning for warning in taken.warnings)


@pytest.mark.parametrize("kind", [OverwritingStore, UnconditionalStore])
def test_later_runs_do_not_repeat_it(kind) -> None:
    """Nobody can change it, and `check` still reports it."""
    store = kind()
    store.put(f"{KEY.rpartition('/')[0]}/2020-01-01T00-00-00Z-00000000.snap", iter([b"earlier"]))
    assert not Site().flow(store=store).take().warnings


def test_an_object_of_another_size_is_not_read_back() -> None:
    """Its size already shows that it is different, and it may be large."""

    class Replacing(FaultyStore):
        replaced = False

        def head(self, key: str) -> Stored:
            if key == KEY and not self.replaced:
                self.replaced = True
                site.store.put(key, iter([b"another"]))
            return super().head(key)

    site = Site()
    store = Replacing(site.store)
    with pytest.raises(ObjectChangedError):
        site.flow(store=store).take()
    assert ("get", KEY) not in store.calls
    assert site.body(KEY) == b"another"
