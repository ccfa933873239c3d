"""The hints for a loss or a fork name the right backups and commands."""

import pytest
from tests.core.retention.stored import NOW

from bao_backup.core.attestations.predicates import ForkedBackup, ForkSide, PastRestore
from bao_backup.core.retention.continuity import (
    FOLLOW_FORK_STEPS,
    describe_break,
    describe_restore_cause,
    fork_hint,
    loss_hint,
)

OLD = "2026-11-20T02-00-00Z-aaaaaaaa.snap"
NEW = "2026-11-21T02-00-00Z-bbbbbbbb.snap"
NEWEST = "2026-11-22T02-00-00Z-cccccccc.snap"
LOSS = f"{NEW} has shrunk since {OLD}"
OWN_FORK = f"{NEW} has forked: its Raft index 5 is behind 9 in {OLD}"
LATER_FORK = f"{NEWEST} has forked: its Raft index 5 is behind 9 in {NEW}"


def describe_fork(server_before, server_after):
    """Describe a fork after the backup `OLD`."""
    before = ForkSide(index=9, term=1, servers=(server_before,))
    after = ForkSide(index=5, term=1, servers=(server_after,))
    return describe_break(ForkedBackup(time=NOW, previous=f"ns/c/{OLD}", before=before, after=after, tool=""))


@pytest.mark.parametrize("server", ["prod:8201", "clone:8201"])
def test_the_hint_for_a_fork_accepts_the_marked_backup(server):
    hint = fork_hint(f"{NEW} has forked: {describe_fork('prod:8201', server)}")
    assert "bao-backup accept bbbbbbbb" in hint


def test_the_description_of_a_fork_names_the_servers_only_if_they_differ():
    """They show whether a clone wrote the backup."""
    assert "prod:8201" not in describe_fork("prod:8201", "prod:8201")
    assert "clone:8201; before: prod:8201" in describe_fork("prod:8201", "clone:8201")


@pytest.mark.parametrize(
    ("forks", "has_forked"), [((), False), ((LATER_FORK,), False), ((LATER_FORK, OWN_FORK), True)]
)
def test_the_hint_for_a_loss_suggests_accept_unless_that_backup_has_forked_in_some_target(forks, has_forked):
    """`accept` would also clear the fork's mark, before anybody has reviewed the fork."""
    hint = loss_hint(LOSS, *forks)
    assert "bao-backup diff aaaaaaaa bbbbbbbb" in hint
    assert ("bao-backup accept bbbbbbbb" in hint) != has_forked
    assert (FOLLOW_FORK_STEPS in hint) == has_forked


def test_the_hint_for_a_loss_covers_an_empty_cluster_but_prints_no_restore_command():
    """People would paste that command after an ordinary loss."""
    before_accept, _, _ = loss_hint(LOSS).partition("bao-backup accept")
    assert "empty" in before_accept
    assert "bao-backup restore" not in loss_hint(LOSS)


def test_the_hint_for_a_loss_suggests_restoring_the_data_unless_a_restore_removed_it():
    cause = describe_restore_cause(PastRestore(time=NOW, restored="old.snap"))
    assert "restore any data" in loss_hint(LOSS)
    assert "restore any data" not in loss_hint(f"{LOSS}; {cause}")
