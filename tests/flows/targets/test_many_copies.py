"""Copying many backups: requests overlap, but order, marks and verdicts are those of one at a time."""

import threading
import time
from collections import Counter
from datetime import UTC, datetime
from functools import cache

import pytest
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.site import PREFIX, Site, snapshot
from tests.flows.targets.test_copy import all_in, backups_in
from tests.flows.verify.test_many import CrowdedStore
from tests.harness.age import key_pair

from bao_backup.core.catalog.names import plain_key, receipt_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import StorageDeniedError, StorageThrottledError
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.core.targets.copies import missing_copies
from bao_backup.flows.retention.copy_continuity import CopyContinuity
from bao_backup.flows.retention.pins import pin_backup
from bao_backup.flows.targets.copy import CopyFlow
from bao_backup.flows.verify.verdicts import VerifyVerdict
from bao_backup.flows.verify.verify import VerifyFlow
from bao_backup.wiring import load_identities

pytestmark = pytest.mark.thorough

#: Oldest first.
KEYS = [f"{PREFIX}/2020-11-22T01-{minute:02}-00Z-{minute:08}.snap" for minute in range(48)]
#: The first backup after a loss.
LOSS = 30
MOUNT = b"logical/0b3c9a1e-0000-4000-8000-000000000001/"
THROTTLED = StorageThrottledError("use it", "503 SlowDown")
WAYS = ["unchanged", "encrypting", "decrypting"]


@pytest.fixture(scope="module")
def identity(tmp_path_factory):
    return key_pair(tmp_path_factory.mktemp("age") / "identity")


@cache
def history(recipients):
    """Return the objects of backups that lose most of their data at `LOSS`, without the source's mark."""
    site = Site(earlier=False)
    for number, key in enumerate(KEYS):
        records = [(MOUNT + b"%d" % entry, b"value") for entry in range(300 if number < LOSS else 10)]
        site.archive = b"".join(build_archive(records, index=number + 1, term=2, level=1))
        site.clock.pass_(60)
        site.run(key=key + ".age" * bool(recipients), recipients=recipients)
    return {key: body for key, body in all_in(site.store).items() if ".shrunk-" not in key}


class Copier:
    """A source with the history, and a destination that has its oldest backup, so that the order matters."""

    def __init__(self, way, identity):
        file, recipient = identity
        self.site = Site(earlier=False)
        self.site.clock.pass_(3600)
        self.recipients = (recipient,) if way == "encrypting" else ()
        self.identities = load_identities((file,))
        for key, body in history((recipient,) if way == "decrypting" else ()).items():
            self.site.store.create(key, body)
        self.copies = MemoryStore(now=self.site.clock.now)
        list(self.start(self.copies, backups_in(self.site.store)[-1:]))

    def key(self, number):
        """The key of a copy."""
        return KEYS[number] + ".age" * bool(self.recipients)

    def start(self, destination, backups=None):
        copies = backups_in(self.copies)
        backups = backups or missing_copies(backups_in(self.site.store), copies)
        flow = CopyFlow(
            self.site.store,
            destination,
            self.site.context._replace(identities=self.identities),
            recipients=self.recipients,
            continuity=CopyContinuity(destination, PREFIX, copies, 50, (), self.site.reporter),
            decrypt_keys={backup.key for backup in backups if backup.key.endswith(".age")},
            copies=copies,
        )
        return flow.copy_all(backups)

    def failures(self, destination):
        """Copy what is missing, and return the reasons of the failures by number."""
        verdicts = list(self.start(destination))
        numbers = [KEYS.index(plain_key(verdict.key)) for verdict in verdicts]
        assert numbers in (sorted(numbers), sorted(numbers, reverse=True))
        return {
            number: verdict.reason
            for number, verdict in zip(numbers, verdicts, strict=True)
            if verdict.reason
        }

    def numbers(self, state):
        """The numbers of the copies that are in this state."""
        return sorted(
            KEYS.index(plain_key(copy.key)) for copy in backups_in(self.copies) if getattr(copy, state)
        )

    def assert_complete(self):
        assert self.numbers("good") == list(range(len(KEYS)))
        assert self.numbers("shrunk") == [LOSS]
        context = self.site.context._replace(identities=self.identities)
        verdicts = VerifyFlow("default", "prod", self.copies, context).verify_all(backups_in(self.copies))
        assert {verdict.verdict for verdict in verdicts} == {VerifyVerdict.PROVEN}


@pytest.fixture(params=WAYS)
def copier(request, identity):
    return Copier(request.param, identity)


