"""A backup that lost most of a mount is marked, and older backups are kept until the loss is accepted."""

from datetime import timedelta
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.cli.commands.test_diff import archive
from tests.executor.runs import SETTINGS
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import EARLIER, KEY, PREFIX, SLOT, Site, plan_of

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.statement import AttestationKind, PublicKey
from bao_backup.core.catalog.names import backup_key, parse_attestation_key, receipt_key
from bao_backup.core.catalog.receipt import ClusterIdentity, decode_receipt
from bao_backup.core.retention.policy import RetentionPolicy
from bao_backup.core.snapshot.contents import Area, Inventory, Seal
from bao_backup.core.snapshot.inventory_diff import AreaChange
from bao_backup.flows.catalog.latest_checks import describe_missing_data
from bao_backup.flows.retention.continuity import InventoryWatch

MOUNT = "logical/0b3c9a1e-0000-4000-8000-000000000001"
ONE = RetentionPolicy(max_count=1)


def holding(entries: int) -> Inventory:
    """Return an inventory with `entries` entries in one mount."""
    return Inventory(entries=entries, size=9, areas=(Area(name=MOUNT, entries=entries, size=9),))


def watched(site: Site, key: str = KEY, trusted: tuple[PublicKey, ...] = ()) -> tuple[AreaChange, ...]:
    """Compare a backup with its predecessors as its run would, and return the areas that shrank."""
    receipt = decode_receipt(site.body(receipt_key(key)), key)
    watch = InventoryWatch(site.store, PREFIX, 50, trusted=trusted)
    watch.compare(receipt)
    assert not watch.failure
    return watch.lost_areas


def dropped(site: Site) -> set[str]:
    """Return the keys that retention would delete in order to keep one backup."""
    return {each.backup.key for each in plan_of(site.store, ONE, site.clock.now()).dropped}


def test_retention_deletes_nothing_after_a_data_loss_until_the_shrunk_mark_is_removed() -> None:
    """The mark is written beside the backup that lost most of a mount.

    It still applies after a later backup of the same small size.
    """
    site = Site()
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=holding(3), compared=True)
    (lost,) = watched(site)
    assert (lost.name, lost.entries_before, lost.entries_after) == (MOUNT, 40, 3)
    assert watched(site) == (lost,), "a second start of the run finds the mark"
    assert dropped(site) == set()
    site.clock.pass_(3600)
    later = backup_key(PREFIX, site.clock.now(), "00000003")
    site.run(key=later)
    rewrite(site, later, inventory=holding(3))
    assert watched(site, later) == ()
    assert dropped(site) == set(), "the marked one stays, too: without it, nobody would know of the loss"
    marks = [name for name in site.visible() if ".shrunk-" in name]
    for mark in marks:
        assert parse_attestation_key(mark) is not None
        site.store.delete(mark)
    assert dropped(site) == {KEY, EARLIER}


@pytest.mark.parametrize(
    ("seal", "option"),
    [("shamir", "--unseal-keys"), ("static", "--static-key"), ("transit", "--transit"), ("awskms", "--kms")],
)
def test_the_command_suggested_after_a_data_loss_uses_the_option_for_the_seal_type(seal, option) -> None:
    """An automatic seal has no unseal keys."""
    site = Site()
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=replace(holding(3), seal=Seal(type=seal, shares=1, threshold=1)))
    receipt = decode_receipt(site.body(receipt_key(KEY)), KEY)
    watch = InventoryWatch(site.store, PREFIX, 50)
    watch.compare(receipt)
    assert f" --raw {option} " in "\n".join(watch.describe_loss(SETTINGS, receipt, ""))


def test_a_data_loss_that_one_run_could_not_check_is_detected_by_the_next_run() -> None:
    """The run of the first small backup could not list the earlier backups."""
    site = Site()
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=holding(3), compared=False)
    site.clock.pass_(3600)
    later = backup_key(PREFIX, site.clock.now(), "00000003")
    site.run(key=later)
    rewrite(site, later, inventory=holding(3))
    assert [area.entries_before for area in watched(site, later)] == [40]
    assert dropped(site) == set()


