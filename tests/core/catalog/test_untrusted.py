"""When untrusted backups stop "latest"."""

from contextlib import nullcontext

import pytest
from tests.flows.retention.timeline import hour, receipt_for

from bao_backup.core.catalog.backups import StoredBackup
from bao_backup.core.catalog.untrusted import UntrustedBackup, require_current_keys
from bao_backup.core.errors.verification import UntrustedBackupError

NOW = hour(100)


def stored(slot, cluster="ours", kind="", streamed=None):
    receipt = receipt_for(slot, cluster=cluster, kind=kind, streamed=streamed)
    taken = hour(slot)
    return StoredBackup(key=receipt.key, taken=taken, size=1, modified=taken, proven=True, kind=kind), receipt


def untrusted(*args):
    return UntrustedBackup(*stored(*args), UntrustedBackupError("verify", "not signed"))


#: The hour, cluster id and class of each untrusted backup, and whether they stop a backup of the hour 0.
SKIPPED = {
    "none": ([], False),
    "less than two days newer": ([(47,)], False),
    "two days newer": ([(48,)], True),
    "before an upgrade": ([(48, "ours", "pre-upgrade")], True),
    "another cluster": ([(99, "successor")], False),
    "adopted": ([(99, "")], False),
    "dated ahead": ([(101,)], False),
    "a safety backup": ([(99, "ours", "pre-restore")], False),
    "behind those that do not count": ([(101,), (99, "successor"), (98,)], True),
    "out of order": ([(1,), (98,)], True),
}


@pytest.mark.parametrize(("skipped", "stops"), SKIPPED.values(), ids=SKIPPED)
def test_only_a_much_newer_backup_of_the_same_cluster_stops_latest(skipped, stops):
    with pytest.raises(UntrustedBackupError) if stops else nullcontext():
        require_current_keys(*stored(0), [untrusted(*each) for each in skipped], NOW)


def test_a_missed_slot_counts_from_when_it_was_backed_up():
    require_current_keys(*stored(0, streamed=60), [untrusted(99)], NOW)
