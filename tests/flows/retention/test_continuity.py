"""Which earlier backup a new one is compared with, and when its Raft index shows a fork."""

from datetime import timedelta

import pytest
from msgspec.structs import replace
from tests.flows.retention.test_plan import rewrite
from tests.flows.site import PREFIX, SLOT, Site

from bao_backup.core.catalog.names import attestation_key, backup_key
from bao_backup.core.catalog.receipt import ClusterIdentity
from bao_backup.flows.retention.continuity import compare_with_predecessors
from bao_backup.flows.storage.read import read_receipt

MINUTE = timedelta(minutes=1)
OTHER = ClusterIdentity(namespace="default", name="prod", id="another")
NO_ID = ClusterIdentity(namespace="default", name="prod")


def backup(slot, index, stream=None, *, waited=0, kind="", relayed=False, **changes):
    """Describe a backup of `slot`, whose stream started at `stream` after its run had `waited`.

    All three values are in minutes.
    """
    return slot, index, slot if stream is None else stream, waited, kind, relayed, changes


#: Each case has the backups in the target, with the new one last, and the index that the new one is behind,
#: if it is a fork.
CASES = {
    "it grows": ([backup(0, 100), backup(10, 101)], None),
    "an idle cluster": ([backup(0, 100), backup(10, 100)], None),
    "it is behind": ([backup(0, 100), backup(10, 99)], 100),
    "the backup after a fork": ([backup(0, 100), backup(10, 50), backup(20, 51)], None),
    "a late copy": ([backup(0, 100), backup(20, 120), backup(10, 110)], None),
    "a late copy of a fork": ([backup(0, 100), backup(20, 120), backup(10, 90)], 100),
    "a retried slot": ([backup(0, 100), backup(20, 120), backup(10, 130, stream=30)], None),
    "a retried slot that is behind": ([backup(0, 100), backup(20, 120), backup(10, 110, stream=30)], 120),
    "a later slot that streamed earlier": ([backup(10, 130, stream=30), backup(20, 120)], None),
    "behind a retried slot": ([backup(20, 120), backup(10, 130, stream=30), backup(40, 125)], 130),
    "overlapping runs": (
        [backup(0, 100), backup(10, 111, stream=10.1), backup(10, 110, 10.2, waited=0.2)],
        None,
    ),
    "a run that waited for a leader": ([backup(15, 120), backup(10, 110, stream=20, waited=10)], 120),
    "behind one that was not compared": (
        [backup(0, 100), backup(10, 50, compared=False), backup(20, 51)],
        100,
    ),
    "another cluster": ([backup(0, 100, cluster=OTHER), backup(10, 5)], None),
    "another cluster in between": ([backup(0, 100), backup(10, 5, cluster=OTHER), backup(20, 50)], 100),
    "an unknown cluster id": ([backup(0, 100, cluster=NO_ID), backup(10, 5, cluster=NO_ID)], None),
    "an adopted one is ahead": ([backup(0, 100), backup(10, 900, trigger=None), backup(20, 110)], None),
    "an adopted one hides no fork": ([backup(0, 100), backup(10, 1, trigger=None), backup(20, 50)], 100),
    "a relayed one is ahead": ([backup(0, 100), backup(10, 900, relayed=True), backup(20, 110)], 900),
    "a long outage hides no fork": (
        [backup(0, 100), *(backup(n, n, relayed=True) for n in range(1, 60)), backup(60, 60)],
        100,
    ),
    "a relayed one hides no fork": ([backup(0, 100), backup(10, 1, relayed=True), backup(20, 50)], 100),
    "only a relayed one": ([backup(0, 100, relayed=True), backup(10, 50)], 100),
    "a resealed one is ahead": ([backup(0, 100), backup(10, 900, kind="break-glass"), backup(20, 110)], None),
    "a resealed one arrives": ([backup(0, 100), backup(10, 50, kind="break-glass")], None),
    "behind one before an upgrade": ([backup(0, 100, kind="pre-upgrade"), backup(10, 50)], 100),
}


@pytest.mark.parametrize(("series", "behind"), CASES.values(), ids=CASES)
def test_a_backup_is_a_fork_if_its_raft_index_is_below_that_of_its_comparable_predecessor(series, behind):
    """Backups are ordered by the start of their streams, and runs that overlap are not compared.

    Adopted backups, break-glass copies and backups of other clusters do not count. If the previous backup was
    never compared itself, or was relayed from a fallback, the comparison continues with older ones.
    """
    site = Site(earlier=False)
    for number, (slot, index, stream, waited, kind, relayed, changes) in enumerate(series):
        streamed = SLOT + stream * MINUTE
        site.clock.pass_(max((streamed - site.clock.now()).total_seconds() + 1, 1))
        key = backup_key(PREFIX, SLOT + slot * MINUTE, f"{number:08x}", kind)
        snapshot = replace(site.run(key=key).receipt.snapshot, index=index)
        times = {"started": streamed - waited * MINUTE, "stream_started": streamed}
        rewrite(site, key, snapshot=snapshot, **times, **{"compared": True, **changes})
        if relayed:
            site.store.create(attestation_key(key, "relayed", streamed), b"{}")
    found = compare_with_predecessors(site.store, read_receipt(site.store, key), site.catalogue(), 50)
    assert (found.forked and found.forked.before.index) == behind
