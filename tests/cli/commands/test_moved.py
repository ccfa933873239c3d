"""Backups that were moved to another path prefix can be read, but do not count for retention."""

import shlex
import shutil

import pytest
from tests.cli.commands.restore.world import OLD, RestoreWorld
from tests.cli.commands.test_changed_documents import paste_discard, signing
from tests.cli.commands.test_encryption import flip, place, take
from tests.harness.age import key_pair

pytestmark = pytest.mark.usefixtures("server")


def configure(world, prefix="", people=(), **backup):
    """Configure the target with this path prefix."""
    world.configure(world.document(target=place(world, "target", *people) | {"pathPrefix": prefix}, **backup))


def move(world, key):
    """Move everything from the prefix `team` to the top of the target, and return the backup's new key."""
    shutil.copytree(world.target / "team", world.target, dirs_exist_ok=True)
    shutil.rmtree(world.target / "team")
    return key.removeprefix("team/")


@pytest.mark.parametrize("encrypted", [False, True])
def test_a_moved_signed_backup_is_still_read_verified_and_copied_with_its_attestations(
    command, world, encrypted
):
    """The backup was moved to another path prefix.

    Its copy goes to a target that encrypts, and is shown as moved, too.
    """
    anna = key_pair(world.folder / "anna")
    people, signed = [anna] if encrypted else [], signing(world, "key")
    configure(world, "team", people, **signed)
    first = take(command)
    for words in (("pin",), ("unpin",), ("verify",)):
        assert command(*words, first).code == 0
    key = move(world, first)
    configure(
        world, "", people, secondaryTargets=[{"name": "far", "target": place(world, "far", anna)}], **signed
    )
    assert command("copy").code == 0
    for name in ("primary", "far"):
        shown = command("show", "latest", "--target-name", name, "-o", "json")
        assert (shown.json["movedFrom"], len(shown.json["releases"])) == ("team/default/prod", 1)
        assert "is the latest only because" in shown.err
        assert command("download", "latest", f"{name}.snap", "--target-name", name, *anna.option).code == 0
    assert command("verify", "--all").code == 0
    assert command("report", "-o", "json", "--since", "2000-01-01").json["rejected"] == []
    flip(world.target / key, -6)
    assert command("verify", key).code == 6
    assert command("list", "--target-name", "primary", "-o", "json").json["backups"][0]["damaged"]


def test_rewriting_the_key_in_a_moved_backups_receipt_breaks_its_signature(command, world):
    """Otherwise a moved backup could be made to look as if it had been taken in this folder."""
    signed = signing(world, "key")
    configure(world, "team", **signed)
    receipt = world.target / f"{move(world, take(command))}.json"
    configure(world, **signed)
    receipt.write_text(receipt.read_text().replace('"team/', '"'))
    assert "not the one that was signed" in command("show", "latest").err


@pytest.mark.parametrize("several", [False, True])
def test_latest_and_retention_skip_a_moved_backup_if_the_folder_has_its_own_backups(command, world, several):
    """The backup that was moved here from another path prefix is newer, but may be another cluster's.

    `prune` prints a command to discard it.
    """
    native = [world.add(day) for day in range(2)]
    configure(world, "team")
    moved = move(world, take(command))
    others = [{"name": "far", "target": place(world, "far")}] if several else []
    configure(world, retention={"maxCount": 1}, secondaryTargets=others)
    shown = command("show", "latest", "-o", "json")
    assert (shown.json["key"], f"{moved} is newer, but was skipped" in shown.err) == (native[1], True)
    assert command("list", "--latest", "-o", "json").json["backups"][0]["key"] == native[1]
    assert command("prune").code == 0
    assert {name for name in world.files() if name.endswith(".snap")} == {native[1], moved}
    newest = take(command)
    assert {name for name in world.files() if name.endswith(".snap")} == {newest, moved}
    paste_discard(command, command("prune").err)
    assert {file.name for file in world.target.rglob("*.snap")} & {moved.rpartition("/")[2]} == set()
    assert "discard" not in command("prune").err


def test_a_moved_backup_is_restored_with_a_warning_if_it_is_the_only_one(command, world, server):
    """`restore --latest` finds only a backup that was moved here from another path prefix."""
    site = RestoreWorld(world, server, command)
    (world.target / "old").mkdir()
    configure(world, "old")
    shutil.move(world.target / "default", world.target / "old" / "default")
    answer = command("restore", "--latest", "--yes", "-o", "json")
    assert (answer.code, site.data["x"], "moved here from default/prod" in answer.out) == (0, OLD, True)


@pytest.mark.parametrize("words", ["download KEY got.snap", "restore --key KEY --yes"])
def test_the_old_key_of_a_moved_backup_exits_5_and_the_error_gives_the_new_key(command, world, words):
    """`download` and `restore` get the key from before a move to another prefix, as logs still show it."""
    configure(world, "team")
    old = take(command)
    new = move(world, old)
    configure(world)
    answer = command(*words.replace("KEY", old).split())
    assert (answer.code, answer.error_line.split()[-1]) == (5, new)


def test_the_command_in_the_error_for_a_damaged_receipt_works_as_printed(command, world):
    key = world.add(0)
    receipt = world.target / f"{key}.json"
    receipt.write_text("junk")
    printed = command("show", key).error_line.partition("run bao-backup ")[2]
    receipt.unlink()
    assert command(*shlex.split(printed)).code == 0
    assert receipt.exists()
