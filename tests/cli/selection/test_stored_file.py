"""A backup that is named by its path in a folder target is judged like that backup."""

import shutil

import pytest


@pytest.fixture
def replaced(world):
    """The key of a backup whose file is another valid snapshot."""
    old, new = world.add(0), world.add(1)
    (world.target / new).write_bytes((world.target / old).read_bytes())
    return new


@pytest.mark.parametrize(
    "words", [["verify"], ["inspect"], ["restore", "--dry-run"], ["restore", "--dry-run", "--from"]]
)
@pytest.mark.parametrize("folder", ["{target}", "target", "./link"])
def test_a_replaced_file_is_refused_by_any_path(command, world, replaced, words, folder):
    """The damage is recorded, except by a dry run."""
    (world.folder / "link").symlink_to(world.target)
    answer = command(*words, f"{folder.format(target=world.target)}/{replaced}")
    assert (answer.code, "StoredDiffers" in answer.err or "Failed" in answer.out) == (6, True)
    assert ("damaged" in command("list").out) == ("--dry-run" not in words)


@pytest.mark.parametrize("below", ["", "/default/prod"])
def test_with_a_target_instead_of_a_document(command, world, replaced, below):
    """The target's own folder, or the cluster's."""
    path = str(world.target / replaced)
    assert command("verify", path, "--target", f"{world.target}{below}", config=None).code == 6


@pytest.mark.parametrize("names", [("other", "prod"), ("other",)])
def test_in_a_target_that_clusters_share(command, world, replaced, names):
    """The path selects the cluster, even one without a document."""
    world.configure(*map(world.document, names))
    assert command("verify", str(world.target / replaced)).code == 6


@pytest.mark.parametrize("words", [["verify"], ["restore", "--dry-run"]])
def test_a_path_names_the_copy_in_a_secondary_target(command, world, words):
    """The intact copy in the primary target does not stand in for it."""
    old, new = world.add(0), world.add(1)
    offsite = shutil.copytree(world.target, world.folder / "offsite")
    (offsite / new).write_bytes((offsite / old).read_bytes())
    target = {"provider": "file", "path": str(offsite)}
    world.configure(world.document(secondaryTargets=[{"name": "offsite", "target": target}]))
    assert command(*words, str(offsite / new)).code == 6
    assert command("verify", str(world.target / new)).code == 0


def test_a_file_elsewhere_stays_a_file(command, world):
    """A copy on another disk is in no selected target, though it has its receipt."""
    key = world.add(0)
    disk = shutil.copytree(world.target, world.folder / "disk")
    (verdict,) = command("verify", str(disk / key), "--json").json
    assert (verdict["verdict"], verdict["key"]) == ("Proven", str(disk / key))
