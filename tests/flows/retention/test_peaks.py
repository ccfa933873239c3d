"""Small losses add up for each mount, and a mark restarts the count only for the data that it covers."""

import pytest
from tests.flows.retention.timeline import Timeline

from bao_backup.flows.storage.read import read_receipt

A, AB, B, C = "logical/a", "logical/ab", "logical/b", "logical/c"
NAMESPACE = "namespaces/n"
INSIDE = f"{NAMESPACE}/{A}"


def back_up_all(target, *series):
    return [target.back_up(slot, entries) for slot, entries in enumerate(series)]


def test_a_gradual_loss_after_an_accepted_one_is_measured_from_what_was_left():
    target = Timeline()
    _, accepted = back_up_all(target, 100, 40)
    target.accept(accepted)
    target.back_up(2, 25)
    last = target.back_up(3, 15)
    assert (target.marked(), target.watch.previous_key) == ([last], accepted)


def test_a_loss_in_one_mount_does_not_hide_a_gradual_loss_in_another():
    target = Timeline()
    keys = back_up_all(target, {A: 100, B: 100}, {A: 0, B: 70}, {A: 0, B: 45})
    assert (target.marked(), target.watch.previous_key) == (keys[1:], keys[0])


def test_a_gradual_loss_names_the_backup_at_the_peak_of_the_first_mount_that_it_lists():
    """All three mounts began to shrink in different backups, and the first has lost too little to count."""
    target = Timeline()
    counts = [(100, 100, 100), (90, 100, 100), (90, 80, 100), (90, 70, 70), (90, 45, 45)]
    keys = back_up_all(target, *(dict(zip((A, B, C), each, strict=True)) for each in counts))
    assert [area.name for area in target.watch.lost_areas] == [B, C]
    assert target.watch.previous_key == keys[1]


#: The entries before and after a loss, and the areas whose peaks remain.
LOSSES = {
    "two mounts": ({A: 100, B: 100}, {A: 0, B: 0}, []),
    "a mount with a similar name": ({A: 100, AB: 100}, {A: 0, AB: 70}, [AB]),
    "a namespace with its mount": ({NAMESPACE: 100, INSIDE: 90}, {NAMESPACE: 10, INSIDE: 0}, []),
    "a mount in a larger namespace": ({NAMESPACE: 100, INSIDE: 30}, {NAMESPACE: 70, INSIDE: 0}, []),
}


@pytest.mark.parametrize(("before", "after", "remaining"), LOSSES.values(), ids=LOSSES)
def test_a_marked_loss_does_not_count_towards_a_later_gradual_loss(before, after, remaining):
    target = Timeline()
    _, shrunk = back_up_all(target, before, after)
    assert target.marked() == [shrunk]
    assert [peak.name for peak in read_receipt(target.store, shrunk).peaks] == remaining
