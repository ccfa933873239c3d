"""Retention if receipts, signatures or deletions fail: no possibly good backup is deleted."""

from __future__ import annotations

import threading
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest
from tests.fakes.store import Fault, FaultyStore
from tests.flows.backup.test_signatures import SignedSite
from tests.flows.retention.test_plan import rewrite
from tests.flows.retention.test_prune import KEYS, crowded
from tests.flows.site import EARLIER, KEY, PREFIX, Site, plan_of

from bao_backup.core.catalog.names import receipt_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, ClusterIdentity
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import StorageClockError, StorageDeniedError, StorageUnavailableError
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.retention.plan import build_justified_plan, check_clock_skew, read_receipts
from bao_backup.flows.retention.prune import execute_plan
from bao_backup.flows.storage.read import CONCURRENCY, map_concurrently

#: Everything but the newest backup is too old for it.
OLD = RetentionPolicy(max_age=timedelta(days=1))
DENIED = StorageDeniedError("delete", "403")


def replace_receipt(site: Site, body: bytes) -> None:
    """Put another object in the place of the earliest receipt."""
    site.store.delete(receipt_key(EARLIER))
    site.store.create(receipt_key(EARLIER), body)


@pytest.mark.parametrize(
    ("spoil", "stays"),
    [
        (lambda site: replace_receipt(site, b'{"receipt": 2}'), True),
        (lambda site: replace_receipt(site, b"junk"), False),
        (lambda site: site.store.delete(receipt_key(EARLIER)), False),
    ],
    ids=["a newer version's", "junk", "deleted meanwhile"],
)
def test_an_old_backup_without_a_readable_receipt(spoil: Callable[[Site], None], stays: bool) -> None:
    """Only a newer version's receipt may protect its backup."""
    site = crowded()
    backups = site.catalogue()
    spoil(site)
    plan, *_ = build_justified_plan(site.store, backups, OLD, site.clock.now())
    assert (EARLIER in {each.backup.key for each in plan.kept}) == stays
    assert KEY in {each.backup.key for each in plan.dropped}


def test_an_old_backup_whose_receipt_cannot_be_read_now() -> None:
    """It stays until the store answers."""
    site = crowded()
    store = FaultyStore(site.store, [Fault("get", DENIED, key=receipt_key(EARLIER), times=9)])
    assert EARLIER in {each.backup.key for each in plan_of(store, OLD, site.clock.now()).kept}


def test_an_old_backup_whose_signature_cannot_be_read_now(tmp_path: Path) -> None:
    """It stays until the store answers."""
    site = SignedSite(tmp_path)
    site.clock.pass_(timedelta(days=2).total_seconds())
    (signature,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    for faults, stays in (([], False), ([Fault("get", DENIED, key=signature, times=9)], True)):
        store = FaultyStore(site.store, faults)
        plan, *_ = build_justified_plan(
            store, site.catalogue(), OLD, site.clock.now(), trusted=site.trusted()
        )
        assert (KEY in {each.backup.key for each in plan.kept}) == stays


def test_a_signature_that_cannot_be_deleted(tmp_path: Path) -> None:
    """Its backup stays whole, with its receipt."""
    site = SignedSite(tmp_path)
    (signature,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    store = FaultyStore(site.store, [Fault("delete", DENIED, key=signature)])
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    assert execute_plan(store, plan).failed == (f"{KEY}: 403",)
    assert KEY in site.proven()


def test_a_receipt_that_another_prune_deleted() -> None:
    """If the backup itself cannot be deleted, there is no receipt to write back."""
    site = crowded()
    plan = plan_of(site.store, RetentionPolicy(max_count=5), site.clock.now())
    site.store.delete(receipt_key(EARLIER))
    assert execute_plan(FaultyStore(site.store, [Fault("delete", DENIED, key=EARLIER)]), plan).failed
    assert EARLIER in site.visible()
    assert EARLIER not in site.proven()


def test_one_receipt_that_cannot_be_written_back_costs_no_other() -> None:
    """Only a run that must end stops after the first failure."""
    site = Site()
    site.clock.pass_(timedelta(hours=2).total_seconds())
    keys = [f"{PREFIX}/2020-11-22T03-00-{second:02}Z-00000003.snap" for second in range(2 * CONCURRENCY)]
    for key in keys:
        site.run(key=key)
    failed = threading.Event()

    class Waiting(FaultyStore):
        """The first receipt fails before the others are written."""

        def head(self, key: str) -> Stored:
            assert key == EARLIER or failed.wait(10)
            return super().head(key)

        def create(self, key: str, body: bytes) -> Stored:
            try:
                return super().create(key, body)
            finally:
                failed.set()

    faults = [Fault("delete", DENIED, key=key) for key in (EARLIER, *keys)]
    faults.append(Fault("create", StorageUnavailableError("create", "503"), key=receipt_key(EARLIER)))
    plan = plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    assert len(execute_plan(Waiting(site.store, faults), plan).failed) == len(keys)
    assert site.proven() == set(keys)


def test_a_cancelled_run_reads_no_receipts() -> None:
    """Each could take minutes on a store that does not answer."""
    site = crowded()
    site.stop.cancel("ended by SIGTERM")
    store = FaultyStore(site.store)
    bodies, errors = read_receipts(store, [EARLIER, KEY], site.stop)
    assert (bodies, set(errors), store.calls) == ({}, {EARLIER, KEY}, [])
    with pytest.raises(InterruptedRunError):
        build_justified_plan(store, site.catalogue(), OLD, site.clock.now(), stop=site.stop)


def test_receipts_are_read_at_once() -> None:
    """Each of two waits for the other."""
    both = threading.Barrier(2)
    assert set(map_concurrently(lambda _: both.wait(10), ["a", "b"]).values()) == {0, 1}


@pytest.mark.parametrize(("more", "read"), [(0, True), (1, False)])
def test_the_size_of_the_largest_receipt(more: int, read: bool) -> None:
    """An object with one more byte is not a receipt."""
    site = Site()
    replace_receipt(site, bytes(MAX_RECEIPT_BYTES + more))
    bodies, errors = read_receipts(site.store, [EARLIER], None)
    assert (EARLIER in bodies, EARLIER in errors) == (read, not read)
    assert all(isinstance(error, VerificationError) for error in errors.values())


def test_whose_folder_it_is_when_nobody_says() -> None:
    """The newest receipt names the cluster: backups of another cluster stay."""
    site = crowded()
    rewrite(site, EARLIER, cluster=ClusterIdentity(namespace="default", name="prod", id="another"))
    plan, *_ = build_justified_plan(site.store, site.catalogue(), OLD, site.clock.now())
    assert {each.backup.key for each in plan.dropped} == {KEY, *KEYS[:3]}


@pytest.mark.parametrize(("hours", "words"), [(2, "2h ahead of"), (-2, "2h behind")])
def test_which_clock_is_ahead(hours: int, words: str) -> None:
    """The error says it, so that a person corrects the right one."""
    with pytest.raises(StorageClockError, match=f"the store's clock is {words} this machine's"):
        check_clock_skew(timedelta(hours=hours), "store")
