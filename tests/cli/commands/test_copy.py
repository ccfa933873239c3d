"""`copy`: a second target that works as the first one does."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from tests.cli.conftest import Command
from tests.cli.world import World, both

from bao_backup.core.catalog.names import receipt_key


@pytest.fixture
def second(tmp_path: Path) -> Path:
    """An empty folder."""
    folder = tmp_path / "second"
    folder.mkdir()
    return folder


def test_a_second_target_gets_what_it_lacks(command: Command, world: World, second: Path) -> None:
    """Only good backups, each once; then it lists, verifies and restores them like the first."""
    old, new = world.add(0), world.add(1)
    world.add(2, proven=False)
    into = ("--into", f"file://{second}")
    answer = command("copy", *into)
    assert (answer.code, answer.err.splitlines()[-1]) == (0, "2 copied, 0 failed")
    assert {each["key"] for each in command("copy", *into, "--output", "json").json} == set()
    listed = command("list", "--target", f"file://{second}", "--output", "json", config=None).json
    assert [each["key"] for each in listed["backups"]] == [new, old]
    assert command("verify", "--target", f"file://{second}", "--all", config=None).code == 0
    latest = world.add(3)
    assert [each["key"] for each in command("copy", *into, "--output", "json").json] == [latest]


def test_only_chosen_backups_are_copied(command: Command, world: World, second: Path) -> None:
    """By time, as `list` and `verify` select."""
    world.add(0)
    new = world.add(5)
    assert command("copy", "--into", f"file://{second}", "--since", "2020-11-04").code == 0
    assert {str(file.relative_to(second)) for file in second.rglob("*.snap*")} == both(new)


def test_a_damaged_backup_stays_where_it_is(command: Command, world: World, second: Path) -> None:
    """The exit code and the line name it, and the good one is copied."""
    good, bad = world.add(0), world.add(1)
    file = world.target / bad
    file.write_bytes(file.read_bytes()[:-1])
    answer = command("copy", "--into", f"file://{second}")
    assert (answer.code, answer.err.splitlines()[-1]) == (6, "1 copied, 1 failed")
    assert {str(file.relative_to(second)) for file in second.rglob("*.snap*")} == both(good)


def test_an_attack_on_the_first_target_is_noticed(command: Command, world: World, second: Path) -> None:
    """The copies stay as they are, and the next run fails: for changed backups, and for an emptied target."""
    old, new = world.add(0), world.add(1)
    into = ("--into", f"file://{second}")
    assert command("copy", *into).code == 0
    copied = {file: file.read_bytes() for file in second.rglob("*.snap*")}
    (world.target / old).write_bytes(b"encrypted by somebody else")
    answer = command("copy", *into)
    assert (answer.code, answer.err.splitlines()[-1]) == (6, "0 copied, 1 failed")
    assert f"match {old} with its copy: the backup has 26 bytes" in answer.out
    for file in list(world.target.rglob("*.snap*")):
        file.unlink()
    answer = command("copy", *into)
    assert answer.code == 5
    assert f"the folder is empty, but {new} was stored there" in answer.error_line
    assert {file: file.read_bytes() for file in second.rglob("*.snap*")} == copied


@pytest.mark.parametrize(
    ("other", "warning"),
    [("id-b", "the clusters id-a and id-b share this folder"), ("id-a", "retention did not delete it")],
)
def test_a_newer_backup_in_the_second_target_is_explained(
    command: Command, world: World, second: Path, other: str, warning: str
) -> None:
    """Another cluster of the same name is copied there, or the first target lost its newest backup."""
    for day, cluster in ((0, "id-a"), (1, other)):
        file = world.target / receipt_key(world.add(day))
        receipt = json.loads(file.read_bytes())
        file.write_text(json.dumps(receipt | {"cluster": receipt["cluster"] | {"id": cluster}}))
    into = ("--into", f"file://{second}")
    assert "warning" not in command("copy", *into).err
    newest = max(world.target.rglob("*.snap"))
    newest.unlink()
    newest.with_name(f"{newest.name}.json").unlink()
    answer = command("copy", *into)
    assert answer.code == 0
    assert warning in answer.err


@pytest.mark.parametrize(
    ("into", "why"),
    [
        ("file://{target}", "source and destination are the same"),
        ("s3://bucket/elsewhere", "a copy keeps its key, which begins with default/"),
    ],
)
def test_a_second_target_that_is_none(command: Command, world: World, into: str, why: str) -> None:
    """Before anything is read or written."""
    world.add(0)
    answer = command("copy", "--into", into.format(target=world.target))
    assert answer.code == 1
    assert why in answer.error_line


def test_the_document_may_name_the_second_target(command: Command, world: World, second: Path) -> None:
    """So a manager runs the command without a URL, and gets a result."""
    key = world.add(0)
    elsewhere = {"provider": "file", "path": str(second)}
    world.configure(world.document(copy={"schedule": "@daily", "target": elsewhere}))
    file = world.folder / "result"
    assert command("copy", "--result", str(file)).code == 0
    assert {str(file.relative_to(second)) for file in second.rglob("*.snap*")} == both(key)
    result = json.loads(file.read_text())
    assert (result["outcome"], result["reason"]) == ("Succeeded", "BackupsCopied")
    assert result["message"].startswith("1 backup copied")


def test_what_there_was_no_time_for(command: Command, world: World, second: Path) -> None:
    """The run fails for a reason that changes the condition, since backups are missing there."""
    world.add(0)
    world.add(1)
    file = world.folder / "result"
    into = ("--into", f"file://{second}")
    answer = command("copy", *into, "--timeout", "1us", "--result", str(file))
    assert answer.code == 5
    assert "with 2 backups left to copy" in answer.error_line
    assert json.loads(file.read_text())["reason"] == "CopiesMissing"


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ((), "there is no secondary target"),
        (("--into-credentials", "keys"), "--into-credentials needs --into"),
    ],
)
def test_without_a_second_target(command: Command, world: World, options: tuple[str, ...], why: str) -> None:
    """The error says where to name one."""
    world.add(0)
    answer = command("copy", *options)
    assert answer.code == 1
    assert why in answer.error_line


def test_copy_and_list_say_what_they_leave_out(command, world, second):
    """A backup that is not good, and those that the options exclude."""
    world.add(0)
    world.add(1, proven=False)
    world.add(5)
    assert "skipped: 1 unusable backup" in command("copy", "--into", second.as_uri()).err
    assert "the filters exclude 2 backups" in command("list", "--since", "2020-11-04").err
    assert "leave out" not in command("list").err
