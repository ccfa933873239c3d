"""A search through many untrusted backups checks each one once, and most of them concurrently."""

import threading

import pytest
from tests.flows.backup.test_signatures import make_key
from tests.flows.catalog.test_earlier_clusters import Delaying
from tests.flows.retention.timeline import Timeline, receipt_for
from tests.flows.site import PREFIX, Site

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.core.errors.verification import UntrustedBackupError
from bao_backup.flows.catalog.find import find_backup


class SignedTarget(Timeline):
    """A target that is searched with one trusted key."""

    def __init__(self, folder):
        super().__init__()
        self._key, pem = make_key(folder)
        self._trusted = [read_public_key(pem, "of the test")]
        self.reporter = Site(earlier=False).reporter

    def add(self, slots, *, signed):
        self.signing_key = self._key if signed else None
        return [self.put(receipt_for(slot)) for slot in slots]

    def find(self, keyword="latest"):
        backups = self.backups()
        return find_backup(self.store, PREFIX, backups, keyword, self._trusted, self.reporter, self.now).key


@pytest.fixture
def target(tmp_path):
    return SignedTarget(tmp_path)


@pytest.mark.parametrize("keyword", ["latest", "oldest", "random"])
def test_if_no_key_fits_there_is_one_error_and_few_serial_requests(target, keyword):
    target.add(range(200), signed=False)
    threads = []
    target.store = Delaying(target.bucket, lambda _: threads.append(threading.current_thread()))
    with pytest.raises(UntrustedBackupError):
        target.find(keyword)
    assert (target.reporter.words, len(threads)) == ([], 400)
    assert threads.count(threading.current_thread()) < 30


def test_a_trusted_newest_backup_costs_only_its_receipt_and_its_signature(target):
    *_, newest = target.add(range(9), signed=True)
    target.store = Delaying(target.bucket, lambda _: None)
    assert (target.find(), len(target.store.calls), target.reporter.words) == (newest, 2, [])


def test_a_day_of_untrusted_backups_gives_one_warning(target):
    *_, trusted = target.add(range(9), signed=True)
    target.add(range(9, 33), signed=False)
    assert (target.find(), len(target.reporter.words)) == (trusted, 1)


def test_an_unreadable_receipt_matters_only_if_the_search_gets_that_far(target):
    older, trusted = target.add(range(2), signed=True)
    target.add(range(2, 10), signed=False)
    target.spoil(receipt_key(older), "denied")
    assert target.find() == trusted
    target.spoil(receipt_key(trusted), "denied")
    with pytest.raises(StorageDeniedError):
        target.find()
