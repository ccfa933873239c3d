"""A safety backup or a resealed copy lists its target before it is stored in plaintext."""

from datetime import UTC, datetime

import pytest
from tests.fakes.store import MemoryStore
from tests.flows.site import PREFIX

from bao_backup.core.catalog.names import backup_key, receipt_key, stored_key
from bao_backup.core.catalog.plaintext import PlaintextRule
from bao_backup.core.errors.storage import StorageDeniedError, StorageError
from bao_backup.flows.targets.recipients import find_one_off_refusal


@pytest.fixture
def encrypted_store():
    store = MemoryStore()
    key = stored_key(backup_key(PREFIX, datetime(2020, 1, 1, tzinfo=UTC), "0123abcd", ""), encrypted=True)
    store.put(key, [b"snapshot"])
    store.put(receipt_key(key), [b"{}"])
    return store


def fail_listing(store, monkeypatch, error):
    def fail(*_arguments):
        raise error("list", "it failed")

    monkeypatch.setattr(store, "list", fail)


def test_encrypted_backups_refuse_the_write_unless_listing_is_denied(encrypted_store, monkeypatch):
    assert find_one_off_refusal(encrypted_store, PREFIX, PlaintextRule.UNLESS_ENCRYPTED)
    fail_listing(encrypted_store, monkeypatch, StorageDeniedError)
    assert find_one_off_refusal(encrypted_store, PREFIX, PlaintextRule.UNLESS_ENCRYPTED) is None


def test_any_other_failure_of_the_listing_is_raised(encrypted_store, monkeypatch):
    fail_listing(encrypted_store, monkeypatch, StorageError)
    with pytest.raises(StorageError):
        find_one_off_refusal(encrypted_store, PREFIX, PlaintextRule.UNLESS_ENCRYPTED)
