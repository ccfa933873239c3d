"""Guessing from the stored backups whether a target is meant to be encrypted."""

from datetime import UTC, datetime

import pytest
from tests.fakes.store import MemoryStore
from tests.flows.site import PREFIX

from bao_backup.core.catalog.names import backup_key, receipt_key, stored_key
from bao_backup.flows.targets.recipients import seems_encrypted


def store_with(backups: list[tuple[str, bool]]) -> MemoryStore:
    """Return a store with a good backup for each pair of class and "is encrypted", oldest first."""
    store = MemoryStore()
    for day, (kind, encrypted) in enumerate(backups, start=1):
        taken = datetime(2020, 1, day, tzinfo=UTC)
        key = stored_key(backup_key(PREFIX, taken, "0123abcd", kind), encrypted=encrypted)
        store.put(key, [b"snapshot"])
        store.put(receipt_key(key), [b"{}"])
    return store


@pytest.mark.parametrize("count", [1, 5])
@pytest.mark.parametrize("kind", ["pre-restore", "break-glass"])
def test_a_target_still_seems_encrypted_after_plaintext_safety_backups_or_resealed_copies(kind, count):
    """Otherwise one such backup would let the next write go out in plaintext, too."""
    assert seems_encrypted(store_with([("", True), *[(kind, False)] * count]), PREFIX)


@pytest.mark.parametrize("kind", ["", "pre-restore", "break-glass"])
def test_a_target_seems_encrypted_if_its_newest_backup_of_any_class_is(kind: str) -> None:
    assert seems_encrypted(store_with([("", False), (kind, True)]), PREFIX)


@pytest.mark.parametrize("backups", [[], [("", False)], [("", True), ("", False)]], ids=str)
def test_a_target_does_not_seem_encrypted_if_it_is_empty_or_its_latest_backup_is_plaintext(
    backups: list[tuple[str, bool]],
) -> None:
    assert not seems_encrypted(store_with(backups), PREFIX)


def test_an_encrypted_snapshot_without_a_receipt_does_not_make_a_target_seem_encrypted():
    store = store_with([("", False), ("", True)])
    (receipt,) = (stored.key for stored in store.list(PREFIX) if stored.key.endswith(".age.json"))
    store.delete(receipt)
    assert not seems_encrypted(store, PREFIX)
