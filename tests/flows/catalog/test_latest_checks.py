"""`latest` detects a new, empty cluster in whichever order its backups were taken, or arrived."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.fakes.store import Fault, FaultyStore
from tests.flows.retention.test_inventory_watch import holding, watched
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import PREFIX, SLOT, Site

from bao_backup.core.catalog.names import backup_key, receipt_key
from bao_backup.core.catalog.receipt import ClusterIdentity
from bao_backup.core.errors.storage import StorageDeniedError
from bao_backup.flows.catalog.latest_checks import describe_missing_data, find_replacement
from bao_backup.flows.storage.read import read_receipt


def hour(number):
    return SLOT + timedelta(hours=number)


class Target:
    """A target that compares each backup with its predecessors on arrival."""

    def __init__(self):
        self.site = Site(earlier=False)
        self.site.clock.pass_(100 * 3600)
        self.store = self.site.store

    def add(self, cluster_id, entries, slot, streamed=None):
        """Store a backup, and return its key. Times are hours. By default, the stream starts at the slot."""
        key = backup_key(PREFIX, hour(slot), f"{len(self.site.visible()):08x}")
        self.site.run(key=key)
        time = hour(streamed or slot)
        rewrite(
            self.site,
            key,
            cluster=ClusterIdentity(namespace="default", name="prod", id=cluster_id),
            inventory=holding(entries),
            started=time,
            stream_started=time,
            finished=time,
            compared=True,
        )
        watched(self.site, key)
        return key

    def backup(self, key):
        return next(backup for backup in self.site.catalogue() if backup.key == key)

    def marked(self):
        return [backup.key for backup in self.site.catalogue() if backup.shrunk]

    def deny(self, key):
        """Deny every read of the backup's receipt."""
        error = StorageDeniedError("read", "denied")
        self.store = FaultyStore(self.site.store, [Fault("get", error, key=receipt_key(key), times=100)])

    def refusal(self):
        """Return the backup that the refusal of `latest` names instead, or None if there is no refusal."""
        backups = self.site.catalogue()
        receipt = read_receipt(self.site.store, backups[0].key)
        replacement = find_replacement(self.store, backups[0], backups, (), receipt)
        return replacement and replacement.pre_loss_key

    def warning(self):
        backups = self.site.catalogue()
        return describe_missing_data(self.store, backups[0], backups)


@pytest.fixture
def target():
    return Target()


#: The slots and streams of a new cluster's backups, in the order of their arrival.
EMPTY_BACKUPS = {
    "the missed slot first": [(2, 3), (4, 4)],
    "a manual backup first": [(3, 3), (2, 4)],
    "two manual backups first": [(3, 3), (4, 4), (2, 5)],
    "the next slot after both": [(3, 3), (2, 4), (5, 5)],
    "copied by slot": [(2, 4), (3, 3)],
}


@pytest.mark.parametrize("order", EMPTY_BACKUPS)
def test_a_new_clusters_empty_backup_is_refused_in_any_order(target, order):
    target.add("old", 40, 0)
    full = target.add("old", 40, 1)
    first, *_ = [target.add("new", 0, *times) for times in EMPTY_BACKUPS[order]]
    assert (target.marked(), target.refusal()) == ([first], full)


@pytest.mark.parametrize("order", EMPTY_BACKUPS)
@pytest.mark.parametrize("cluster_id", ["old", "new"])
def test_the_recovered_clusters_backup_is_not_refused_in_any_order(target, order, cluster_id):
    target.add("old", 40, 1)
    for times in EMPTY_BACKUPS[order]:
        target.add("new", 0, *times)
    target.add(cluster_id, 40, 9)
    assert (target.refusal(), target.warning()) == (None, "")


def test_a_cluster_that_was_recovered_from_a_smaller_backup_is_not_refused(target):
    """The missed slot is marked, and the stream before it is the empty cluster's."""
    target.add("old", 40, 1)
    empty = target.add("new", 0, 3)
    for mark in target.backup(empty).attestations:
        target.store.delete(mark)
    recovered = target.add("old", 15, 2, streamed=4)
    target.add("old", 15, 5)
    assert (target.marked(), target.refusal()) == ([recovered], None)


def test_the_last_full_backup_is_named_although_its_slot_is_after_the_marked_one(target):
    target.add("old", 40, 1)
    last = target.add("old", 45, 3)
    target.add("new", 0, 2, streamed=4)
    target.add("new", 0, 5)
    assert (target.refusal(), f"lacks 45 records that {last} holds" in target.warning()) == (last, True)


def test_the_last_full_backup_is_named_although_it_is_a_late_slot(target):
    target.add("old", 40, 2)
    last = target.add("old", 45, 1, streamed=3)
    target.add("new", 0, 4)
    assert (target.refusal(), f"lacks 45 records that {last} holds" in target.warning()) == (last, True)


def test_a_full_backup_is_not_refused_for_a_loss_in_an_earlier_slot_that_came_after_it(target):
    target.add("old", 40, 1)
    target.add("old", 40, 3)
    target.add("new", 0, 2, streamed=4)
    assert (target.refusal(), target.warning()) == (None, "")


@pytest.mark.parametrize(("cluster_id", "entries"), [("new", 0), ("old", 40)])
def test_a_missed_slot_is_checked_against_a_mark_with_a_later_slot(target, cluster_id, entries):
    """`latest` selects the missed slot if the marked backup is damaged or untrusted."""
    full = target.add("old", 40, 1)
    target.add("new", 0, 3)
    chosen = target.backup(target.add(cluster_id, entries, 2, streamed=4))
    replacement = find_replacement(target.store, chosen, target.site.catalogue(), ())
    assert (replacement and replacement.pre_loss_key) == (None if entries else full)


@pytest.mark.parametrize("unreadable", [0, 1], ids=["the full backup", "the marked backup"])
def test_an_empty_backup_is_refused_if_a_receipt_that_gives_the_order_is_unreadable(target, unreadable):
    """The full backup's stream started after the marked backup's slot."""
    keys = [target.add("old", 40, 1, streamed=3), target.add("new", 0, 2, streamed=4)]
    target.add("new", 0, 5)
    target.deny(keys[unreadable])
    assert target.refusal() == keys[0]


def test_a_mark_counts_although_the_chosen_backup_has_another_key_in_that_target(target):
    """A secondary target has encrypted the copy that the primary target holds in plaintext."""
    full = target.add("old", 40, 1)
    empty = target.add("new", 0, 2, streamed=3)
    chosen = replace(target.backup(empty), key=f"{empty}.age", shrunk=False)
    receipt = read_receipt(target.store, empty)
    assert find_replacement(target.store, chosen, target.site.catalogue(), (), receipt).pre_loss_key == full
