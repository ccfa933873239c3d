"""Retention reads the evidence for a deletion first, since names and times in a bucket prove nothing."""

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
    StorageUnavailableError,
)
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.flows.retention.plan import build_justified_plan, check_clock_skew, check_store_clock

GOOD = {EARLIER, KEY, *KEYS}
THREE = RetentionPolicy(max_count=3)


def plant(site: Site, taken: datetime, body: bytes = b"x", receipt: bytes = b"") -> str:
    """Add a fake snapshot and receipt that no run wrote, and return the key."""
    key = backup_key(PREFIX, taken, "badbad00")
    site.store.create(key, body)
    site.store.create(receipt_key(key), receipt)
    return key


def rewrite(site: Site, key: str, **changes: object) -> None:
    """Change fields in the stored receipt of a backup."""
    receipt = replace(decode_receipt(site.body(receipt_key(key)), key), **changes)
    site.store.delete(receipt_key(key))
    site.store.create(receipt_key(key), encode_receipt(receipt))


def move_in(site: Site, key: str, cluster: ClusterIdentity) -> None:
    """Make a backup look as if `cluster` had made it under another path prefix."""
    receipt = decode_receipt(site.body(receipt_key(key)), key)
    moved = replace(receipt, key=f"elsewhere/{key}", cluster=cluster)
    site.store.put(receipt_key(key), iter([encode_receipt(moved)]))


def dropped(site: Site, policy: RetentionPolicy) -> set[str]:
    """Return the keys that a plan with this policy would delete."""
    return {each.backup.key for each in plan_of(site.store, policy, site.clock.now()).dropped}


def receipts(site: Site) -> Iterator[Receipt]:
    """Return the receipts of all good backups."""
    return (decode_receipt(site.body(receipt_key(key)), key) for key in sorted(GOOD))


def test_newer_planted_objects_with_empty_receipts_do_not_displace_good_backups() -> None:
    site = crowded()
    for seconds in (1, 2, 3):
        plant(site, site.clock.now() - timedelta(seconds=seconds))
    assert dropped(site, THREE) == {EARLIER, KEY, KEYS[0]}


def test_a_planted_backup_with_a_copied_receipt_does_not_count_for_retention() -> None:
    """The copied receipt names a key other than that of the planted backup."""
    site = crowded()
    newest = site.body(receipt_key(KEYS[3]))
    plant(site, site.clock.now() - timedelta(seconds=1), site.body(KEYS[3]), newest)
    plant(site, site.clock.now() - timedelta(seconds=2), b"x", newest.replace(KEYS[3].encode(), b"k"))
    assert dropped(site, THREE) == {EARLIER, KEY, KEYS[0]}


def test_max_age_keeps_the_last_good_backup_behind_two_newer_ones_with_invalid_receipts() -> None:
    """The first invalid receipt must still be in doubt when a later round of planning finds the second."""
    site = crowded()
    site.clock.pass_(timedelta(days=30).total_seconds())
    for seconds in (1, 2):
        plant(site, site.clock.now() - timedelta(seconds=seconds))
    assert dropped(site, RetentionPolicy(max_age=timedelta(days=1))) == GOOD - {KEYS[3]}


def test_retention_neither_counts_nor_deletes_backups_with_another_cluster_id() -> None:
    """Two clusters with the same name share the folder."""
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


def test_a_newer_moved_backup_does_not_decide_whose_backups_retention_deletes() -> None:
    """Without a cluster id, the newest backup that was made in the folder identifies the cluster."""
    site = crowded()
    theirs = ClusterIdentity(namespace="default", name="prod", id="another")
    for key in (EARLIER, KEY):
        rewrite(site, key, cluster=theirs)
    move_in(site, KEYS[3], theirs)
    assert dropped(site, RetentionPolicy(max_count=1)) == {KEYS[0], KEYS[1]}


def test_a_backup_whose_receipt_returns_403_is_kept_reported_and_not_counted() -> None:
    site = crowded()
    denied = StorageDeniedError("read", "403")
    store = FaultyStore(site.store, [Fault("get", denied, key=receipt_key(KEYS[3]), times=9)])
    plan, unread, *_ = build_justified_plan(
        store, site.catalogue(), RetentionPolicy(max_count=1), site.clock.now()
    )
    assert {key: error.message for key, error in unread.items()} == {KEYS[3]: denied.message}
    assert {each.backup.key for each in plan.kept} == {KEYS[3], KEYS[2]}


def test_a_plan_deletes_nothing_if_no_receipt_can_be_read() -> None:
    site = crowded()
    store = FaultyStore(site.store, [Fault("get", StorageDeniedError("read", "403"), times=99)])
    plan, unread, *_ = build_justified_plan(
        store, site.catalogue(), RetentionPolicy(max_count=1), site.clock.now()
    )
    assert plan.dropped == ()
    assert set(unread) == GOOD


@pytest.mark.parametrize("count_adopted", [False, True])
def test_adopted_backups_count_for_retention_only_with_count_adopted(count_adopted: bool) -> None:
    """Anyone who can write to the bucket can add a foreign archive, and `verify` adopts complete ones."""
    site = crowded()
    rewrite(site, KEYS[3], trigger=None, slot=None)
    expected = GOOD - ({KEYS[3]} if count_adopted else {KEYS[3], KEYS[2]})
    assert dropped(site, RetentionPolicy(max_count=1, count_adopted=count_adopted)) == expected


