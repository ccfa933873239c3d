"""Retention when receipts, signatures or deletions fail: a backup that may be good is not deleted."""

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

from bao_backup.core.catalog.listing import build_catalog
from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import MAX_RECEIPT_BYTES, ClusterIdentity
from bao_backup.core.errors.base import InterruptedRunError
from bao_backup.core.errors.storage import (
    ObjectLockedError,
    StorageClockError,
    StorageDeniedError,
    StorageUnavailableError,
)
from bao_backup.core.errors.verification import VerificationError
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.storage.objects import Stored
from bao_backup.flows.retention.plan import build_justified_plan, check_clock_skew, read_receipts
from bao_backup.flows.retention.prune import execute_plan
from bao_backup.flows.storage.read import CONCURRENCY, map_concurrently

#: Under this policy, every backup but the newest is too old.
OLD = RetentionPolicy(max_age=timedelta(days=1))
DENIED = StorageDeniedError("delete", "403")


def replace_receipt(site: Site, body: bytes) -> None:
    """Replace the oldest backup's receipt with `body`."""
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
def test_an_expired_backup_is_kept_if_its_receipt_is_of_a_newer_version_but_not_if_junk(
    spoil: Callable[[Site], None], stays: bool
) -> None:
    """A receipt that was deleted meanwhile does not protect its backup either."""
    site = crowded()
    backups = site.catalogue()
    spoil(site)
    plan, *_ = build_justified_plan(site.store, backups, OLD, site.clock.now())
    assert (EARLIER in {each.backup.key for each in plan.kept}) == stays
    assert KEY in {each.backup.key for each in plan.dropped}


def test_an_expired_backup_is_kept_while_reading_its_receipt_is_denied() -> None:
    site = crowded()
    store = FaultyStore(site.store, [Fault("get", DENIED, key=receipt_key(EARLIER), times=9)])
    assert EARLIER in {each.backup.key for each in plan_of(store, OLD, site.clock.now()).kept}


def test_an_expired_backup_is_kept_while_reading_its_signature_is_denied(tmp_path: Path) -> None:
    site = SignedSite(tmp_path)
    site.clock.pass_(timedelta(days=2).total_seconds())
    (signature,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    for faults, stays in (([], False), ([Fault("get", DENIED, key=signature, times=9)], True)):
        store = FaultyStore(site.store, faults)
        plan, *_ = build_justified_plan(
            store, site.catalogue(), OLD, site.clock.now(), trusted=site.trusted()
        )
        assert (KEY in {each.backup.key for each in plan.kept}) == stays


@pytest.mark.parametrize("snapshot", ["exists", "no answer"])
def test_an_expired_backup_that_looks_lost_is_kept_while_its_snapshot_may_exist(snapshot: str) -> None:
    """The listing may be incomplete, and deleting the receipt would leave a good backup unproven."""
    site = crowded()
    backups = build_catalog((stored for stored in site.store.list(PREFIX) if stored.key != EARLIER), PREFIX)
    outage = Fault("head", StorageUnavailableError("inspect", "503"), key=EARLIER)
    store = FaultyStore(site.store, [outage] if snapshot == "no answer" else [])
    plan, *_ = build_justified_plan(store, backups, OLD, site.clock.now())
    assert {each.backup.key for each in plan.dropped} == {KEY, *KEYS[:3]}


def test_a_signature_that_cannot_be_deleted_is_no_failure_and_goes_with_the_next_dropped_backup(tmp_path):
    site = SignedSite(tmp_path)
    (signature,) = (key for key in site.visible() if f"{KEY}.taken-" in key)
    store = FaultyStore(site.store, [Fault("delete", DENIED, key=signature, times=9)])
    outcome = execute_plan(store, plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now()))
    assert (outcome.failed, KEY in outcome.dropped) == ((), True)
    assert {key for key in site.visible() if key.startswith(KEY)} == {signature}
    site.clock.pass_(timedelta(hours=2).total_seconds())
    site.run(key=backup_key(PREFIX, site.clock.now(), "0000000f"))
    assert execute_plan(
        site.store, plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now())
    ).dropped
    assert signature not in site.visible()


class IgnoringStore(FaultyStore):
    """Accepts the deletion of the snapshot `KEY`, but keeps it."""

    def delete_many(self, keys):
        return super().delete_many([key for key in keys if key != KEY])


