"""Which series of snapshots is a loss: from their storage keys to the mark."""

from __future__ import annotations

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.flows.backup.test_retention import rewrite
from tests.flows.site import PREFIX, Site, plan_of

from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.catalog.retention_policy import RetentionPolicy
from bao_backup.core.snapshot.areas import AREA_LIMIT
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.backup.prune import carry_out
from bao_backup.flows.catalog.fuller_backup import describe_fuller
from bao_backup.flows.catalog.inventory_watch import InventoryWatch


def uuid(number):
    """The UUID of a mount or a namespace."""
    return f"{number:08x}-0000-4000-8000-000000000001"


KV, NAMESPACE, LOGIN = f"logical/{uuid(5000)}", f"namespaces/{uuid(2)}", f"auth/{uuid(3)}"
INSIDE = f"{NAMESPACE}/{KV}"


def keys(folder, count):
    """So many keys in a folder."""
    return [f"{folder}/{number}" for number in range(count)]


def kv2(names, values, mount=KV):
    """The keys of a KV 2 engine."""
    below = f"{mount}/{uuid(9)}"
    return [f"{below}/salt", *keys(f"{below}/metadata", names), *keys(f"{below}/versions/abc", values)]


def cubbyholes(count):
    """The keys of so many tokens' cubbyholes."""
    return [f"{KV}/{number:024}/response" for number in range(count)]


def back_up(site, storage_keys, *, days=1, earlier_version=False):
    """Back up these keys, and keep one backup. Returns the names of what was lost."""
    site.clock.pass_(timedelta(days=days).total_seconds())
    records = [(key.encode(), b"value") for key in sorted(["core/lock", *storage_keys])]
    site.archive = b"".join(build_archive(records, index=5, term=2))
    key = backup_key(PREFIX, site.clock.now(), "00000001")
    site.run(key=key)
    watch = InventoryWatch(site.store, PREFIX, 50)
    receipt = watch.compare(decode_receipt(site.body(receipt_key(key)), key))
    assert not watch.fault
    inventory = replace(receipt.inventory, parts=None) if earlier_version else receipt.inventory
    rewrite(site, key, compared=True, peaks=receipt.peaks, inventory=inventory)
    carry_out(site.store, plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now()))
    return [area.name for area in watch.lost]


OTHERS = keys(f"{NAMESPACE}/logical/{uuid(7)}", 300)
MANY = [f"logical/{uuid(number)}/a" for number in range(2, AREA_LIMIT)]
SERIES = {
    "all values destroyed": ([kv2(100, 100), kv2(100, 0)], [f"{KV}/values"]),
    "a few values destroyed": ([kv2(100, 100), kv2(100, 60)], []),
    "secrets deleted beside one with many versions": ([kv2(40, 400), kv2(1, 361)], [f"{KV}/names"]),
    "an engine removed": ([kv2(100, 100), []], [KV]),
    "values in a namespace": (
        [OTHERS + kv2(50, 50, INSIDE), OTHERS + kv2(50, 0, INSIDE)],
        [f"{INSIDE}/values"],
    ),
    "KV 1 in a namespace": ([OTHERS + keys(INSIDE, 50), OTHERS], [INSIDE]),
    "a namespace removed": ([OTHERS + kv2(50, 50, INSIDE), []], [NAMESPACE]),
    "tokens of a namespace expire": ([OTHERS + keys(f"{NAMESPACE}/sys/token/id", 900), OTHERS], []),
    "values over three backups": ([kv2(100, count) for count in (100, 80, 80, 60, 45)], [f"{KV}/values"]),
    "KV 1 over two backups": ([keys(KV, count) for count in (100, 70, 49)], [KV]),
    "less than ten at a time": ([keys(KV, count) for count in (20, 14, 8)], [KV]),
    "it grew again in between": ([keys(KV, count) for count in (100, 70, 100, 70)], []),
    "secret ids expire slowly": ([keys(f"{LOGIN}/secret_id/role", count) for count in (100, 70, 40)], []),
    "cubbyholes expire slowly": ([cubbyholes(count) for count in (100, 70, 40)], []),
    "a new mount pushes one beyond the limit": (
        [MANY + kv2(50, 50), [f"logical/{uuid(0)}/a", *MANY, *kv2(50, 50)]],
        [],
    ),
}


@pytest.mark.parametrize(("series", "lost"), SERIES.values(), ids=SERIES)
def test_a_series(series, lost):
    """Only the last backup is marked, though retention deletes the earlier ones as it goes. And only once."""
    site = Site(earlier=False)
    assert [back_up(site, each) for each in series] == [*[[]] * (len(series) - 1), lost]
    assert len(site.catalogue()) == (2 if lost else 1)
    assert ("lacks" in describe_fuller(site.store, site.catalogue()[0], site.catalogue())) is bool(lost)
    assert back_up(site, series[-1]) == []


def test_a_peak_is_forgotten_after_a_month_without_a_loss():
    """Then a further third is a loss of its own, and too small."""
    site = Site(earlier=False)
    assert not any(back_up(site, keys(KV, count), days=20) for count in (100, 70, 70, 70, 45))


@pytest.mark.parametrize(
    ("after", "lost"),
    [
        (kv2(100, 100), []),
        (kv2(60, 60), []),
        (kv2(100, 0), [f"{KV}/values"]),
        ([], [KV]),
    ],
    ids=["the same", "some deleted", "all destroyed", "removed"],
)
def test_after_a_receipt_without_parts(after, lost):
    """An upgrade raises no false alarm, and hides no loss."""
    site = Site(earlier=False)
    back_up(site, OTHERS + kv2(100, 100), earlier_version=True)
    assert back_up(site, OTHERS + after) == lost
