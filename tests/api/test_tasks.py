"""Scrub, copy, prune and drill in the API behave like the commands, and raise an error on failure."""

from datetime import timedelta
from pathlib import Path

import pytest
from tests.cli.world import World

from bao_backup.api import BaoBackupError, Keys, RetentionPolicy, open_catalogue


@pytest.fixture
def world(tmp_path, encryption):
    """A world with three backups, plain or encrypted."""
    plain, world = World(tmp_path / "plain"), World(tmp_path)
    for day in range(3):
        plain.add(day)
    for folder in (world.target, tmp_path / "second"):
        folder.mkdir()
    catalogue = catalogue_in(world.target, **encryption)
    catalogue_in(plain.target).copy(catalogue)
    world.keys = sorted(backup.key for backup in catalogue.backups())
    world.encryption = encryption
    return world


def catalogue_in(folder, cluster="default/prod", **encryption):
    """Open the catalogue in a folder. Scrub, copy and prune need no identity."""
    return open_catalogue(folder.as_uri(), cluster, **encryption)


def test_copy_scrub_and_prune_return_the_affected_backups_and_print_nothing(world, capfd):
    """A second copy transfers nothing, and `plan_prune` deletes nothing."""
    first, second = catalogue_in(world.target), catalogue_in(world.folder / "second")
    assert {each.key for each in first.copy(second)} == set(world.keys)
    assert first.copy(second) == ()
    assert len(second.scrub(every_days=1).backups) == 3
    assert len(first.plan_prune(RetentionPolicy(max_count=1)).dropped) == 2
    assert first.prune(RetentionPolicy(max_count=1)).dropped == tuple(world.keys[:2])
    assert (len(first.backups()), len(second.backups())) == (1, 3)
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize("task", ["scrub", "copy"])
def test_scrub_and_copy_finish_the_good_backups_and_raise_exit_code_6_for_a_damaged_one(world, task):
    first, second = catalogue_in(world.target), catalogue_in(world.folder / "second")
    damaged = world.target / world.keys[1]
    body = bytearray(damaged.read_bytes())
    body[len(body) // 2] ^= 1
    damaged.write_bytes(body)
    with pytest.raises(BaoBackupError, match="1 backup failed") as caught:
        first.scrub(every_days=1) if task == "scrub" else first.copy(second)
    assert (caught.value.exit_code, caught.value.details.partition(": ")[0]) == (6, world.keys[1])
    done = [each for each in first.backups() if each.verified] if task == "scrub" else second.backups()
    assert len(done) == 2


@pytest.mark.parametrize(
    "call",
    [
        lambda first, _: first.prune(RetentionPolicy(max_age=timedelta(days=-1))),
        lambda first, _: first.prune(RetentionPolicy(max_count=-1, keep_daily=1)),
        lambda first, _: first.prune(RetentionPolicy(keep_daily=1, time_zone="Nowhere")),
        lambda first, _: first.scrub(every_days=0),
        lambda first, _: first.copy(first),
        lambda first, folder: first.copy(catalogue_in(folder, "default/other")),
    ],
    ids=["age", "count", "zone", "days", "same target", "other cluster"],
)
def test_invalid_prune_scrub_or_copy_arguments_raise_exit_code_1_and_keep_the_files(world, call):
    before = world.files()
    with pytest.raises(BaoBackupError) as caught:
        call(catalogue_in(world.target), world.folder / "second")
    assert (caught.value.exit_code, world.files()) == (1, before)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"canaries": ["secret/a"]}, "InvalidConfiguration"),
        ({"canaries": "secret/a"}, "InvalidConfiguration"),
        ({"keys": Keys()}, "InvalidConfiguration"),
        ({"keys": Keys(unseal_keys=["a key", "another"])}, "InvalidConfiguration"),
        ({"server_binary": Path("/nowhere/bao")}, "DrillServerMissing"),
    ],
)
def test_a_drill_with_bad_arguments_or_no_server_binary_raises_exit_code_1(world, capfd, arguments, reason):
    """Nothing is printed or added to the target. Drills that do start are tested in tests/servers."""
    before = set(world.target.rglob("*"))
    with pytest.raises(BaoBackupError) as raised:
        catalogue_in(world.target, **world.encryption).drill(**arguments)
    assert (raised.value.reason, raised.value.exit_code) == (reason, 1)
    assert (set(world.target.rglob("*")), capfd.readouterr()) == (before, ("", ""))
