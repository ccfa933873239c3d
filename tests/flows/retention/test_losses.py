"""Which series of snapshots count as data loss, tested from their storage keys through to the mark."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import PREFIX, Site, plan_of

from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import decode_receipt
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.snapshot.areas import MAX_AREAS
from bao_backup.core.snapshot.contents import Area
from bao_backup.core.snapshot.inventory_diff import Peak
from bao_backup.core.snapshot.writer import build_archive
from bao_backup.flows.catalog.latest_checks import describe_missing_data
from bao_backup.flows.retention.continuity import InventoryWatch
from bao_backup.flows.retention.prune import execute_plan


def uuid(number):
    """Return a UUID for a mount or a namespace."""
    return f"{number:08x}-0000-4000-8000-000000000001"


KV, NAMESPACE, LOGIN = f"logical/{uuid(5000)}", f"namespaces/{uuid(2)}", f"auth/{uuid(3)}"
INSIDE = f"{NAMESPACE}/{KV}"


def keys(folder, count):
    """Return `count` storage keys in a folder."""
    return [f"{folder}/{number}" for number in range(count)]


def kv2(names, values, mount=KV):
    """Return the storage keys of a KV 2 engine."""
    below = f"{mount}/{uuid(9)}"
    return [f"{below}/salt", *keys(f"{below}/metadata", names), *keys(f"{below}/versions/abc", values)]


def cubbyholes(count, tokens=None, form="Aa{:022}"):
    """Return the storage keys of `count` cubbyholes and of their tokens."""
    folders = [f"{KV}/{form.format(number)}/response" for number in range(count)]
    return folders + keys("sys/token/id", count if tokens is None else tokens)


def pki(certificates, roles=1, sign="config/legacyMigrationBundleLog"):
    """Return the storage keys of a PKI engine whose certificates are all revoked."""
    serials = [f"{number:02x}-00-00-00-00-00-00-00-00" for number in range(certificates)]
    issued = [f"{KV}/{folder}/{serial}" for folder in ("certs", "revoked") for serial in serials]
    return [f"{KV}/{sign}", *issued, *keys(f"{KV}/role", roles)]


def approle(roles, secret_ids):
    """Return the storage keys of an AppRole auth method."""
    counts = {"role": roles, "role_id": roles, "accessor": secret_ids, "secret_id/of": secret_ids}
    return [key for folder, count in counts.items() for key in keys(f"{LOGIN}/{folder}", count)]


def local(*numbers):
    """Return the storage keys under which OpenBao records local mounts."""
    return [f"core/local-mounts/{uuid(number)}" for number in numbers]


def back_up(site, storage_keys, *, days=1, earlier_version=False):
    """Back up these storage keys, prune to one backup, and return the names of the areas that shrank."""
    site.clock.pass_(timedelta(days=days).total_seconds())
    records = [(key.encode(), b"value") for key in sorted(["core/lock", *storage_keys])]
    site.archive = b"".join(build_archive(records, index=5, term=2))
    key = backup_key(PREFIX, site.clock.now(), "00000001")
    site.run(key=key)
    watch = InventoryWatch(site.store, PREFIX, 50)
    receipt = watch.compare(decode_receipt(site.body(receipt_key(key)), key))
    assert not watch.failure
    inventory = replace(receipt.inventory, parts=None, kinds=None) if earlier_version else receipt.inventory
    rewrite(site, key, compared=True, peaks=receipt.peaks, inventory=inventory)
    execute_plan(site.store, plan_of(site.store, RetentionPolicy(max_count=1), site.clock.now()))
    return [area.name for area in watch.lost_areas]


OTHERS = keys(f"{NAMESPACE}/logical/{uuid(7)}", 300)
MANY = [f"logical/{uuid(number)}/a" for number in range(2, MAX_AREAS)]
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
    "all cubbyholes expire": ([cubbyholes(20), []], []),
    "the one local mount is the cubbyhole": ([local(5000) + cubbyholes(20, 0), local(5000)], []),
    "a cubbyhole beside a local engine": ([local(1, 5000) + cubbyholes(20), local(1, 5000)], []),
    "KV 1 with more ids than tokens": ([cubbyholes(20, 3), []], [KV]),
    "KV 1 with hexadecimal ids": ([cubbyholes(20, form="{:024x}"), []], [KV]),
    "KV 1 with ids, which is not local": ([local(1) + cubbyholes(20), local(1)], [KV]),
    "PKI is tidied, and loses a role": ([pki(40, 2), pki(1)], []),
    "PKI loses its roles": ([pki(200, 20), pki(200, 2)], [KV]),
    "PKI is removed": ([pki(40), []], [KV]),
    "KV 1 with the folders of PKI": ([pki(40, sign="config/ca"), pki(1, sign="config/ca")], [KV]),
    "KV 1 with the folder of SSH": ([[f"{KV}/otp/{n:064}" for n in range(count)] for count in (30, 2)], [KV]),
    "all secret ids expire": ([approle(3, 40), approle(3, 0)], []),
    "one role is deleted, and secret ids expire": ([approle(2, 40), approle(1, 0)], []),
    "most roles are deleted with their secret ids": ([approle(3, 40), approle(1, 0)], [LOGIN]),
    "a new mount pushes one beyond the limit": (
        [MANY + kv2(50, 50), [f"logical/{uuid(0)}/a", *MANY, *kv2(50, 50)]],
        [],
    ),
}


@pytest.mark.parametrize(("series", "lost"), SERIES.values(), ids=SERIES)
def test_a_large_loss_of_lasting_data_is_flagged_once_but_expiring_entries_are_not(series, lost):
    """Secrets and roles are lasting data, unlike tokens, cubbyholes, secret IDs and certificates.

    A gradual loss is flagged in the last backup, although retention deleted the earlier ones.
    """
    site = Site(earlier=False)
    assert [back_up(site, each) for each in series] == [*[[]] * (len(series) - 1), lost]
    assert len(site.catalogue()) == (2 if lost else 1)
    assert ("lacks" in describe_missing_data(site.store, site.catalogue()[0], site.catalogue())) is bool(lost)
    assert back_up(site, series[-1]) == []


def test_a_slow_decline_is_not_flagged_once_the_peak_is_forgotten_after_a_stable_month():
    """The further drop by a third is then measured on its own, and is too small to count."""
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
def test_after_an_old_receipt_without_inventory_parts_only_a_large_loss_is_flagged(after, lost):
    """Earlier releases did not count the names and values of a KV engine separately.

    An upgrade of bao-backup must neither raise a false alarm nor hide a loss in the next backup.
    """
    site = Site(earlier=False)
    back_up(site, OTHERS + kv2(100, 100), earlier_version=True)
    assert back_up(site, OTHERS + after) == lost


def as_released(inventory, passing):
    """Return the inventory as a release without mount kinds wrote it.

    That release found `passing` transient entries in `KV`.
    """
    parts = (Area(name=f"{KV}/passing", entries=passing, size=passing),) if passing else ()
    return replace(inventory, kinds=None, parts=None if passing is None else parts)


@pytest.mark.parametrize(
    ("before", "passing", "after", "lost"),
    [
        (pki(40), 40, pki(1), []),
        (pki(40), 0, pki(1), []),
        (pki(40), None, pki(1), []),
        (pki(3, 40), 3, pki(3, 1), [KV]),
        (pki(40), 40, [], [KV]),
        (cubbyholes(20), 20, [], []),
        (local(5000) + cubbyholes(20), None, local(5000), []),
        (local(1) + cubbyholes(20), 20, local(1), [KV]),
    ],
)
def test_after_an_old_receipt_without_mount_kinds_only_lost_lasting_data_is_flagged(
    before, passing, after, lost
):
    """Lost roles and removed engines are flagged, but tidied certificates and expired cubbyholes are not.

    The release that wrote such receipts counted revocations as lasting data. It counted certificates as
    transient, unless an ACME account came first.
    """
    site = Site(earlier=False)
    back_up(site, before)
    key = site.catalogue()[0].key
    inventory = decode_receipt(site.body(receipt_key(key)), key).inventory
    peak = Peak(name=KV, entries=60, size=60, key=key, fell=site.clock.now())
    rewrite(site, key, inventory=as_released(inventory, passing), peaks=(peak,) if after == pki(1) else ())
    assert back_up(site, after) == lost
