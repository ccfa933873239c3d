"""A file path inside a folder target is treated as the stored backup, and checked against its receipt."""

import shutil

import pytest


@pytest.fixture
def replaced(world):
    """The key of a backup whose file was replaced by another valid snapshot."""
    old, new = world.add(0), world.add(1)
    (world.target / new).write_bytes((world.target / old).read_bytes())
    return new


@pytest.mark.parametrize(
    "words", [["verify"], ["inspect"], ["restore", "--dry-run"], ["restore", "--dry-run", "--from"]]
)
@pytest.mark.parametrize("folder", ["{target}", "target", "./link"])
def test_verify_inspect_and_restore_exit_6_when_given_the_path_of_a_replaced_backup(
    command, world, replaced, words, folder
):
    """The backup's file was replaced by another valid snapshot.

    The path may be absolute, relative or symlinked.

    The backup is marked as damaged, except by a dry run.
    """
    (world.folder / "link").symlink_to(world.target)
    answer = command(*words, f"{folder.format(target=world.target)}/{replaced}")
    assert (answer.code, "StoredDiffers" in answer.err or "Failed" in answer.out) == (6, True)
    assert ("damaged" in command("list").out) == ("--dry-run" not in words)


@pytest.mark.parametrize("below", ["", "/default/prod"])
def test_verify_by_path_detects_a_replaced_file_with_target_instead_of_config(
    command, world, replaced, below
):
    """--target may name the target's own folder or the cluster's."""
    path = str(world.target / replaced)
    assert command("verify", path, "--target", f"{world.target}{below}", config=None).code == 6


@pytest.mark.parametrize("names", [("other", "prod"), ("other",)])
def test_verify_by_path_exits_6_for_a_replaced_file_whichever_clusters_are_configured(
    command, world, replaced, names
):
    """The file's cluster is one of two in the configuration, or has no document at all."""
    world.configure(*map(world.document, names))
    assert command("verify", str(world.target / replaced)).code == 6


@pytest.mark.parametrize("words", [["verify"], ["restore", "--dry-run"]])
def test_a_path_to_a_replaced_secondary_copy_exits_6_although_the_primary_is_intact(command, world, words):
    old, new = world.add(0), world.add(1)
    offsite = shutil.copytree(world.target, world.folder / "offsite")
    (offsite / new).write_bytes((offsite / old).read_bytes())
    target = {"provider": "file", "path": str(offsite)}
    world.configure(world.document(secondaryTargets=[{"name": "offsite", "target": target}]))
    assert command(*words, str(offsite / new)).code == 6
    assert command("verify", str(world.target / new)).code == 0


def test_a_backup_copied_outside_the_targets_is_verified_as_a_plain_file(command, world):
    """The copy is in no selected target, so its receipt does not make it a stored backup."""
    key = world.add(0)
    disk = shutil.copytree(world.target, world.folder / "disk")
    (verdict,) = command("verify", str(disk / key), "--json").json
    assert (verdict["verdict"], verdict["key"]) == ("Proven", str(disk / key))