OTHER = ClusterIdentity(namespace="default", name="prod", id="another")


def test_a_nearly_empty_backup_of_a_reinitialized_cluster_is_reported_as_data_loss() -> None:
    """Otherwise its empty backups would become the newest good ones without any warning."""
    site = Site()
    site.run()
    rewrite(site, EARLIER, inventory=holding(40), cluster=OTHER)
    rewrite(site, KEY, inventory=holding(3))
    assert [area.entries_before for area in watched(site)] == [40]
    assert describe_missing_data(site.store, site.catalogue()[0], site.catalogue()) == (
        f"{KEY} lacks 37 records that {EARLIER} holds: is it the right one?"
    )


def test_a_backup_is_compared_with_its_own_cluster_when_two_clusters_share_a_folder() -> None:
    """A small backup is not reported as data loss, even after ten larger backups of the other cluster."""
    site = Site()
    rewrite(site, EARLIER, inventory=holding(3), compared=True)
    for number in range(10):
        site.clock.pass_(60)
        key = backup_key(PREFIX, site.clock.now(), f"{number:08x}")
        site.run(key=key)
        rewrite(site, key, inventory=holding(40), cluster=OTHER)
    site.clock.pass_(60)
    last = backup_key(PREFIX, site.clock.now(), "000000ff")
    site.run(key=last)
    rewrite(site, last, inventory=holding(3))
    assert watched(site, last) == ()


@pytest.mark.parametrize("position", [0, 1], ids=["the marked backup", "the missed slot"])
def test_the_missing_data_warning_skips_a_missed_slot_that_was_backed_up_after_the_loss(position) -> None:
    """The missed slot's key lies between the intact backup and the marked one."""
    site = Site()
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=holding(3), compared=True)
    assert watched(site)
    site.clock.pass_(60)
    missed = backup_key(PREFIX, SLOT - timedelta(minutes=30), "00000003")
    site.run(key=missed)
    rewrite(site, missed, inventory=holding(3))
    backups = site.catalogue()
    assert [backup.key for backup in backups] == [KEY, missed, EARLIER]
    assert f"lacks 37 records that {EARLIER} holds" in describe_missing_data(
        site.store, backups[position], backups
    )


def test_the_missing_data_warning_clears_once_the_newest_backup_has_the_data_again() -> None:
    """The shrunk mark still exists, but the newest backup is complete, as it would be after a restore."""
    site = Site()
    site.run()
    rewrite(site, EARLIER, inventory=holding(40))
    rewrite(site, KEY, inventory=holding(3), compared=True)
    assert watched(site)
    site.clock.pass_(3600)
    later = backup_key(PREFIX, site.clock.now(), "00000003")
    site.run(key=later)
    rewrite(site, later, inventory=holding(3))
    assert EARLIER in describe_missing_data(site.store, site.catalogue()[0], site.catalogue())
    rewrite(site, later, inventory=holding(40))
    assert describe_missing_data(site.store, site.catalogue()[0], site.catalogue()) == ""


def test_no_shrunk_mark_is_written_without_a_loss_or_for_the_first_backup() -> None:
    site = Site()
    site.run()
    assert watched(site) == ()
    assert watched(site, EARLIER) == ()
    assert not [name for name in site.visible() if AttestationKind.SHRUNK in name]


def test_with_trusted_keys_a_planted_empty_backup_cannot_hide_a_data_loss(tmp_path: Path) -> None:
    """The new backup is compared with the last signed one."""
    site = Site(earlier=False)
    site.signing_key, pem = make_key(tmp_path)
    site.archive = archive(5, 40)
    site.run(key=EARLIER)
    site.signing_key = None
    planted = f"{PREFIX}/2020-11-22T01-30-00Z-badbad00.snap"
    site.run(key=planted)
    rewrite(site, planted, inventory=holding(0), compared=True)
    site.run(key=KEY)
    rewrite(site, KEY, inventory=holding(0))
    assert watched(site) == ()
    assert watched(site, trusted=(read_public_key(pem, "of the test"),)) != ()
