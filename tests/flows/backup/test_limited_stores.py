"""Backup runs on stores that lack a feature: what the runs report, and that they leave no debris."""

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
    """Return the keys of all objects in the store."""
    return [stored.key for stored in store.list("")]


def test_the_first_run_fails_before_uploading_if_the_store_denies_receipts() -> None:
    store = ReceiptlessStore()
    site = Site()
    flow = site.flow(store=store)
    with pytest.raises(StorageDeniedError):
        flow.take()
    assert "put" not in {method for method, _ in site.faulty.calls}
    assert bodies(store) == []


def test_runs_that_cannot_write_their_receipt_fail_and_delete_their_snapshot() -> None:
    """Repeated attempts must not fill the store with snapshots that do not count."""
    store = ReceiptlessStore()
    store.refusing = False
    site = Site()
    site.flow(store=store).take()
    store.refusing = True
    for attempt in range(3):
        with pytest.raises(StorageDeniedError):
            site.flow(store=store, key=f"{PREFIX}/2020-11-22T03-00-00Z-0000000{attempt}.snap").take()
    assert bodies(store) == [KEY, f"{KEY}.json"]


def test_an_upload_whose_etag_changes_is_read_back_and_accepted_if_the_bytes_match() -> None:
    site, store = Site(), RenamingStore()
    taken = site.flow(store=store).take()
    assert taken.warnings == ()
    assert bodies(store) == [KEY, f"{KEY}.json"]
    assert ("get", KEY) in site.faulty.calls


def test_a_changed_etag_on_a_locking_store_keeps_the_lock_time_in_the_receipt() -> None:
    """Only the response to the upload contains the lock time. The backup is read back once."""
    site, store = Site(), RenamingStore(locked_for=timedelta(days=3))
    before = datetime.now(UTC)
    locked_until = site.flow(store=store).take().receipt.locked_until
    assert locked_until is not None
    assert locked_until >= before + timedelta(days=3)
    assert site.faulty.calls.count(("get", KEY)) == 1


def test_two_first_runs_in_an_empty_folder_probe_the_store_with_different_keys() -> None:
    """Otherwise one run could mistake the other's probe object for a refusal by the store."""
    tried = set()
    for number in (3, 4):
        site = Site(earlier=False)
        site.run(key=f"{PREFIX}/2020-11-22T03-00-00Z-0000000{number}.snap")
        tried.add(next(key for method, key in site.faulty.calls if method == "create"))
    assert len(tried) == 2


def test_an_upload_replaced_by_other_bytes_fails_the_run_and_the_replacement_is_kept() -> None:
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


def test_the_first_backup_succeeds_with_a_warning_if_the_store_ignores_conditional_writes() -> None:
    taken = Site().flow(store=OverwritingStore()).take()
    assert any("ignores conditional writes" in warning for warning in taken.warnings)


def test_the_first_backup_succeeds_with_a_warning_if_the_store_rejects_conditional_writes() -> None:
    taken = Site().flow(store=UnconditionalStore()).take()
    assert any("rejects conditional writes" in warning for warning in taken.warnings)


@pytest.mark.parametrize("kind", [OverwritingStore, UnconditionalStore])
def test_a_backup_does_not_warn_about_conditional_writes_if_an_earlier_snapshot_exists(kind) -> None:
    """The store ignores or rejects conditional writes.

    One warning is enough, since the user cannot change how the store behaves, and `check` still reports it.
    """
    store = kind()
    store.put(f"{KEY.rpartition('/')[0]}/2020-01-01T00-00-00Z-00000000.snap", iter([b"earlier"]))
    assert not Site().flow(store=store).take().warnings


def test_an_upload_replaced_by_an_object_of_another_size_fails_without_reading_it() -> None:
    """The size already shows that the object differs, and the object may be large."""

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
