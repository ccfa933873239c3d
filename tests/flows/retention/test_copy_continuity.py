"""A copy is compared with its neighbours in its new target, and each loss or fork is marked there once."""

from itertools import permutations

import pytest
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.timeline import Timeline, encrypted, hour, receipt_for
from tests.flows.site import PREFIX, Listener

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.catalog.names import receipt_key
from bao_backup.flows.retention.copy_continuity import CopyContinuity
from bao_backup.flows.retention.holds import read_breaks


class CopyRun:
    """One run that copies backups into `target`."""

    def __init__(self, target, acceptance_source=None, trusted=()):
        self.target = target
        self.reporter = Listener()
        self.continuity = CopyContinuity(
            target.store, PREFIX, target.backups(), target.percent, trusted, self.reporter, acceptance_source
        )

    def copy(self, receipt, *, encrypt=False, breaks=()):
        """Admit and store the copy of a backup, and return its key."""
        source = Timeline()
        original = source.backup(source.put(receipt))
        receipt = encrypted(receipt) if encrypt else receipt
        self.continuity.admit(original, receipt, breaks)
        return self.target.put(receipt)


@pytest.fixture
def target():
    return Timeline()


def breaks_in(target):
    """Return the kind, the marked backup and the previous backup of each mark in the target."""
    return [found[:3] for backup in target.backups() for found in read_breaks(target.bucket, backup)]


@pytest.mark.parametrize("slots", list(permutations(range(3))), ids=str)
def test_a_copy_is_compared_with_its_predecessor_from_the_same_run_in_any_order(target, slots):
    for slot in range(-6, 0):
        target.put(receipt_for(slot, 10))
    run = CopyRun(target)
    keys = {slot: run.copy(receipt_for(slot, 40 if slot == 2 else 10)) for slot in slots}
    shrunk = run.copy(receipt_for(3, 10))
    assert breaks_in(target) == [("shrunk", shrunk, keys[2])]


def test_an_encrypted_copy_is_the_predecessor_of_the_next_copy_in_the_same_run(target):
    target.back_up(0, 10)
    run = CopyRun(target)
    full = run.copy(receipt_for(1, 40), encrypt=True)
    shrunk = run.copy(receipt_for(2, 10), encrypt=True)
    assert breaks_in(target) == [("shrunk", shrunk, full)]


@pytest.mark.parametrize(("kind", "changes"), [("shrunk", {"entries": 40}), ("forked", {"index": 120})])
def test_the_first_backup_after_an_outage_is_marked_when_its_predecessor_arrives(target, kind, changes):
    _, first, *_ = [target.back_up(slot, 10) for slot in (0, 2, 3, 4)]
    run = CopyRun(target)
    run.copy(receipt_for(5, 10))
    late = run.copy(receipt_for(1, **{"entries": 10, **changes}))
    assert breaks_in(target) == [(kind, first, late)]


def test_another_backup_of_the_copys_slot_is_not_taken_for_its_successor(target):
    target.back_up(1, 10)
    first = target.back_up(3, 10)
    late = CopyRun(target).copy(receipt_for(1, 40, streamed=2))
    assert breaks_in(target) == [("shrunk", first, late)]


def test_a_successor_that_started_in_the_same_second_as_the_copy_is_marked(target):
    first = target.back_up(2, 0)
    late = CopyRun(target).copy(receipt_for(1, 40, streamed=2))
    assert breaks_in(target) == [("shrunk", first, late)]


NO_TIMES = {"started": None, "stream_started": None, "finished": None, "trigger": None}
#: How a full copy of slot 1 and the target's backup of slot 2 differ from the default.
NOT_COMPARABLE = {
    "the copy is a safety backup": ({"kind": "pre-restore"}, {"entries": 0}),
    "the copy is another cluster's": ({"cluster": "another"}, {"entries": 0}),
    "the copy was moved": ({"moved_from": f"team/{PREFIX}"}, {"entries": 0}),
    "the copy was adopted": (NO_TIMES, {"entries": 0}),
    "the next backup was adopted": ({}, {"entries": 0, **NO_TIMES}),
    "the copy's slot was retried later": ({"streamed": 3}, {"entries": 10}),
    "their runs overlapped": ({"streamed": 2.001}, {"index": 99, "streamed": 2.002, "started": hour(2)}),
}