def test_uploads_and_receipts_overlap_and_the_comparisons_cost_no_requests(copier):
    late = {copier.key(number) for number in range(40, 48)}
    uploads, receipts = (threading.Barrier(len(late), timeout=30) for _ in range(2))

    class Store(FaultyStore):
        def put(self, key, chunks):
            if key in late:
                uploads.wait()
            return super().put(key, chunks)

        def create(self, key, body):
            if key.removesuffix(".json") in late:
                receipts.wait()
            return super().create(key, body)

    store = Store(copier.copies)
    assert copier.failures(store) == {}
    assert [key for method, key in store.calls if method == "get"] == [receipt_key(copier.key(0))]
    copier.assert_complete()


@pytest.mark.parametrize("limit", [1, 2])
def test_a_store_that_throttles_gets_every_copy_and_each_snapshot_once(copier, limit):
    store = CrowdedStore(copier.copies, limit)
    assert copier.failures(store) == {}
    assert store.refused
    assert set(Counter(key for method, key in store.calls if method == "put").values()) == {1}
    copier.assert_complete()


@pytest.mark.parametrize("lost_answer", [False, True])
@pytest.mark.parametrize("number", [LOSS - 1, LOSS, LOSS + 1])
@pytest.mark.parametrize(("method", "suffix"), [("head", ""), ("put", ""), ("create", ".json")])
def test_a_hiccup_around_a_loss_does_not_move_its_mark(copier, method, suffix, number, lost_answer):
    fault = Fault(method, THROTTLED, key=copier.key(number) + suffix, lost_answer=lost_answer)
    assert copier.failures(FaultyStore(copier.copies, [fault])) == {}
    copier.assert_complete()


def test_no_later_copy_counts_while_the_receipt_of_a_marked_one_is_on_its_way(copier):
    counted = []

    class Store(FaultyStore):
        def create(self, key, body):
            if key == receipt_key(copier.key(LOSS)):
                time.sleep(0.3)
                counted.extend(copier.numbers("good"))
            return super().create(key, body)

    assert copier.failures(Store(copier.copies)) == {}
    assert max(counted) < LOSS


def test_if_the_first_backup_after_a_loss_is_refused_the_next_one_gets_the_mark(copier):
    denied = Fault("put", StorageDeniedError("write", "no"), key=copier.key(LOSS), times=9)
    assert copier.failures(FaultyStore(copier.copies, [denied])) == {LOSS: StorageDeniedError.reason}
    assert copier.numbers("shrunk") == [LOSS + 1]


def test_a_damaged_backup_is_marked_once_and_not_copied(copier):
    damaged = backups_in(copier.site.store)[-21]
    copier.site.store.put(damaged.key, iter([snapshot(9)]))
    assert list(copier.failures(copier.copies)) == [20]
    assert sum(".damaged-" in key for key in all_in(copier.site.store)) == 1
    assert not any(key.startswith(KEYS[20]) for key in all_in(copier.copies))


def test_the_first_backup_and_those_with_a_pin_or_an_earlier_copy_go_alone(copier):
    pin_backup(copier.site.store, backups_in(copier.site.store)[-21], datetime(2030, 1, 1, tzinfo=UTC), b"{}")
    copier.copies.put(copier.key(40), iter([b"junk"]))
    store = CrowdedStore(copier.copies, limit=100)
    assert copier.failures(store) == {}
    for number in (1, 20, 40):
        assert {crowd for key, crowd in store.crowds if key.startswith(KEYS[number])} == {1}
    assert max(crowd for _, crowd in store.crowds) > 1
    copier.assert_complete()


def test_after_a_signal_no_upload_is_running_and_each_copy_has_its_verdict(copier):
    uploading = set()

    class Store(FaultyStore):
        def put(self, key, chunks):
            uploading.add(key)
            try:
                stored = super().put(key, chunks)
                if key == copier.key(20):
                    copier.site.stop.cancel("SIGINT")
                    time.sleep(0.3)
                return stored
            finally:
                uploading.remove(key)

    verdicts = []
    with pytest.raises(InterruptedRunError):
        verdicts.extend(copier.start(Store(copier.copies)))
    assert not uploading
    assert [0, *sorted(KEYS.index(plain_key(verdict.key)) for verdict in verdicts)] == copier.numbers("good")
    copier.site.stop = Site(earlier=False).stop
    assert copier.failures(copier.copies) == {}
    copier.assert_complete()


def test_copies_that_another_run_has_made_since_the_listing_are_not_replaced(copier):
    store = FaultyStore(copier.copies)
    late_run = copier.start(store)
    assert copier.failures(copier.copies) == {}
    assert {verdict.verdict for verdict in late_run} == {VerifyVerdict.COPIED}
    assert [key for method, key in store.calls if method in ("put", "replace")] == []
    assert copier.numbers("good") == list(range(len(KEYS)))
