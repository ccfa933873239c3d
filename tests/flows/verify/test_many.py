"""Verifying many backups: requests overlap, but verdicts, messages and marks are those of one at a time."""

import threading
import time
from collections import Counter
from contextlib import contextmanager

import msgspec
import pytest
from tests.fakes.store import Fault, FaultyStore
from tests.flows.site import PREFIX, Site, snapshot

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import ObjectArchivedError, StorageDeniedError, StorageThrottledError
from bao_backup.flows.storage.prefetch import MAX_CALLS
from bao_backup.flows.verify import many
from bao_backup.flows.verify.verdicts import VerifyVerdict
from bao_backup.flows.verify.verify import VerifyFlow

#: Newest first. `prefetch` reaches its full concurrency at LATE.
KEYS = [f"{PREFIX}/2020-11-22T03-{minute:02}-00Z-{minute:08}.snap" for minute in range(3 * MAX_CALLS)][::-1]
LATE = KEYS[-MAX_CALLS:]


def filled_site():
    site = Site(earlier=False)
    for key in KEYS:
        site.run(key=key)
    site.reporter.words.clear()
    return site


def flow_for(site, store, **options):
    return VerifyFlow("default", "prod", store, site.context, **options)


class CrowdedStore(FaultyStore):
    """Records how many requests were in flight at the start of each, and throttles those beyond `limit`."""

    def __init__(self, store, limit=MAX_CALLS, throttled=("head", "get", "create")):
        super().__init__(store)
        self.limit, self.throttled = limit, throttled
        self.in_flight = 0
        self.crowds = []
        self.refused = 0

    @contextmanager
    def request(self, method, key):
        with self._lock:
            self.in_flight += 1
            self.crowds.append((key, self.in_flight))
            is_refused = self.in_flight > self.limit and method in self.throttled
            self.refused += is_refused
        try:
            time.sleep(0.003)
            if is_refused:
                raise StorageThrottledError(f"{method} {key}", "503 SlowDown")
            yield
        finally:
            with self._lock:
                self.in_flight -= 1

    def head(self, key):
        with self.request("head", key):
            return super().head(key)

    def get(self, key, *, etag=None):
        with self.request("get", key):
            return iter(list(super().get(key, etag=etag)))

    def create(self, key, body):
        with self.request("create", key):
            return super().create(key, body)


@pytest.mark.parametrize(("read_only", "writes"), [(False, len(KEYS)), (True, 0)])
def test_small_backups_are_verified_concurrently_with_no_extra_request(read_only, writes):
    site = filled_site()
    together = threading.Barrier(MAX_CALLS, timeout=30)

    class Store(FaultyStore):
        def head(self, key):
            if key in LATE:
                together.wait()
            return super().head(key)

    store = Store(site.store)
    verdicts = list(flow_for(site, store, read_only=read_only).verify_all(site.catalogue()))
    assert [(each.key, each.verdict) for each in verdicts] == [(key, VerifyVerdict.PROVEN) for key in KEYS]
    expected = Counter(head=len(KEYS), get=2 * len(KEYS), create=writes)
    assert Counter(method for method, _ in store.calls) == expected
    assert sum(len(backup.verified) for backup in site.catalogue()) == writes


def site_with_faulty_backups():
    """Return a site with a damaged, a repaired, an unproven and a lost backup, and a malformed receipt."""
    site = filled_site()
    damaged, repaired, unproven, lost, malformed = KEYS[10:20:2]
    good = site.body(repaired)
    for key in (damaged, repaired):
        site.store.put(key, iter([snapshot(9)]))
    list(flow_for(site, site.store).verify_all([site.catalogue()[12]]))
    assert site.catalogue()[12].damaged
    site.store.put(repaired, iter([good]))
    site.store.delete(receipt_key(unproven))
    site.store.delete(lost)
    site.store.put(receipt_key(malformed), iter([b"junk"]))
    site.reporter.words.clear()
    return site


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize(
    ("limit", "throttled"),
    [(MAX_CALLS, ()), (1, ("head", "get", "create")), (2, ("get",)), (1, ("create",))],
)
def test_verdicts_messages_and_marks_equal_those_of_single_verifications(limit, throttled, read_only):
    alone, site = site_with_faulty_backups(), site_with_faulty_backups()
    flow = flow_for(alone, alone.store, read_only=read_only)
    expected = [verdict for backup in alone.catalogue() for verdict in flow.verify_all([backup])]
    store = CrowdedStore(site.store, limit, throttled)
    assert list(flow_for(site, store, read_only=read_only).verify_all(site.catalogue())) == expected
    assert site.reporter.words == alone.reporter.words
    assert site.visible() == alone.visible()
    assert site.catalogue()[10].damaged is not read_only
    assert store.refused or not throttled or (read_only and throttled == ("create",))