@pytest.mark.parametrize(("copy", "successor"), NOT_COMPARABLE.values(), ids=NOT_COMPARABLE)
def test_the_next_backup_is_not_marked_for_a_copy_that_is_not_its_predecessor(target, copy, successor):
    target.back_up(2, **successor)
    CopyRun(target).copy(receipt_for(1, **copy))
    assert target.marked() == []


def test_a_slow_decline_is_not_marked_when_its_backups_are_copied_newest_first(target):
    """The source compared each with its real predecessor, which retention has deleted since."""
    run = CopyRun(target)
    run.copy(receipt_for(24 * 365, 10))
    run.copy(receipt_for(0, 40))
    assert target.marked() == []


@pytest.mark.parametrize("how", ["archived", "invalid", "vanished"])
def test_a_copy_succeeds_although_the_next_backups_receipt_is_unreadable(target, how):
    target.spoil(receipt_key(target.back_up(2)), how)
    key = CopyRun(target).copy(receipt_for(1))
    assert target.backup(key).good


def test_a_copy_succeeds_with_a_message_if_its_predecessors_receipt_is_archived(target):
    target.spoil(receipt_key(target.back_up(0)), "archived")
    run = CopyRun(target)
    key = run.copy(receipt_for(1))
    assert [key in message for message in run.reporter.words] == [True]


def test_a_loss_that_two_copies_of_one_run_reveal_is_marked_once(target):
    """The first was never compared in its source, so the second is compared with the full backup, too."""
    full = target.back_up(0, 40)
    run = CopyRun(target)
    first = run.copy(receipt_for(1, 0, compared=False))
    run.copy(receipt_for(2, 0))
    assert breaks_in(target) == [("shrunk", first, full)]


def test_a_loss_whose_mark_came_with_a_copy_gets_no_second_mark_on_a_later_copy(target):
    source = Timeline()
    source.back_up(0, 40)
    marked = source.backup(source.back_up(2, 0))
    run = CopyRun(target)
    run.copy(receipt_for(2, 0), breaks=read_breaks(source.store, marked))
    run.copy(receipt_for(0, 40))
    empty = run.copy(receipt_for(1, 0))
    assert empty not in target.marked()


@pytest.mark.parametrize("accepted", [False, True], ids=["marked", "accepted"])
def test_a_loss_that_the_target_knows_of_gets_no_second_mark_on_a_late_copy(target, accepted):
    target.back_up(0, 40)
    empty = target.back_up(2, 0)
    if accepted:
        target.accept(empty)
    CopyRun(target).copy(receipt_for(1, 0))
    assert target.marked() == ([] if accepted else [empty])


@pytest.mark.parametrize("source_counts", [True, False])
def test_a_loss_accepted_in_the_source_is_not_marked_if_that_sources_acceptances_count(target, source_counts):
    source = Timeline()
    source.back_up(0, 40)
    source.accept(source.back_up(1, 0))
    target.back_up(0, 40)
    empty = CopyRun(target, source.store if source_counts else None).copy(receipt_for(2, 0))
    assert target.marked() == ([] if source_counts else [empty])


def test_with_trusted_keys_an_unsigned_backup_or_acceptance_hides_no_loss(target, tmp_path):
    """The target is its own source here, so the acceptance is in both."""
    target.signing_key, pem = make_key(tmp_path)
    full = target.back_up(0, 40)
    target.signing_key = None
    target.accept(target.back_up(1, 0))
    empty = CopyRun(target, target.store, [read_public_key(pem, "of the test")]).copy(receipt_for(2, 0))
    assert breaks_in(target) == [("shrunk", empty, full)]


def test_a_copy_and_its_successor_are_both_measured_by_the_configured_threshold(target):
    target.percent = 20
    target.back_up(0, 100)
    successor = target.put(receipt_for(2, 52))
    late = CopyRun(target).copy(receipt_for(1, 70))
    assert target.marked() == [late, successor]
