"""The evidence for a deletion is read first: names and times in a bucket prove nothing."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Literal

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore, MemoryStore
from tests.flows.retention.test_prune import KEYS, crowded
from tests.flows.site import EARLIER, KEY, PREFIX, Site, plan_of

from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import ClusterIdentity, Receipt, decode_receipt, encode_receipt
from bao_backup.core.errors.storage import (
    StorageClockError,
    StorageDeniedError,
    StorageError,
    StorageFullError,
    StorageQuotaError,
)
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.retention.plan import build_justified_plan, check_clock_skew, check_store_clock

GOOD = {EARLIER, KEY, *KEYS}
THREE = RetentionPolicy(max_count=3)


def plant(site: Site, taken: datetime, body: bytes = b"x", receipt: bytes = b"") -> str:
    """Add an object and a receipt that no run made."""
    key = backup_key(PREFIX, taken, "badbad00")
    site.store.create(key, body)
    site.store.create(receipt_key(key), receipt)
    return key


def rewrite(site: Site, key: str, **changes: object) -> None:
    """The receipt of a backup, with other fields."""
    receipt = replace(decode_receipt(site.body(receipt_key(key)), key), **changes)
    site.store.delete(receipt_key(key))
    site.store.create(receipt_key(key), encode_receipt(receipt))


def dropped(site: Site, policy: RetentionPolicy) -> set[str]:
    """The keys that a plan drops."""
    return {each.backup.key for each in plan_of(site.store, policy, site.clock.now()).dropped}


def receipts(site: Site) -> Iterator[Receipt]:
    """Those of all good backups."""
    return (decode_receipt(site.body(receipt_key(key)), key) for key in sorted(GOOD))


def test_planted_receipts_push_out_nothing() -> None:
    """Three one-byte objects with empty receipts, dated now, do not replace three good backups."""
    site = crowded()
    for seconds in (1, 2, 3):
        plant(site, site.clock.now() - timedelta(seconds=seconds))
    assert dropped(site, THREE) == {EARLIER, KEY, KEYS[0]}


def test_a_receipt_that_is_copied_from_another_backup_does_not_count() -> None:
    """Its key, size and slot must match the object."""
    site = crowded()
    newest = site.body(receipt_key(KEYS[3]))
    plant(site, site.clock.now() - timedelta(seconds=1), site.body(KEYS[3]), newest)
    plant(site, site.clock.now() - timedelta(seconds=2), b"x", newest.replace(KEYS[3].encode(), b"k"))
    assert dropped(site, THREE) == {EARLIER, KEY, KEYS[0]}


def test_backups_of_another_cluster_neither_count_nor_go() -> None:
    """Two clusters with one name share the folder: each keeps its own three."""
    site = crowded()
    theirs = KEYS[1:]
    for key in theirs:
        rewrite(site, key, cluster=ClusterIdentity(namespace="default", name="prod", id="another"))
    backups = site.catalogue()
    (ours,) = {receipt.cluster.id for receipt in receipts(site)} - {"another"}
    for cluster_id, expected in ((ours, {EARLIER, KEY}), ("another", {KEYS[1], KEYS[2]})):
        newest_only = RetentionPolicy(max_count=1)
        plan, *_ = build_justified_plan(
            site.store, backups, newest_only, site.clock.now(), cluster_id=cluster_id
        )
        assert {each.backup.key for each in plan.dropped} == expected
        others = [each.why for each in plan.kept if "another cluster" in each.why]
        assert len(others) == 3


def test_evidence_that_cannot_be_read_justifies_nothing() -> None:
    """A receipt behind a 403 is not missing: its backup stays, does not count, and is reported."""
    site = crowded()
    denied = StorageDeniedError("read", "403")
    store = FaultyStore(site.store, [Fault("get", denied, key=receipt_key(KEYS[3]), times=9)])
    plan, unread, _ = build_justified_plan(
        store, site.catalogue(), RetentionPolicy(max_count=1), site.clock.now()
    )
    assert unread == {KEYS[3]: denied}
    assert {each.backup.key for each in plan.kept} == {KEYS[3], KEYS[2]}


def test_without_any_evidence_nothing_goes() -> None:
    """For any policy."""
    site = crowded()
    store = FaultyStore(site.store, [Fault("get", StorageDeniedError("read", "403"), times=99)])
    plan, unread, _ = build_justified_plan(
        store, site.catalogue(), RetentionPolicy(max_count=1), site.clock.now()
    )
    assert plan.dropped == ()
    assert set(unread) == GOOD


@pytest.mark.parametrize("count_adopted", [False, True])
def test_adopted_backups_count_only_when_the_policy_says_so(count_adopted: bool) -> None:
    """Anyone who can write to the bucket can add a foreign archive, and `verify` adopts complete ones."""
    site = crowded()
    rewrite(site, KEYS[3], trigger=None, slot=None)
    expected = GOOD - ({KEYS[3]} if count_adopted else {KEYS[3], KEYS[2]})
    assert dropped(site, RetentionPolicy(max_count=1, count_adopted=count_adopted)) == expected


def test_a_backup_that_is_dated_after_it_was_stored_is_never_the_newest() -> None:
    """A clock that was ahead for one run, or a planted key: not even when that time has come."""
    site = crowded()
    site.run(key=backup_key(PREFIX, site.clock.now() + timedelta(days=400), "00000009"))
    site.clock.pass_(timedelta(days=401).total_seconds())
    assert dropped(site, RetentionPolicy(max_count=1)) == GOOD - {KEYS[3]}


def test_days_are_those_of_the_policy_s_time_zone() -> None:
    """Two backups of one UTC day are of two days in Auckland."""
    site = Site()
    evening = backup_key(PREFIX, datetime.fromisoformat("2020-11-21T10:30:00Z"), "00000007")
    night = backup_key(PREFIX, datetime.fromisoformat("2020-11-21T11:30:00Z"), "00000008")
    site.lose(EARLIER)
    for key in (evening, night):
        site.run(key=key)
    assert dropped(site, RetentionPolicy(keep_daily=2)) == {evening}
    assert dropped(site, RetentionPolicy(keep_daily=2, time_zone="Pacific/Auckland")) == set()


@pytest.mark.parametrize(("seconds", "refused"), [(0, False), (60, False), (-61, True), (3600, True)])
def test_with_clocks_that_differ_nothing_is_deleted(seconds: int, refused: bool) -> None:
    """To a clock that is ahead, every backup seems old."""
    offset = timedelta(seconds=seconds)
    if not refused:
        check_clock_skew(offset, "store")
        return
    with pytest.raises(StorageError, match="nothing was deleted") as caught:
        check_clock_skew(offset, "store")
    assert isinstance(caught.value, StorageClockError)


class Fast:
    """A clock that is 40 days ahead of the site's."""

    def __init__(self, site: Site) -> None:
        self._clock = site.clock

    def now(self) -> datetime:
        return self._clock.now() + timedelta(days=40)

    def monotonic(self) -> float:
        return self._clock.monotonic()