def test_a_spoiled_transfer_is_reported_as_not_checked_and_marks_nothing():
    site = filled_site()
    spoiled = {LATE[0]: [b"junk"]}

    class Store(FaultyStore):
        def get(self, key, *, etag=None):
            return iter(spoiled.pop(key, None) or super().get(key, etag=etag))

    verdicts = list(flow_for(site, Store(site.store)).verify_all(site.catalogue()))
    assert {each.key: each.reason for each in verdicts if each.reason} == {LATE[0]: "ReadingsDiffer"}
    assert len(site.reporter.words) == len(KEYS) + 1  # the second read is announced
    assert site.proven() == set(KEYS)


@pytest.mark.parametrize(
    ("method", "error", "verdict"),
    [
        ("create", StorageDeniedError, VerifyVerdict.PROVEN),
        ("head", ObjectArchivedError, VerifyVerdict.FAILED),
    ],
)
def test_a_lasting_refusal_is_reported_without_a_second_attempt(method, error, verdict):
    site = filled_site()
    store = FaultyStore(site.store, [Fault(method, error("use it", "refused"), times=1000)])
    verdicts = list(flow_for(site, store).verify_all(site.catalogue()))
    assert [(each.verdict, "refused" in each.message) for each in verdicts] == [(verdict, True)] * len(KEYS)
    assert sum(called == "head" for called, _ in store.calls) == len(KEYS)


def test_a_backup_without_a_receipt_has_the_store_to_itself():
    site = filled_site()
    site.store.delete(receipt_key(LATE[0]))
    store = CrowdedStore(site.store)
    verdicts = list(flow_for(site, store).verify_all(site.catalogue()))
    assert [each.key for each in verdicts if each.verdict is VerifyVerdict.ADOPTED] == [LATE[0]]
    assert {crowd for key, crowd in store.crowds if key.startswith(LATE[0])} == {1}


def test_backups_of_a_few_mib_are_verified_concurrently_within_the_limit_of_memory():
    site = filled_site()
    backups = [msgspec.structs.replace(backup, size=10 << 20) for backup in site.catalogue()]
    store = CrowdedStore(site.store)
    assert len(list(flow_for(site, store).verify_all(backups))) == len(KEYS)
    assert 1 < max(crowd for _, crowd in store.crowds) <= many.MAX_OVERLAPPING_BYTES // (10 << 20)


def test_large_backups_are_read_one_at_a_time_and_report_their_progress(monkeypatch):
    site = filled_site()
    size = site.catalogue()[0].size
    monkeypatch.setattr(many, "MAX_OVERLAPPING_BYTES", size - 1)
    totals = []
    monkeypatch.setattr(site.reporter, "progress", lambda done, _total: totals.append(done))
    store = CrowdedStore(site.store)
    assert len(list(flow_for(site, store).verify_all(site.catalogue()))) == totals.count(size) == len(KEYS)
    assert {crowd for _, crowd in store.crowds} == {1}


def test_a_signal_ends_the_verification_while_a_request_hangs():
    site = filled_site()
    released = threading.Event()

    class Store(FaultyStore):
        def head(self, key):
            if key == LATE[0]:
                site.stop.cancel("SIGINT")
                assert released.wait(30)
            return super().head(key)

    store = Store(site.store)
    with pytest.raises(InterruptedRunError):
        list(flow_for(site, store).verify_all(site.catalogue()))
    assert ("head", LATE[0]) not in store.calls
    released.set()
