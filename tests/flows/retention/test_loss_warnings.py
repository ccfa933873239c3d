"""The cause and the commands that a run reports for a backup that has shrunk."""

import pytest
from tests.executor.runs import SETTINGS
from tests.flows.backup.test_signatures import make_key
from tests.flows.retention.timeline import Timeline, receipt_for

from bao_backup.adapters.keys.ed25519 import read_public_key
from bao_backup.core.attestations.predicates import UndoneBackup
from bao_backup.core.attestations.statement import AttestationKind
from bao_backup.core.retention.continuity import FOLLOW_FORK_STEPS
from bao_backup.core.snapshot.inventory_diff import lost_areas
from bao_backup.flows.attestations.statements import attest
from bao_backup.flows.retention.continuity import compare_with_predecessors
from bao_backup.flows.storage.read import read_receipt


@pytest.fixture
def target():
    """A target with one backup of 40 entries."""
    target = Timeline()
    target.back_up(0, 40)
    return target


def record_restore(target):
    """Record that a restore has removed all data of the newest backup. Return the attestation's key."""
    newest = read_receipt(target.store, target.backups()[0].key)
    areas = lost_areas(newest.inventory, receipt_for(0, 0).inventory, 50)
    undone = UndoneBackup(time=target.now, restored="empty.snap", areas=areas, tool="test")
    return attest(target.store, AttestationKind.UNDONE, newest.key, newest.sha256, undone)


def warnings_for(target, key, credentials=""):
    return "\n".join(target.watch.describe_loss(SETTINGS, read_receipt(target.store, key), credentials))


def test_a_restore_is_named_as_the_cause_although_another_cluster_was_backed_up_since(target):
    record_restore(target)
    target.put(receipt_for(1, cluster="another"))
    assert "empty.snap" in warnings_for(target, target.back_up(2, 0))


@pytest.mark.parametrize("how", ["archived", "invalid", "vanished"])
def test_a_loss_is_marked_without_a_cause_if_the_record_of_a_restore_is_unreadable(target, how):
    target.spoil(record_restore(target), how)
    empty = target.back_up(1, 0)
    assert (target.marked(), target.watch.restore) == ([empty], None)


def test_with_trusted_keys_an_unsigned_record_of_a_restore_is_not_named_as_the_cause(tmp_path):
    """The hint would suggest accepting the loss."""
    target = Timeline()
    target.signing_key, pem = make_key(tmp_path)
    target.back_up(0, 40)
    record_restore(target)
    trusted = [read_public_key(pem, "of the test")]
    found = compare_with_predecessors(target.store, receipt_for(1, 0), target.backups(), 50, trusted)
    assert found.shrunk.restore is None


def test_a_backup_that_has_the_data_again_after_a_restore_is_compared_and_not_marked(target):
    record_restore(target)
    target.back_up(1, 40)
    assert (target.watch.failure, target.marked()) == ("", [])


@pytest.mark.parametrize("forked", [False, True])
def test_accept_is_suggested_for_a_loss_only_if_the_backup_has_not_also_forked(target, forked):
    """`accept` clears both marks, and the backup before a fork must be pinned first."""
    empty = target.back_up(1, 0, index=50 if forked else 100)
    warnings = warnings_for(target, empty)
    accept = f"bao-backup accept {target.backup(empty).id}"
    assert (accept in warnings, FOLLOW_FORK_STEPS in warnings) == (not forked, forked)


def test_the_command_that_lists_the_lost_mounts_has_the_runs_credentials_if_there_are_any(target):
    empty = target.back_up(1, 0)
    assert " --credentials /etc/store " in warnings_for(target, empty, "/etc/store")
    assert "--credentials" not in warnings_for(target, empty)
