"""Which backups `copy` takes from a folder that clusters share, for a target that keeps only one.

A history has a letter for each backup, oldest first. The document's cluster is s, and a dot means no copy.
"""

import pytest
from tests.cli.commands.test_shared_folder import ONE, fill
from tests.cli.world import World

from bao_backup.executor.targets import copy_plan


@pytest.fixture
def offsite(world):
    other = World(world.folder / "offsite")
    other.target.mkdir(parents=True)
    return other


def configure(world, offsite):
    target = {"provider": "file", "path": str(offsite.target)}
    world.configure(
        world.document(secondaryTargets=[{"name": "offsite", "retention": ONE, "target": target}])
    )


@pytest.mark.parametrize(
    ("history", "expected"), [("spspp", "..s.p"), ("ppss", "...s"), ("sss", "..s"), ("ppp", "..p")]
)
def test_copy_adds_the_newest_backup_of_the_cluster_that_the_server_reports(
    command, world, server, offsite, history, expected
):
    server.cluster.id = "s"
    left = fill(world, history)
    configure(world, offsite)
    first, second = command("copy"), command("copy")
    assert (first.code, second.code, left(offsite)) == (0, 0, expected)
    assert (first.err.count("copying "), second.err.count("copying ")) == (len(expected.replace(".", "")), 0)


@pytest.mark.parametrize(("history", "expected"), [("spspp", "..s.p"), ("sss", "..s")])
def test_without_an_id_copy_takes_the_newest_backup_of_each_cluster(
    command, world, offsite, history, expected
):
    left = fill(world, history)
    configure(world, offsite)
    command("copy")
    assert left(offsite) == expected


def test_a_given_id_replaces_the_server_unless_no_backup_has_it(command, world, offsite):
    left = fill(world, "xspp")
    configure(world, offsite)
    assert (command("copy", "--cluster-id", "typo").code, left(offsite)) == (1, "....")
    answer = command("copy", "--cluster-id", "s")
    assert (answer.code, left(offsite), "cannot ask" in answer.err) == (0, ".s.p", False)


@pytest.mark.parametrize(("options", "expected"), [((), 0), (("--cluster-id", "s"), 2)])
def test_a_repeated_copy_of_one_cluster_reads_only_the_newest_receipt_to_find_it(
    command, world, offsite, monkeypatch, options, expected
):
    fill(world, "s" * 10)
    configure(world, offsite)
    assert command("copy").code == 0
    reads = []
    monkeypatch.setattr(copy_plan, "read_cluster_id", lambda _store, backups: reads.append(backups) or "s")
    assert (command("copy", *options).code, len(reads)) == (0, expected)