def test_a_future_dated_backup_does_not_displace_the_newest_even_after_its_date() -> None:
    """Such a key comes from a clock that was ahead during one run, or from an attacker."""
    site = crowded()
    site.run(key=backup_key(PREFIX, site.clock.now() + timedelta(days=400), "00000009"))
    site.clock.pass_(timedelta(days=401).total_seconds())
    assert dropped(site, RetentionPolicy(max_count=1)) == GOOD - {KEYS[3]}


def test_keep_daily_groups_backups_by_days_in_the_time_zone_of_the_policy() -> None:
    """The two backups fall on one day in UTC, but on two days in Auckland."""
    site = Site()
    evening = backup_key(PREFIX, datetime.fromisoformat("2020-11-21T10:30:00Z"), "00000007")
    night = backup_key(PREFIX, datetime.fromisoformat("2020-11-21T11:30:00Z"), "00000008")
    site.lose(EARLIER)
    for key in (evening, night):
        site.run(key=key)
    assert dropped(site, RetentionPolicy(keep_daily=2)) == {evening}
    assert dropped(site, RetentionPolicy(keep_daily=2, time_zone="Pacific/Auckland")) == set()


@pytest.mark.parametrize(("seconds", "refused"), [(0, False), (60, False), (-61, True), (3600, True)])
def test_the_clock_check_of_retention_raises_an_error_for_a_skew_of_more_than_60_seconds(
    seconds: int, refused: bool
) -> None:
    """The error says that nothing was deleted.

    If the local clock is ahead of the store's, every backup looks old.
    """
    offset = timedelta(seconds=seconds)
    if not refused:
        check_clock_skew(offset, "store")
        return
    with pytest.raises(StorageError, match="nothing was deleted") as caught:
        check_clock_skew(offset, "store")
    assert isinstance(caught.value, StorageClockError)


def test_the_clock_check_of_retention_passes_if_the_other_clock_is_unknown() -> None:
    """A server without a leader reports no time."""
    check_clock_skew(None, "server")


class Fast:
    """A clock that is 40 days ahead of the site's."""

    def __init__(self, site: Site) -> None:
        self._clock = site.clock

    def now(self) -> datetime:
        return self._clock.now() + timedelta(days=40)

    def monotonic(self) -> float:
        return self._clock.monotonic()


def test_the_store_clock_check_detects_skew_with_a_probe_object_and_deletes_the_probe() -> None:
    site = crowded()
    before = site.visible()
    check_store_clock(site.store, PREFIX, site.clock, 1, required=True)
    with pytest.raises(StorageClockError, match="39d 23h behind"):
        check_store_clock(site.store, PREFIX, Fast(site), 2, required=True)
    assert site.visible() == before


@pytest.mark.parametrize("method", ["create", "head"])
def test_a_denied_probe_fails_the_store_clock_check_only_if_that_check_is_required(
    method: Literal["create", "head"],
) -> None:
    """The probe is a test object that shows the store's time, and the hint names the missing permission.

    The check is required for deleting by age, since only that rule needs the clock.
    """
    site = crowded()
    denied = Fault(method, StorageDeniedError("write the probe", "no such right"), times=2)
    store = FaultyStore(site.store, [denied])
    check_store_clock(store, PREFIX, Fast(site), 1, required=False)
    with pytest.raises(StorageDeniedError, match="clock is unknown, so nothing is deleted by age") as caught:
        check_store_clock(store, PREFIX, Fast(site), 1, required=True)
    assert f"write, read and delete {PREFIX}/.bao-backup-check-*" in caught.value.hint


@pytest.mark.parametrize("full", [StorageFullError, StorageQuotaError])
def test_clock_skew_is_still_detected_on_a_full_store_that_reports_its_time(full):
    """If the store reports no time either, the hint suggests `--max-count`, which needs no free space."""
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


def test_a_full_store_without_a_clock_fails_the_clock_check_only_if_it_is_required():
    class Timeless(FaultyStore):
        def now(self, _prefix):
            return None

    site = Site()
    store = Timeless(site.store, [Fault("create", StorageFullError("write", "full"), times=2)])
    check_store_clock(store, PREFIX, site.clock, 1, required=False)
    with pytest.raises(StorageFullError):
        check_store_clock(store, PREFIX, site.clock, 2, required=True)


def test_an_outage_during_the_store_clock_check_keeps_its_own_reason_and_hint():
    """The advice for a full store, to prune by count, would delete other backups than the policy does."""
    site, outage = Site(), StorageUnavailableError("write", "503")
    store = FaultyStore(site.store, [Fault("create", outage)])
    with pytest.raises(StorageUnavailableError) as caught:
        check_store_clock(store, PREFIX, site.clock, 1, required=True)
    assert caught.value.hint == outage.hint


def test_the_store_clock_check_detects_skew_although_an_object_lock_keeps_its_probe() -> None:
    site = crowded()
    locking = MemoryStore(now=site.clock.now, locked_for=timedelta(days=1))
    check_store_clock(locking, PREFIX, site.clock, 1, required=True)
    with pytest.raises(StorageClockError):
        check_store_clock(locking, PREFIX, Fast(site), 2, required=False)