def test_the_stores_clock_is_that_of_a_new_object() -> None:
    """It is written, compared and deleted again."""
    site = crowded()
    before = site.visible()
    check_store_clock(site.store, PREFIX, site.clock, 1, required=True)
    with pytest.raises(StorageClockError, match="39d 23h behind"):
        check_store_clock(site.store, PREFIX, Fast(site), 2, required=True)
    assert site.visible() == before


@pytest.mark.parametrize("method", ["create", "head"])
def test_without_the_stores_clock_nothing_is_deleted_by_age(method: Literal["create", "head"]) -> None:
    """The error names the missing right. Other rules do not need the clock."""
    site = crowded()
    denied = Fault(method, StorageDeniedError("write the probe", "no such right"), times=2)
    store = FaultyStore(site.store, [denied])
    check_store_clock(store, PREFIX, Fast(site), 1, required=False)
    with pytest.raises(StorageDeniedError, match="clock is unknown, so nothing is deleted by age") as caught:
        check_store_clock(store, PREFIX, Fast(site), 1, required=True)
    assert f"write, read and delete {PREFIX}/.bao-backup-check-*" in caught.value.hint


@pytest.mark.parametrize("full", [StorageFullError, StorageQuotaError])
def test_a_full_store_is_asked_for_its_time(full):
    """A wrong clock is still found. If the store does not tell its time, the hint needs no space."""
    site = crowded()
    faults = [
        Fault("create", full("write", "full"), times=3),
        Fault("describe", full("touch", "full"), call=3),
    ]
    store = FaultyStore(site.store, faults)
    check_store_clock(store, PREFIX, site.clock, 1, required=True)
    with pytest.raises(StorageClockError):
        check_store_clock(store, PREFIX, Fast(site), 2, required=True)
    with pytest.raises(full) as caught:
        check_store_clock(store, PREFIX, site.clock, 3, required=True)
    assert "--max-count" in caught.value.hint


def test_a_probe_that_is_locked_still_shows_the_stores_clock() -> None:
    """In a bucket whose objects are locked, the probe cannot be deleted."""
    site = crowded()
    locking = MemoryStore(now=site.clock.now, locked_for=timedelta(days=1))
    check_store_clock(locking, PREFIX, site.clock, 1, required=True)
    with pytest.raises(StorageClockError):
        check_store_clock(locking, PREFIX, Fast(site), 2, required=False)
