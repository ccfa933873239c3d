"""A run finds a loss or a fork, and raises no false alarm, whatever else lies among the earlier backups."""

import pytest
from msgspec.structs import replace
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.timeline import Timeline, hour, receipt_for
from tests.flows.site import PREFIX

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.catalog.names import attestation_key, receipt_key
from bao_backup.flows.retention.continuity import InventoryWatch, compare_with_predecessors, write_mark
from bao_backup.flows.storage.read import read_receipt

NO_TIMES = {"started": None, "stream_started": None}
ADOPTED = {**NO_TIMES, "finished": None, "trigger": None, "compared": False}
#: Ten seconds, in hours.
MOMENT = 10 / 3600


def backup(slot, entries, **more):
    return {"slot": slot, "entries": entries, **more}


#: The backups in the target, the new one, and the positions of those that it has shrunk and forked since.
CASES = {
    "in the same second": ([backup(1, 40)], backup(1, 0), 0, None),
    "an earlier slot that grew later": (
        [backup(0, 10), backup(1, 40, streamed=3)],
        backup(2, 10),
        None,
        None,
    ),
    "an earlier slot that shrank later": ([backup(0, 40), backup(1, 0, streamed=3)], backup(2, 0), 0, None),
    "a loss since one that was not compared": (
        [backup(0, 10), backup(1, 40, compared=False)],
        backup(2, 10),
        1,
        None,
    ),
    "a loss before four that were not compared": (
        [backup(0, 40), *(backup(slot, 0, compared=False) for slot in range(1, 5))],
        backup(5, 0),
        0,
        None,
    ),
    "a fork does not hide an earlier loss": (
        [backup(0, 40), backup(1, 0, compared=False)],
        backup(2, 0, index=50),
        0,
        1,
    ),
    "a loss since an overlapping run": (
        [backup(0, 10), backup(1, 40, streamed=1 + MOMENT)],
        backup(1, 10, streamed=1 + 2 * MOMENT, started=hour(1)),
        1,
        None,
    ),
    "an overlapping run does not hide a fork": (
        [backup(0, 40), backup(1, 40, index=50, streamed=1 + MOMENT)],
        backup(1, 40, index=51, streamed=1 + 2 * MOMENT, started=hour(1)),
        None,
        0,
    ),
    "an adopted one does not hide a loss": ([backup(0, 40), backup(1, 0, **ADOPTED)], backup(2, 0), 0, None),
    "a loss since one without a start time": (
        [backup(0, 10), backup(1, 40, **NO_TIMES)],
        backup(2, 10),
        1,
        None,
    ),
    "a loss since a relayed one, beside another cluster's": (
        [backup(0, 40, relayed=True), backup(1, 0, cluster="another")],
        backup(2, 0),
        0,
        None,
    ),
    "a loss before many of another cluster": (
        [backup(0, 40), *(backup(slot, 0, cluster="another") for slot in range(1, 50))],
        backup(50, 0),
        0,
        None,
    ),
    "a late arrival behind many newer ones": (
        [backup(0, 40), *(backup(slot, 40) for slot in range(2, 53))],
        backup(1, 0),
        0,
        None,
    ),
}


@pytest.mark.parametrize(("earlier", "new", "shrunk", "forked"), CASES.values(), ids=CASES)
def test_a_loss_or_a_fork_is_measured_from_the_last_comparable_backup(earlier, new, shrunk, forked):
    target = Timeline()
    keys = []
    for fields in earlier:
        keys.append(target.put(receipt_for(**{k: v for k, v in fields.items() if k != "relayed"})))
        if "relayed" in fields:
            target.bucket.create(attestation_key(keys[-1], "relayed", target.now), b"{}")
    found = compare_with_predecessors(target.store, receipt_for(**new), target.backups(), 50)
    since = [mark and keys.index(mark.previous) for mark in (found.shrunk, found.forked)]
    assert since == [shrunk, forked]


@pytest.mark.parametrize(
    ("position", "how"),
    [(1, "vanished"), (1, "invalid"), (0, "archived")],
    ids=["the predecessor was just pruned", "its receipt is invalid", "an older receipt is archived"],
)
def test_a_loss_is_marked_although_one_earlier_receipt_is_unreadable(position, how):
    target = Timeline()
    keys = [target.back_up(slot, 40) for slot in range(2)]
    target.spoil(receipt_key(keys[position]), how)
    empty = target.back_up(2, 0)
    assert (target.watch.failure, target.marked()) == ("", [empty])


def test_a_failed_comparison_is_recorded_in_the_receipt_so_that_the_next_run_marks_the_loss():
    target = Timeline()
    full = target.back_up(0, 40)
    target.spoil(receipt_key(full), "archived")
    first = target.back_up(1, 0)
    assert target.watch.failure
    assert not read_receipt(target.store, first).compared
    target.bucket.archived.clear()
    second = target.back_up(2, 0)
    assert (target.marked(), target.watch.previous_key) == ([second], full)


@pytest.mark.parametrize(
    "changes", [NO_TIMES, {"key": f"{PREFIX}/by-hand.snap"}], ids=["no start time", "no slot in its key"]
)
def test_the_comparison_does_not_fail_for_a_backup_whose_time_is_unknown(changes):
    target = Timeline()
    target.back_up(0)
    target.back_up(1, **changes)
    assert (target.watch.failure, target.marked()) == ("", [])


def test_a_different_mark_from_the_same_second_is_kept_and_is_no_error():
    """Two starts of one run may compare with different backups."""
    target = Timeline()
    full = target.back_up(0, 40)
    receipt = receipt_for(1, 0)
    mark = compare_with_predecessors(target.store, receipt, target.backups(), 50).shrunk
    write_mark(target.store, receipt.key, receipt.sha256, mark)
    write_mark(target.store, receipt.key, receipt.sha256, replace(mark, previous=f"{full}.age"))
    empty = target.put(receipt)
    assert target.marked() == [empty]


def test_with_trusted_keys_an_unsigned_acceptance_does_not_keep_a_run_from_marking_a_loss(tmp_path):
    target = Timeline()
    target.signing_key, pem = make_key(tmp_path)
    full = target.back_up(0, 40)
    target.signing_key = None
    target.accept(target.back_up(1, 0))
    watch = InventoryWatch(target.store, PREFIX, 50, trusted=[read_public_key(pem, "of the test")])
    empty = target.put(watch.compare(receipt_for(2, 0)))
    assert (target.marked(), watch.previous_key) == ([empty], full)
