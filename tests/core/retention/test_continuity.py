"""Which of two backups came first, and whether a known break or a restore explains a loss or a fork."""

import pytest
from msgspec.structs import replace
from tests.core.retention.stored import NOW, SECOND, aged

from bao_backup.core.attestations.predicates import ShrunkBackup, UndoneBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.catalog.backups import VerifyLevel
from bao_backup.core.catalog.receipt import ClusterIdentity, Receipt, Verification
from bao_backup.core.retention.continuity import (
    ContinuityBreak,
    fork_side,
    is_caused_by_restore,
    is_certainly_earlier,
    is_explained,
)
from bao_backup.core.snapshot.contents import Inventory, Server, SnapshotMeta
from bao_backup.core.snapshot.inventory_diff import AreaChange

PERCENT = 50


def key_at(hour):
    """Return the key of the backup whose slot is `hour` hours after `NOW`."""
    return aged(-hour).key


def receipt(servers=(), **seconds):
    """Return the receipt of the backup at hour 5. Its times are given in seconds after `NOW`."""
    members = tuple(Server(id=address, address=address) for address in servers)
    return Receipt(
        key=key_at(5),
        size=1,
        sha256="",
        cluster=ClusterIdentity(namespace="ns", name="c"),
        snapshot=SnapshotMeta(id="", index=1, term=1, version=1, size=1, servers=members),
        members={},
        inventory=Inventory(entries=0, size=0),
        verification=Verification(level=VerifyLevel.HEAD, time=NOW),
        tool="",
        **{name: NOW + count * SECOND for name, count in seconds.items()},
    )


def lost(count, name="logical/a"):
    """Return the change of an area that lost `count` of its 100 entries."""
    return AreaChange(name=name, entries_before=100, entries_after=100 - count, size_before=0, size_after=0)


def loss(start, end, *areas):
    """Return a loss between the backups at two hours. `start` is None if the mark was unreadable."""
    return ContinuityBreak(AttestationKind.SHRUNK, key_at(end), "" if start is None else key_at(start), areas)


def fork(start, end):
    """Return a fork between the backups at two hours."""
    return loss(start, end)._replace(kind=AttestationKind.FORKED)


@pytest.mark.parametrize(
    ("before", "after", "is_earlier"),
    [
        # The later run started during the upload of the earlier one, or before its stream.
        ({"stream_started": 10, "finished": 500}, {"started": 10, "stream_started": 11}, True),
        ({"stream_started": 10, "finished": 500}, {"started": 9, "stream_started": 11}, False),
        # A run that waited for a leader got its index at most a minute before its stream.
        ({"stream_started": 10}, {"started": 0, "stream_started": 70}, True),
        ({"stream_started": 10}, {"started": 0, "stream_started": 69}, False),
        # Earlier versions did not record the start of the stream.
        ({"started": 0, "finished": 10}, {"started": 10}, True),
        ({"started": 0, "finished": 10}, {"started": 9}, False),
        # An adopted backup has no times.
        ({}, {"started": 10, "stream_started": 11}, False),
        ({"stream_started": 10, "finished": 20}, {}, False),
    ],
)
def test_a_snapshot_is_certainly_earlier_only_if_the_other_run_cannot_have_got_its_index_first(
    before, after, is_earlier
):
    """Only then does a lower index in the other backup show a fork."""
    assert is_certainly_earlier(receipt(**before), receipt(**after)) is is_earlier


def test_the_mark_of_a_fork_records_up_to_three_servers_of_each_side():
    assert fork_side(receipt(["a", "b", "c", "d", "e"])).servers == ("a", "b", "c")


