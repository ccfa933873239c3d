"""When `latest` warns of missing data, and which backup it names as the fuller one."""

import pytest
from tests.flows.retention.timeline import Timeline

from bao_backup.core.catalog.names import receipt_key
from bao_backup.flows.catalog.latest_checks import describe_missing_data


def with_entries(*counts):
    """Return a target with hourly backups that have these numbers of entries, and their keys."""
    target = Timeline()
    return target, [target.back_up(slot, entries) for slot, entries in enumerate(counts)]


def warning_for(target, key):
    return describe_missing_data(target.store, target.backup(key), target.backups())


#: The slot, the stream's start and the entries of each backup after the last full one.
TWO_LOSSES = {
    "in a row": [(2, 2, 40), (3, 3, 10)],
    "with a backup in between": [(2, 2, 40), (3, 3, 40), (4, 4, 10)],
    "with a backup after both": [(2, 2, 40), (3, 3, 10), (4, 4, 10)],
    "the second in a missed slot": [(3, 3, 40), (2, 4, 10), (5, 5, 10)],
    "only the second was undone": [(2, 2, 40), (3, 3, 10), (4, 4, 40)],
}


@pytest.mark.parametrize("series", TWO_LOSSES.values(), ids=TWO_LOSSES)
def test_after_two_losses_the_last_backup_before_the_first_is_named_as_the_fuller_one(series):
    target, (_, full) = with_entries(90, 100)
    *_, newest = [target.back_up(slot, entries, streamed=streamed) for slot, streamed, entries in series]
    assert len(target.marked()) == 2
    assert f"{newest} lacks {100 - series[-1][2]} records that {full} holds" in warning_for(target, newest)


def test_once_the_first_of_two_losses_is_accepted_the_backup_before_the_second_is_named():
    target, keys = with_entries(100, 40, 10)
    target.accept(keys[1])
    assert f"lacks 30 records that {keys[1]} holds" in warning_for(target, keys[2])


def test_a_second_loss_is_warned_of_although_the_first_was_undone_and_never_accepted():
    target, keys = with_entries(40, 0, 100, 30)
    assert f"lacks 70 records that {keys[2]} holds" in warning_for(target, keys[3])


def test_a_loss_is_warned_of_although_the_stream_before_the_marked_backup_lacks_the_data_too():
    """Copies arrive by slot, so the missed slot gets the mark."""
    target, (full,) = with_entries(40)
    missed, _, newest = target.back_up(2, 0, streamed=4), target.back_up(3, 0), target.back_up(5, 0)
    assert target.marked() == [missed]
    assert f"lacks 40 records that {full} holds" in warning_for(target, newest)


def test_after_a_small_loss_and_a_large_one_the_backup_before_the_large_one_is_named():
    target, keys = with_entries(100, 70, 10)
    assert f"lacks 60 records that {keys[1]} holds" in warning_for(target, keys[2])


def test_a_full_backup_from_the_same_second_as_the_shrunk_one_is_named():
    target, _ = with_entries(40)
    full, empty = target.back_up(1, 45), target.back_up(1, 0)
    assert f"lacks 45 records that {full} holds" in warning_for(target, empty)


def test_the_last_full_backup_is_named_although_nine_later_slots_overtook_it():
    target = Timeline()
    for slot in range(1, 10):
        target.back_up(slot, 40)
    full, empty = target.back_up(0, 45, streamed=10), target.back_up(11, 0)
    assert f"lacks 45 records that {full} holds" in warning_for(target, empty)


def test_a_safety_backup_of_the_emptied_cluster_does_not_hide_the_loss():
    target, (full,) = with_entries(40)
    target.back_up(1, 0, kind="pre-restore")
    assert f"lacks 40 records that {full} holds" in warning_for(target, target.back_up(2, 0))


def test_a_small_backup_from_before_a_loss_gets_no_warning():
    target, keys = with_entries(10, 40, 0)
    assert (target.marked(), warning_for(target, keys[0])) == ([keys[2]], "")


def test_a_shrunk_backup_without_any_older_backup_gets_no_warning():
    target, (full, empty) = with_entries(40, 0)
    target.bucket.delete(receipt_key(full))
    target.bucket.delete(full)
    assert (target.marked(), warning_for(target, empty)) == ([empty], "")


@pytest.mark.parametrize("how", ["invalid", "archived"])
def test_the_shrunk_backup_is_named_if_the_receipt_before_the_loss_is_unreadable(how):
    target, keys = with_entries(40, 0, 0)
    target.spoil(receipt_key(keys[0]), how)
    assert f"{keys[1]} has shrunk" in warning_for(target, keys[2])
