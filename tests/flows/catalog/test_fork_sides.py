"""When a fork makes `latest` ambiguous, and which backup the refusal offers for each side."""

import pytest
from tests.flows.retention.timeline import Timeline, receipt_for

from bao_backup.core.catalog.names import attestation_key, receipt_key
from bao_backup.flows.catalog.hints import DocumentLookupHints
from bao_backup.flows.catalog.latest_checks import find_fork


def with_indexes(*indexes):
    """Return a target with hourly backups that have these Raft indexes, and their keys."""
    target = Timeline()
    return target, [target.back_up(slot, index=index) for slot, index in enumerate(indexes)]


def fork_at(target, key):
    return find_fork(target.store, target.backup(key), target.backups())


def sides(lower, higher):
    return {"the side with the lower index": lower, "the side with the higher index": higher}


def test_a_backup_from_before_a_fork_is_not_ambiguous():
    target, keys = with_indexes(90, 100, 50)
    assert (target.marked(), fork_at(target, keys[1])) == ([keys[2]], None)


@pytest.mark.parametrize(("chosen", "lower", "higher"), [(2, 2, 1), (3, 3, 1), (4, 3, 4)])
def test_each_side_of_a_fork_is_offered_with_its_last_backup_up_to_the_chosen_one(chosen, lower, higher):
    target, keys = with_indexes(90, 100, 50, 51, 110)
    assert fork_at(target, keys[chosen]).sides == sides(keys[lower], keys[higher])


def test_a_backup_after_a_fork_is_ambiguous_although_the_marked_one_was_stored_later():
    target = Timeline()
    before, newest = target.back_up(0, index=100), target.put(receipt_for(2, index=51))
    forked = target.back_up(1, index=50)
    assert (target.marked(), fork_at(target, newest).sides) == ([forked], sides(newest, before))


@pytest.mark.parametrize("how", ["invalid", "archived"])
def test_a_backup_from_before_a_fork_is_never_offered_as_the_lower_side(how):
    """Its index is lower, too. The receipt of the lower side's only backup is unreadable."""
    target, keys = with_indexes(90, 100, 50, 110)
    target.spoil(receipt_key(keys[2]), how)
    assert list(fork_at(target, keys[3]).sides.values()) == [keys[3]]


@pytest.mark.parametrize("how", ["invalid", "archived", "denied"])
def test_a_fork_whose_mark_is_unreadable_is_refused_with_the_key_of_the_chosen_backup(how):
    target, keys = with_indexes(100, 50, 51)
    (mark,) = target.backup(keys[1]).attestations
    target.spoil(mark, how)
    fork = fork_at(target, keys[2])
    assert fork.warning.startswith(keys[2])
    assert fork.to_error(DocumentLookupHints()).hint.endswith(f"set spec.source.key to {keys[2]}")


@pytest.mark.parametrize("state", ["damaged", "safety backup"])
def test_a_damaged_backup_or_a_safety_backup_is_not_offered_for_a_side_of_a_fork(state):
    target = Timeline()
    higher = target.back_up(0, index=100)
    unfit = target.back_up(1, index=101, kind="pre-restore" if state == "safety backup" else "")
    if state == "damaged":
        target.bucket.create(attestation_key(unfit, "damaged", target.now), b"{}")
    lower = target.back_up(2, index=50)
    assert fork_at(target, lower).sides == sides(lower, higher)