@pytest.mark.parametrize("refusal", [DENIED, ObjectLockedError("delete", "a legal hold"), None])
def test_a_backup_that_the_store_does_not_delete_keeps_its_signature_until_it_does(tmp_path, refusal):
    site = SignedSite(tmp_path)
    objects = {key for key in site.visible() if key.startswith(KEY)}
    holding = IgnoringStore(site.store)
    if refusal:
        holding = FaultyStore(site.store, [Fault("delete", refusal, key=KEY, times=9)])
    for store, left in ((holding, objects), (holding, objects), (site.store, set())):
        plan, *_ = build_justified_plan(
            store, site.catalogue(), RetentionPolicy(max_count=1), site.clock.now(), trusted=site.trusted()
        )
        assert bool(execute_plan(store, plan).failed) is bool(left)
        assert {key for key in site.visible() if key.startswith(KEY)} == left


def test_a_failed_deletion_writes_back_no_receipt_if_another_prune_deleted_it_first() -> None:
    site = crowded()
    plan = plan_of(site.store, RetentionPolicy(max_count=5), site.clock.now())
    site.store.delete(receipt_key(EARLIER))
    assert execute_plan(FaultyStore(site.store, [Fault("delete", DENIED, key=EARLIER)]), plan).failed
    assert EARLIER in site.visible()
    assert EARLIER not in site.proven()


def test_a_failure_to_write_back_one_receipt_does_not_stop_writing_back_the_others() -> None:
    """A prune writes receipts back when it cannot delete their snapshots.

    This prune is not cancelled, so it has no reason to give up after the first failure.
    """
    site = Site()
    site.clock.pass_(timedelta(hours=2).total_seconds())
    keys = [f"{PREFIX}/2020-11-22T03-00-{second:02}Z-00000003.snap" for second in range(2 * CONCURRENCY)]
    for key in keys:
        site.run(key=key)
    failed = threading.Event()

    class Waiting(FaultyStore):
        """Delays the other receipts until the write of the first one has failed."""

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


def test_after_a_cancellation_read_receipts_reads_nothing_and_planning_is_interrupted() -> None:
    """Each read could take minutes on an unresponsive store."""
    site = crowded()
    site.stop.cancel("ended by SIGTERM")
    store = FaultyStore(site.store)
    bodies, errors = read_receipts(store, [EARLIER, KEY], site.stop)
    assert (bodies, set(errors), store.calls) == ({}, {EARLIER, KEY}, [])
    with pytest.raises(InterruptedRunError):
        build_justified_plan(store, site.catalogue(), OLD, site.clock.now(), stop=site.stop)


def test_map_concurrently_runs_two_calls_in_parallel() -> None:
    """Each call waits at a barrier for the other. Retention reads receipts with this function."""
    both = threading.Barrier(2)
    assert set(map_concurrently(lambda _: both.wait(10), ["a", "b"]).values()) == {0, 1}


@pytest.mark.parametrize(("more", "read"), [(0, True), (1, False)])
def test_a_receipt_of_the_maximum_size_is_read_and_one_more_byte_is_rejected(more: int, read: bool) -> None:
    site = Site()
    replace_receipt(site, bytes(MAX_RECEIPT_BYTES + more))
    bodies, errors = read_receipts(site.store, [EARLIER], None)
    assert (EARLIER in bodies, EARLIER in errors) == (read, not read)
    assert all(isinstance(error, VerificationError) for error in errors.values())


def test_without_a_cluster_id_retention_prunes_only_the_cluster_of_the_newest_receipt() -> None:
    site = crowded()
    rewrite(site, EARLIER, cluster=ClusterIdentity(namespace="default", name="prod", id="another"))
    plan, *_ = build_justified_plan(site.store, site.catalogue(), OLD, site.clock.now())
    assert {each.backup.key for each in plan.dropped} == {KEY, *KEYS[:3]}


@pytest.mark.parametrize(("hours", "words"), [(2, "2h ahead of"), (-2, "2h behind")])
def test_the_clock_skew_error_says_whether_the_store_is_ahead_or_behind(hours: int, words: str) -> None:
    """The user needs this to correct the right clock."""
    with pytest.raises(StorageClockError, match=f"the store's clock is {words} this machine's"):
        check_clock_skew(timedelta(hours=hours), "store")