@pytest.mark.parametrize(
    ("known", "explains"),
    [
        pytest.param(fork(3, 4), True, id="within"),
        pytest.param(fork(1, 3), True, id="overlaps the start"),
        pytest.param(fork(4, 6), True, id="overlaps the end"),
        pytest.param(fork(1, 2), False, id="just before"),
        pytest.param(fork(5, 6), False, id="just after"),
        pytest.param(loss(2, 5), False, id="a loss of the same backup"),
        pytest.param(fork(None, 2), False, id="unreadable, on the previous backup"),
        pytest.param(fork(None, 3), True, id="unreadable, within"),
        pytest.param(fork(None, 5)._replace(backup=f"{key_at(5)}.age"), True, id="unreadable, encrypted"),
        pytest.param(
            fork(None, 5)._replace(backup=key_at(5).replace("00000001", "00000002")),
            True,
            id="unreadable, another attempt at the slot",
        ),
        pytest.param(fork(None, 6), False, id="unreadable, later"),
    ],
)
def test_a_fork_is_explained_only_by_another_fork_in_the_same_period(known, explains):
    """A second event needs its own mark, and its own `accept`."""
    assert is_explained(fork(2, 5), [known], PERCENT) is explains


def test_an_unreadable_mark_is_explained_only_by_a_break_of_its_own_backup():
    assert is_explained(fork(None, 5), [fork(2, 5)], PERCENT)
    assert not is_explained(fork(None, 5), [fork(2, 6)], PERCENT)


@pytest.mark.parametrize(
    ("detected", "known", "explains"),
    [
        pytest.param(lost(90), [loss(2, 3, lost(40))], True, id="half remains"),
        pytest.param(lost(90), [loss(2, 3, lost(39))], False, id="more than half remains"),
        pytest.param(lost(90), [loss(2, 3, lost(20)), loss(3, 4, lost(20))], True, id="two losses"),
        pytest.param(lost(90), [loss(2, 3, lost(20)), loss(2, 4, lost(20))], False, id="one loss, two marks"),
        pytest.param(
            lost(90),
            [loss(2, 3, lost(20)), loss(2, 4, lost(20))._replace(previous=f"{key_at(2)}.age")],
            False,
            id="one loss, also marked in an encrypted target",
        ),
        pytest.param(lost(90), [loss(2, 3, lost(90, "logical/ab"))], False, id="another mount"),
        pytest.param(lost(90), [loss(2, 3, lost(90, "logical/a/values"))], True, id="a part of the mount"),
        pytest.param(lost(90, "logical/a/values"), [loss(2, 3, lost(90))], True, id="the whole mount"),
        pytest.param(lost(90), [loss(None, 3)], True, id="unknown size"),
        pytest.param(lost(90), [loss(None, 3), loss(3, 4, lost(10))], True, id="one size unknown"),
        pytest.param(lost(30), [loss(1, 2, lost(90))], False, id="marked under a lower threshold"),
    ],
)
def test_a_loss_is_explained_only_by_losses_of_the_same_period_that_cover_it(detected, known, explains):
    assert is_explained(loss(2, 5, detected), known, PERCENT) is explains


@pytest.mark.parametrize(
    ("undone_fields", "servers", "is_cause"),
    [
        pytest.param({}, ["b", "c"], True, id="a server in common"),
        pytest.param({}, ["c"], False, id="a trial on other servers"),
        pytest.param({}, [], True, id="the backup's servers are unknown"),
        pytest.param({"servers": ()}, ["c"], True, id="the restored servers are unknown"),
        pytest.param({"areas": ()}, ["a"], False, id="it removed nothing"),
        pytest.param({"areas": (lost(10),)}, ["a"], False, id="it removed too little"),
    ],
)
def test_a_restore_is_the_cause_of_a_loss_only_if_it_removed_that_data_from_these_servers(
    undone_fields, servers, is_cause
):
    """The hint for such a loss suggests accepting it, rather than restoring the data."""
    mark = ShrunkBackup(time=NOW, previous=key_at(2), areas=(lost(90),), tool="")
    undone = UndoneBackup(time=NOW, restored="old.snap", areas=(lost(90),), servers=("a", "b"), tool="")
    assert is_caused_by_restore(mark, replace(undone, **undone_fields), receipt(servers), PERCENT) is is_cause
