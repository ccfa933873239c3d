"""Whether `latest` is refused as a new cluster's backup after further losses, or with unusable receipts."""

import pytest
from msgspec.structs import replace
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.timeline import Timeline, encrypted, receipt_for

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.catalog.names import receipt_key
from bao_backup.flows.catalog.latest_checks import describe_missing_data, find_replacement
from bao_backup.flows.storage.read import read_receipt


@pytest.fixture
def target():
    return Timeline()


def back_up_all(target, *series):
    """Take hourly backups with these entries and cluster ids, and return their keys."""
    return [target.back_up(slot, *backup) for slot, backup in enumerate(series)]


def offered_instead(target, key, trusted=()):
    """Return the backup that the refusal of `key` offers, or None if there is no refusal."""
    replacement = find_replacement(target.store, target.backup(key), target.backups(), trusted)
    return replacement and replacement.pre_loss_key


#: The entries and cluster id of each backup, the position of the chosen one, and that of the one to offer.
HISTORIES = {
    "recovered from a smaller backup": ([(40, "old"), (0, "new"), (15, "old")], 2, None),
    "chosen before the loss": ([(15, "first"), (40, "second"), (0, "third")], 0, None),
    "refilled between two disasters": ([(40, "first"), (0, "second"), (40, "second"), (0, "third")], 3, 2),
    "partly refilled": ([(40, "first"), (0, "second"), (15, "second"), (0, "third")], 3, 0),
}


@pytest.mark.parametrize(("series", "chosen", "offered"), HISTORIES.values(), ids=HISTORIES)
def test_only_a_new_clusters_backup_is_refused_and_the_last_full_one_is_offered(
    target, series, chosen, offered
):
    keys = back_up_all(target, *series)
    assert target.marked()
    assert offered_instead(target, keys[chosen]) == (None if offered is None else keys[offered])


def test_a_new_clusters_backup_is_refused_for_a_loss_that_only_a_stricter_threshold_marks(target):
    target.percent = 20
    full, smaller = back_up_all(target, (40, "old"), (25, "new"))
    assert offered_instead(target, smaller) == full


def test_a_backup_with_an_incomplete_inventory_does_not_count_as_having_the_data_again(target):
    full, _ = back_up_all(target, (40, "old"), (0, "new"))
    inventory = replace(receipt_for(2, 0).inventory, complete=False)
    assert offered_instead(target, target.back_up(2, 0, "new", inventory=inventory)) == full


@pytest.mark.parametrize(
    ("position", "how", "offered"),
    [
        (2, "invalid", 1),
        (2, "vanished", 1),
        (2, "archived", 2),
        (3, "invalid", 2),
        (3, "archived", 2),
        (4, "invalid", 2),
    ],
)
def test_a_new_clusters_backup_is_still_refused_if_one_receipt_is_unreadable(target, position, how, offered):
    """An archived receipt can be thawed, so its backup is still offered."""
    keys = back_up_all(target, *[(40, "old")] * 3, *[(0, "new")] * 2)
    target.spoil(receipt_key(keys[position]), how)
    assert offered_instead(target, keys[4]) == keys[offered]


def test_an_archived_receipt_before_an_older_loss_does_not_change_the_offered_backup(target):
    keys = back_up_all(target, (40, "first"), (0, "second"), (40, "second"), (0, "third"))
    target.spoil(receipt_key(keys[0]), "archived")
    assert offered_instead(target, keys[3]) == keys[2]


@pytest.mark.parametrize("has_signed_backup", [True, False])
def test_with_trusted_keys_an_unsigned_backup_is_never_offered(target, tmp_path, has_signed_backup):
    signing_key, pem = make_key(tmp_path)
    target.signing_key = signing_key
    signed = target.back_up(0, 40, "old") if has_signed_backup else None
    target.signing_key = None
    target.back_up(1, 40, "old")
    target.signing_key = signing_key
    empty = target.back_up(2, 0, "new")
    assert offered_instead(target, empty, [read_public_key(pem, "of the test")]) == signed


def test_with_trusted_keys_an_unsigned_backup_hides_no_new_cluster_copied_by_slot(target, tmp_path):
    """The stream before the marked one is the new cluster's, too."""
    signing_key, pem = make_key(tmp_path)
    target.signing_key = signing_key
    signed = target.back_up(0, 40, "old")
    target.signing_key = None
    target.back_up(1, 40, "new")
    target.signing_key = signing_key
    target.back_up(2, 0, "new", streamed=4)
    empty = target.back_up(3, 0, "new")
    assert offered_instead(target, empty, [read_public_key(pem, "of the test")]) == signed


def test_a_recovered_backup_is_not_refused_by_a_marked_target_that_has_no_copy_of_it_yet(target):
    back_up_all(target, (40, "old"), (0, "new"))
    primary = Timeline()
    recovered = receipt_for(2, 40, "old")
    chosen = primary.backup(primary.put(recovered))
    assert find_replacement(target.store, chosen, target.backups(), (), recovered) is None


@pytest.fixture
def after_fallback(target):
    """The keys of two full backups, a fallback's empty one that arrived last, and the marked one."""
    full = back_up_all(target, (40, "old"), (45, "old"))
    marked = target.back_up(3, 0, "new")
    relayed = target.put(receipt_for(2, 0, "new"))
    assert target.marked() == [marked]
    return [*full, relayed, marked]


def test_an_empty_backup_from_a_fallback_does_not_hide_the_new_cluster(target, after_fallback):
    _, full, _, marked = after_fallback
    assert offered_instead(target, marked) == full
    assert full in describe_missing_data(target.store, target.backup(marked), target.backups())


def test_the_backup_before_the_marks_previous_one_is_offered_if_that_is_unusable(target, after_fallback):
    older, full, _, marked = after_fallback
    target.spoil(receipt_key(full), "invalid")
    assert offered_instead(target, marked) == older


def test_a_marked_slot_is_not_its_own_predecessor_if_the_previous_backup_is_unusable(target):
    """The previous backup has a later slot than the marked one, which the new cluster caught up on."""
    older = target.back_up(0, 40, "old")
    full = target.back_up(2, 40, "old")
    target.back_up(1, 0, "new", streamed=4)
    target.put(receipt_for(3, 0, "new"))
    newest = target.back_up(5, 0, "new")
    target.spoil(receipt_key(full), "invalid")
    assert offered_instead(target, newest) == older


def test_a_marks_previous_backup_is_found_although_the_target_has_encrypted_it(target, after_fallback):
    _, full, _, marked = after_fallback
    copy = target.put(encrypted(read_receipt(target.store, full)))
    for key in (receipt_key(full), full):
        target.bucket.delete(key)
    assert offered_instead(target, marked) == copy


@pytest.mark.parametrize("how", ["invalid", "vanished", "archived", "denied"])
def test_a_new_clusters_backup_is_still_refused_if_its_mark_is_unreadable(target, how):
    full, empty = back_up_all(target, (40, "old"), (0, "new"))
    (mark,) = target.backup(empty).attestations
    target.spoil(mark, how)
    assert offered_instead(target, empty) == full
